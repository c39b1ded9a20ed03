/* restore_running.c - receives a backup beside a waiting node, and borrows its data directory. */
#include <tools/recovery/restore_running.h>

#include <auth/protection_rules.h>
#include <backup/backup_file.h>
#include <base/config/command_line.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/os/descriptors.h>
#include <base/panic.h>
#include <server/directory/protections.h>
#include <server/options/options.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/handover_request.h>

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

/* A stream that pauses for this long is given up, to free its disk space.  The first byte may take
 * any time, because the sender may have to replay a log. */
enum { STALL_MS = 60 * 1000 };

#define INPUT_NAME "standard input"
#define UNCHANGED "; nothing was changed"

static char input_path[32];

static int fail_to_store(const char *path, int code)
{
    return usage_error("cannot store " INPUT_NAME " in %s: %s" UNCHANGED, path, strerror(code));
}

/* The restored state is at least as large as its backup, and must fit next to it. */
static uint64_t largest_input_bytes(int fd)
{
    struct statvfs disk;
    bool is_known = fstatvfs(fd, &disk) == 0 && disk.f_blocks > 0;
    return is_known ? (uint64_t)disk.f_bavail * disk.f_frsize / 2 : UINT64_MAX;
}

static int copy_input(int fd, const char *path)
{
    static char buf[256 * 1024];
    uint64_t total_bytes = 0, limit_bytes = largest_input_bytes(fd);
    for (;;) {
        struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
        if (poll(&input, 1, total_bytes > 0 ? STALL_MS : -1) == 0)
            return usage_error(INPUT_NAME " has stalled for a minute" UNCHANGED);
        ssize_t got = read(STDIN_FILENO, buf, sizeof buf);
        if (got == 0)
            break;
        if (got < 0)
            return usage_error("cannot read " INPUT_NAME ": %s" UNCHANGED, strerror(errno));
        total_bytes += (uint64_t)got;
        if (total_bytes > limit_bytes)
            return fail_to_store(path, ENOSPC);
        if (descriptors_write_all(fd, buf, (size_t)got) != (size_t)got)
            return fail_to_store(path, errno);
    }
    if (total_bytes > 0)
        return EXIT_STATUS_OK;
    return command_fail(EXIT_STATUS_CORRUPT, INPUT_NAME
                        " is empty: its sender has failed, or kubectl exec lacks -i" UNCHANGED);
}

/* The kernel frees a nameless file however this process ends.  Returns -1 with errno set. */
static int create_nameless(const char *path)
{
    char name[PATH_MAX];
    int fd = open(path, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (fd >= 0 || errno != EOPNOTSUPP)
        return fd;
    snprintf(name, sizeof name, "%s/input-XXXXXX", path);
    fd = mkostemp(name, O_CLOEXEC);
    if (fd >= 0)
        unlink(name);
    return fd;
}

int restore_running_receive(const char *path, const char **backup)
{
    struct error_text why;
    if (data_directory_act_as_owner(path, &why) != OK || directory_check_waiting(path, &why) != OK)
        return usage_error("%s" UNCHANGED, why.text);
    if (strcmp(*backup, "-") != 0)
        return EXIT_STATUS_OK;
    if (isatty(STDIN_FILENO))
        return usage_error(INPUT_NAME " is a terminal; use: holdfast restore --running - <FILE");
    int fd = create_nameless(path);
    if (fd < 0)
        return fail_to_store(path, errno);
    snprintf(input_path, sizeof input_path, "/proc/self/fd/%d", fd);
    *backup = input_path;
    return copy_input(fd, path);
}

bool restore_running_name_input(struct backup_file *backup)
{
    size_t path_size = strlen(input_path), name_size = strlen(INPUT_NAME);
    if (path_size == 0)
        return false;
    ASSERT(name_size <= path_size);
    backup->path = INPUT_NAME;
    for (char *at; (at = strstr(backup->message.text, input_path)) != NULL;) {
        memcpy(at, INPUT_NAME, name_size);
        memmove(at + name_size, at + path_size, strlen(at + path_size) + 1);
    }
    return true;
}

int restore_running_take_directory(const char *path, const struct backup_file *backup,
                                   struct options *options)
{
    struct error_text why;
    struct handover_answer node;
    /* The node may have got data meanwhile, and would take the request for a recovery. */
    if (directory_check_waiting(path, &why) != OK || handover_request(path, &node, &why) != OK)
        return usage_error("%s" UNCHANGED, why.text);
    /* Such a node would refuse to start on the restored data. */
    const struct protection_rule *rule =
        protection_refusal(protections_of_data(node.protections, protections_of_state(backup->sm)));
    if (rule != NULL)
        return usage_error("this backup comes from a cluster that requires authentication: start "
                           "the nodes with %s" UNCHANGED,
                           rule->advice);
    memcpy(options->raft_addr, node.raft_addr, sizeof options->raft_addr);
    options->state_map_bytes = node.state_map_bytes;
    options->peers.n = 0;
    return EXIT_STATUS_OK;
}
