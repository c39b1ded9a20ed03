/* password_hasher.c - runs password hashes on a thread of their own, one at a time.  A call
 * travels from its worker to the main loop, which owns the queue, to that thread, and back the
 * same way. */
#include "password_hasher.h"

#include <holdfast/thread.h>

#include <stdlib.h>

struct job {
    struct task task;
    struct call *call;
    enum err (*work)(struct call *);
    enum err err;
};

struct hasher {
    pthread_t thread;
    struct task_inbox done;
    unsigned n_jobs;       /* the loop's */
    pthread_mutex_t mutex; /* for the rest */
    pthread_cond_t wake;
    struct task_queue waiting;
    bool stopping;
};

/* ---- the thread */

/* NULL: the thread must exit. */
static struct job *take_job(struct hasher *hasher, bool *stopping)
{
    pthread_mutex_lock(&hasher->mutex);
    while (STAILQ_EMPTY(&hasher->waiting) && !hasher->stopping)
        pthread_cond_wait(&hasher->wake, &hasher->mutex);
    struct task *task = STAILQ_FIRST(&hasher->waiting);
    if (task != NULL)
        STAILQ_REMOVE_HEAD(&hasher->waiting, next);
    *stopping = hasher->stopping;
    pthread_mutex_unlock(&hasher->mutex);
    return (struct job *)task;
}

static void *run(void *arg)
{
    struct hasher *hasher = arg;
    bool stopping;
    for (struct job *job; (job = take_job(hasher, &stopping)) != NULL;) {
        if (!stopping && !job->call->op.cancelled)
            job->err = job->work(job->call);
        task_inbox_put(&hasher->done, &job->task);
    }
    return NULL;
}

static void hasher_free(struct hasher *hasher)
{
    task_inbox_fini(&hasher->done);
    pthread_cond_destroy(&hasher->wake);
    pthread_mutex_destroy(&hasher->mutex);
    free(hasher);
}

static struct hasher *hasher_new(struct event_base *base)
{
    struct hasher *hasher = memory_new(sizeof *hasher);
    pthread_mutex_init(&hasher->mutex, NULL);
    pthread_cond_init(&hasher->wake, NULL);
    STAILQ_INIT(&hasher->waiting);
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
    pthread_mutex_lock(&hasher->mutex);
    hasher->stopping = true;
    pthread_cond_signal(&hasher->wake);
    pthread_mutex_unlock(&hasher->mutex);
    pthread_join(hasher->thread, NULL);
    task_inbox_run(&hasher->done);
    hasher_free(hasher);
    api->hasher = NULL;
}

/* ---- queueing and completion */

static void on_returned(struct call *call)
{
    const struct job *job = call->ctx;
    call->submitted = false;
    call->op.err = job->err;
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

static void on_done(struct task *task)
{
    struct job *job = (struct job *)task;
    job->call->worker->api->hasher->n_jobs--;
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
    pthread_mutex_lock(&hasher->mutex);
    STAILQ_INSERT_TAIL(&hasher->waiting, &job->task, next);
    pthread_cond_signal(&hasher->wake);
    pthread_mutex_unlock(&hasher->mutex);
}

void hasher_submit(struct call *call, enum err (*work)(struct call *),
                   void (*finish)(struct call *))
{
    struct job *job = call->ctx = memory_new(sizeof *job);
    *job = (struct job){ .task.run = on_done, .call = call, .work = work, .err = ERR_OVERLOADED };
    call->finish = finish;
    call->submitted = true;
    call_to_main(call, call->worker, enqueue);
}
