/* writer_thread.h - a thread that runs storage jobs in order, with a submission queue and a
 * completion queue. */
#ifndef STORAGE_WRITER_THREAD_H
#define STORAGE_WRITER_THREAD_H

#include <holdfast/job_queue.h>
#include <holdfast/storage.h>

#include <stdatomic.h>
#include <stdbool.h>

struct writer;

/* Runs on the writer thread: takes one or more jobs off the front of `jobs`, makes them durable (or
 * ends the process), and appends them to `done` in order.  If there is no space, it leaves `jobs`
 * unchanged and `done` empty, and is called again soon. */
typedef void writer_work_fn(void *arg, struct job_list *jobs, struct job_list *done);
/* Runs on the writer thread, a few times a second while it has no jobs, and on request. */
typedef void writer_idle_fn(void *arg);

/* `name` (up to 15 characters) is the thread's; `idle` may be NULL.  Returns NULL if the thread
 * cannot be created. */
struct writer *writer_new(const char *name, writer_work_fn *work, writer_idle_fn *idle, void *arg,
                          const struct storage_options *wake);
void writer_submit(struct writer *writer, struct job_link *job);
/* Runs `idle` before the next job or retry, and then wakes the loop. */
void writer_request_idle(struct writer *writer);
/* Moves the finished jobs to `done`, oldest first. */
void writer_drain(struct writer *writer, struct job_list *done);
/* Finishes the queued jobs, except those blocked on space, and moves all jobs to `left`. */
void writer_close(struct writer *writer, struct job_list *left);

/* ---- cancelling a thread's passes over a whole state, which can take many minutes */

/* Once *flag is set, such passes of the calling thread fail.  The flag must outlive the thread. */
void cancel_on(const atomic_bool *flag);

/* If true, a failure says nothing about the data. */
bool is_cancelled(void);

#endif
