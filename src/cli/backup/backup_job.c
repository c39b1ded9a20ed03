/* backup_job.c - downloads checkpoints, and checks the folder. */
#include <cli/backup/backup_job.h>

#include <backup/backup_checksums.h>
#include <backup/backup_file.h>
#include <backup/backup_listing.h>
#include <backup/backup_retention.h>
#include <backup/backup_source.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/os/descriptors.h>
#include <cli/backup/backup_endpoints.h>
#include <cli/session/interrupt.h>
#include <holdfast/client.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

/* ---- Downloading */

struct download {
    int fd, code;
};

static bool on_begin(void *arg, const struct holdfast_snapshot *snapshot)
{
    struct download *download = arg;
    (void)snapshot;
    if (ftruncate(download->fd, 0) != 0)
        download->code = errno;
    return download->code == 0;
}

static bool on_data(void *arg, const void *data, size_t size)
{
    struct download *download = arg;
    if (descriptors_write_all(download->fd, data, size) != size)
        download->code = errno;
    return download->code == 0;
}

static int fetch(const struct backup_job *job, const struct holdfast_call *call, const char *path)
{
    struct download download = { 0 };
    const struct holdfast_sink sink = { sizeof sink, on_begin, on_data, &download };
    download.fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0600);
    if (download.fd < 0)
        return errno;
    struct holdfast_result *result = holdfast_get_snapshot(job->session->db, &sink, call);
    if (download.code == 0 && result->error != HOLDFAST_OK)
        download.code = command_fail(JOB_FAILED, "cannot download a checkpoint: %s; trying again",
                                     result->message);
    if (download.code == 0 && fsync(download.fd) != 0)
        download.code = errno;
    holdfast_result_free(result);
    close(download.fd);
    return download.code;
}

static int run_download(const struct backup_job *job)
{
    char path[SUMS_PATH_MAX];
    struct backup_file file;
    struct holdfast_call call = job->session->call;
    call.node = job->node;
    int code = fetch(job, &call, backup_listing_path(job->folder, CHECKPOINT_PART_NAME, path));
    if (code != 0)
        return code;
    if (backup_file_open(path, &file) == OK)
        holdfast_result_free(holdfast_backup_verified(job->session->db, &call));
    else
        code = command_fail(JOB_FAILED, "the checkpoint from %s is unusable: %s", job->node,
                            file.message.text);
    backup_file_close(&file);
    return code;
}

/* ---- Checking */

int backup_job_remove_expired(const struct backup_job *job, uint64_t *removed)
{
    char rival[HOLDFAST_URL_MAX];
    *removed = 0;
    if (backup_endpoints_find_rival(job->session->db, job->folder, job->followed, job->node,
                                    STATUS_LONG_TIMEOUT_MS, rival))
        return JOB_SAW_RIVAL;
    int code = job->keep_ms != 0 ? backup_retention_apply(job->folder, job->keep_ms, removed) : 0;
    if (*removed > 0)
        fprintf(stderr, "holdfast: removed %s\n", COUNTED(*removed, "expired file"));
    return code;
}

static int run_check(const struct backup_job *job)
{
    struct backup_source source;
    uint64_t removed;
    int code = 0;
    if (backup_source_open(job->folder, NULL, job->run, &source) != OK)
        code = command_fail(JOB_FAILED, "%s", source.file.message.text);
    else if (source.file.info.index != job->checkpoint)
        code = command_fail(JOB_FAILED, "the newest checkpoint in %s is missing or damaged",
                            job->folder);
    backup_source_close(&source);
    return code == 0 ? backup_job_remove_expired(job, &removed) : code;
}

/* ---- The child process */

int backup_job_start(struct backup_job *job)
{
    fflush(NULL);
    const pid_t parent = getpid(), child = fork();
    if (child < 0)
        return errno;
    job->pid = child;
    if (child > 0)
        return 0;
    interrupt_restore();
    /* The child shares the lock on the folder, so it must not outlive a killed parent. */
    if (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != parent)
        _exit(JOB_FAILED);
    int code = job->kind == JOB_DOWNLOAD ? run_download(job) : run_check(job);
    fflush(NULL);
    _exit(code);
}

static uint64_t ms_of(struct timeval time)
{
    return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_usec / 1000;
}

int backup_job_poll(struct backup_job *job)
{
    int status = 0;
    struct rusage usage = { 0 };
    pid_t ended = wait4(job->pid, &status, WNOHANG, &usage);
    if (ended == 0)
        return JOB_RUNNING;
    job->pid = 0;
    job->cpu_ms = ms_of(usage.ru_utime) + ms_of(usage.ru_stime);
    return ended > 0 && WIFEXITED(status) ? WEXITSTATUS(status) : JOB_FAILED;
}

void backup_job_cancel(struct backup_job *job)
{
    if (job->pid == 0)
        return;
    kill(job->pid, SIGKILL);
    while (waitpid(job->pid, NULL, 0) < 0 && errno == EINTR)
        continue;
    job->pid = 0;
}
