/* descendants.c - finds the processes of a command in /proc.
 *
 * A process group would miss the jobs of a shell, and would take the terminal away from the other
 * commands of a pipeline. */
#include "descendants.h"

#include <dirent.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { DEPTH_MAX = 1024, INHERITED_MAX = 64, FOUND_MAX = 32768 };

/* Children from before exec, such as the tee of `> >(tee log)`, are not the command's. */
static pid_t inherited[INHERITED_MAX];
static size_t n_inherited;

/* 0: unknown. */
static pid_t parent_of(pid_t pid)
{
    char text[256];
    snprintf(text, sizeof text, "/proc/%ld/stat", (long)pid);
    FILE *file = fopen(text, "re");
    if (file == NULL)
        return 0;
    text[fread(text, 1, sizeof text - 1, file)] = '\0';
    fclose(file);
    const char *end = strrchr(text, ')'); /* "pid (name) S parent" */
    return end != NULL && strlen(end) > 4 ? (pid_t)strtol(end + 4, NULL, 10) : 0;
}

static bool descends(pid_t pid, pid_t from)
{
    for (int depth = 0; pid > 0 && depth < DEPTH_MAX; depth++) {
        for (size_t i = 0; i < n_inherited; i++) {
            if (inherited[i] == pid)
                return false;
        }
        pid = parent_of(pid);
        if (pid == from)
            return true;
    }
    return false;
}

static size_t find(pid_t *found, size_t max)
{
    char self[24] = "";
    size_t n = 0;
    /* The /proc of another namespace has different pids. */
    if (readlink("/proc/self", self, sizeof self - 1) < 0 || strtol(self, NULL, 10) != getpid())
        return 0;
    DIR *all = opendir("/proc");
    if (all == NULL)
        return 0;
    for (const struct dirent *entry; n < max && (entry = readdir(all)) != NULL;) {
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (descends(pid, getpid()))
            found[n++] = pid;
    }
    closedir(all);
    return n;
}

void descendants_adopt(void)
{
    n_inherited = find(inherited, INHERITED_MAX);
    prctl(PR_SET_CHILD_SUBREAPER, 1);
}

size_t descendants_signal(int signal, pid_t except)
{
    static pid_t found[FOUND_MAX];
    size_t n = find(found, FOUND_MAX), reached = 0;
    for (size_t i = 0; i < n; i++)
        reached += found[i] != except && kill(found[i], signal) == 0;
    return reached;
}
