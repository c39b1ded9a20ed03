/* password_hasher.c - hashes passwords on a separate thread, one at a time.  The thread starts when
 * it is first needed.
 *
 * Only the node's main loop gives jobs to that thread.  So an HTTP request travels from its worker
 * thread to the main loop, from there to the hashing thread, and back the same way.  The requests
 * wait on the main loop, where clients take turns. */
#include <api/security/password_hasher.h>

#include <api/task_queue.h>
#include <base/blob.h>
#include <base/job_queue.h>
#include <base/limits.h>
#include <base/os/clock.h>
#include <base/os/thread.h>
#include <node/fair_queue.h>
#include <node/op.h>
#include <statemachine/statemachine.h>

#include <stdlib.h>

struct job {
    struct task task;
    struct call *call;
    enum err (*work)(struct call *);
    enum err err;
    uint64_t cpu_us;
};

struct hasher {
    pthread_t thread;
    struct task_inbox done;
    struct job_queue running; /* Passes one job at a time to the thread. */
    /* Only the node's main loop uses the remaining fields. */
    struct fair_queue waiting; /* Holds the `op` of each call that waits for its turn. */
    unsigned n_jobs;           /* The number of jobs that are waiting or running. */
};

/* ---- The hashing thread */

static void *run(void *arg)
{
    struct hasher *hasher = arg;
    struct job_list taken = STAILQ_HEAD_INITIALIZER(taken);
    for (struct job *job; (job = job_queue_next(&hasher->running, &taken)) != NULL;) {
        uint64_t before_us = clock_thread_cpu_us();
        if ((hasher->running.raised & QUEUE_CLOSED) == 0 && !job->call->op.cancelled)
            job->err = job->work(job->call);
        job->cpu_us = clock_thread_cpu_us() - before_us;
        task_inbox_put(&hasher->done, &job->task);
    }
    return NULL;
}

static void hasher_free(struct hasher *hasher)
{
    task_inbox_fini(&hasher->done);
    job_queue_fini(&hasher->running);
    free(hasher);
}

static struct hasher *hasher_new(struct event_base *base)
{
    struct hasher *hasher = memory_new(sizeof *hasher);
    job_queue_init(&hasher->running);
    fair_queue_init(&hasher->waiting);
    if (task_inbox_init(&hasher->done, base) &&
        thread_start(&hasher->thread, "hasher", run, hasher))
        return hasher;
    hasher_free(hasher);
    return NULL;
}

void hasher_stop(struct api *api)
{
    struct hasher *hasher = api->hasher;
    api->hasher_stopped = true;
    if (hasher == NULL)
        return;
    job_queue_raise(&hasher->running, QUEUE_CLOSED);
    pthread_join(hasher->thread, NULL);
    task_inbox_run(&hasher->done);
    hasher_free(hasher);
    api->hasher = NULL;
}

/* ---- Queueing and completion */

static void on_returned(struct call *call)
{
    const struct job *job = call->ctx;
    call->submitted = false;
    call->op.err = job->err;
    call->uncharged.work += job->cpu_us * WORK_PER_US;
    if (call->abandoned)
        call_end(call);
    else
        call->finish(call);
}

static void send_back(struct job *job)
{
    if (job->call->worker->api->hasher_stopped)
        job->err = ERR_SHUTTING_DOWN;
    call_from_main(job->call, job->call->worker, on_returned);
}

/* Gives the next job to the thread, which must be idle.  After hasher_stop, fails all jobs. */
static void run_next(struct api *api)
{
    for (struct op *op; (op = fair_queue_pop(&api->hasher->waiting)) != NULL;) {
        const struct call *call = op->user;
        struct job *job = call->ctx;
        if (!api->hasher_stopped) {
            job_queue_add(&api->hasher->running, &job->task.link);
            return;
        }
        send_back(job);
    }
}

static void on_done(struct task *task)
{
    struct job *job = (struct job *)task;
    struct api *api = job->call->worker->api;
    api->hasher->n_jobs--;
    run_next(api);
    send_back(job);
}

static void enqueue(struct call *call)
{
    struct api *api = call->worker->api;
    struct job *job = call->ctx;
    if (api->hasher == NULL && !api->hasher_stopped)
        api->hasher = hasher_new(api->base);
    struct hasher *hasher = api->hasher;
    if (api->hasher_stopped || hasher == NULL || hasher->n_jobs == LOGINS_MAX) {
        send_back(job);
        return;
    }
    hasher->n_jobs++;
    fair_queue_add(&hasher->waiting, &call->op, FAIR_LAST);
    if (hasher->n_jobs == 1)
        run_next(api);
}

void hasher_submit(struct call *call, enum err (*work)(struct call *),
                   void (*finish)(struct call *))
{
    struct job *job = memory_new(sizeof *job);
    call->ctx = job;
    *job = (struct job){ .task.run = on_done, .call = call, .work = work, .err = ERR_OVERLOADED };
    call->op.client = call->client_key;
    call->op.user = call;
    call->finish = finish;
    call->submitted = true;
    call_to_main(call, call->worker, enqueue);
}
