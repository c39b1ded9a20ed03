/* backup_job.h - the slow work of a continuous backup.  A child process does it, so that entries
 * are saved meanwhile, and so that the work can be stopped at any moment. */
#ifndef CLI_BACKUP_BACKUP_JOB_H
#define CLI_BACKUP_BACKUP_JOB_H

#include <cli/session/session.h>
#include <raft/raft.h>
#include <wire/entry_block.h>

#include <sys/types.h>

/* A job ends with 0, with the errno value of a failed write to the folder, or with JOB_FAILED.  A
 * check that has passed, but has removed nothing because of a rival, ends with JOB_SAW_RIVAL. */
enum { JOB_RUNNING = -1, JOB_SAW_RIVAL = 254, JOB_FAILED = 255 };

struct backup_job {
    enum job_kind {
        JOB_NONE,
        JOB_DOWNLOAD, /* Saves a verified full backup from `node` as CHECKPOINT_PART_NAME. */
        /* Verifies `checkpoint` of `run` and the entries since, and then removes what has
         * expired. */
        JOB_CHECK,
    } kind;
    struct session *session;
    const char *folder, *node;
    struct log_place followed;
    uint64_t run, keep_ms;
    raft_index checkpoint;
    pid_t pid;
    uint64_t cpu_ms; /* The processor time that the job took, once it has ended. */
};

/* Starts the job that the caller has described.  Returns 0 or an errno value. */
int backup_job_start(struct backup_job *job);
/* Returns the job's result, or JOB_RUNNING. */
int backup_job_poll(struct backup_job *job);
/* Stops the job, if it runs. */
void backup_job_cancel(struct backup_job *job);

/* Removes what has expired, in this process, and says so.  Nothing expires if job->keep_ms is 0.
 * Returns 0, JOB_SAW_RIVAL or an errno value. */
int backup_job_remove_expired(const struct backup_job *job, uint64_t *removed);

#endif
