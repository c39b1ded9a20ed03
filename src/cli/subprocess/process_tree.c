/* process_tree.c - reads the parents of processes from /proc. */
#include <cli/subprocess/process_tree.h>

#include <cli/subprocess/process_stat.h>

#include <dirent.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

enum { DEPTH_MAX = 1024, FOUND_MAX = 32768 };

static pid_t parent_of(pid_t pid)
{
    return (pid_t)process_stat(pid, PROCESS_PARENT);
}

bool process_tree_has(const struct process_tree *tree, pid_t pid)
{
    pid_t child = 0;
    for (int depth = 0; pid > 0 && depth < DEPTH_MAX; depth++) {
        for (size_t i = 0; i < tree->n_spared; i++) {
            if (tree->spared[i] == pid)
                return false;
        }
        pid_t parent = parent_of(pid);
        /* If this ancestor has just exited, its child has a new parent. */
        if (parent == 0 && pid != 1 && child != 0)
            parent = parent_of(child);
        if (parent == tree->root)
            return true;
        if (parent == pid)
            return false;
        child = pid;
        pid = parent;
    }
    return false;
}

static size_t find_members(const struct process_tree *tree, pid_t *found, size_t max)
{
    char self[24] = "";
    size_t n = 0;
    /* If /proc belongs to another pid namespace, its pids would name the wrong processes, so give
     * up. */
    if (readlink("/proc/self", self, sizeof self - 1) < 0 || strtol(self, NULL, 10) != getpid())
        return 0;
    DIR *all = opendir("/proc");
    if (all == NULL)
        return 0;
    while (n < max) {
        const struct dirent *entry = readdir(all);
        if (entry == NULL)
            break;
        pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (process_tree_has(tree, pid))
            found[n++] = pid;
    }
    closedir(all);
    return n;
}

void process_tree_init(struct process_tree *tree)
{
    *tree = (struct process_tree){ .root = getpid() };
    /* Reading /proc costs a few system calls for each process of the machine. */
    siginfo_t info;
    if (waitid(P_ALL, 0, &info, WEXITED | WNOHANG | WNOWAIT) != 0 && errno == ECHILD)
        return;
    tree->n_spared = find_members(tree, tree->spared, PROCESS_TREE_SPARED_MAX);
}

static bool has_received(pid_t pid, const struct sent_signal *sent)
{
    if (sent == NULL || sent->number == 0)
        return false;
    uint64_t start_ms =
        process_stat(pid, PROCESS_START_TICKS) * 1000 / (uint64_t)sysconf(_SC_CLK_TCK);
    bool is_addressed = (pid_t)process_stat(pid, PROCESS_GROUP) == sent->group;
    /* A script's background commands ignore SIGINT and SIGQUIT. */
    bool ignores = (process_stat(pid, PROCESS_IGNORED_SIGNALS) >> (sent->number - 1) & 1) != 0;
    return start_ms <= sent->at_ms && is_addressed && !ignores;
}

size_t process_tree_signal(const struct process_tree *tree, int signal, pid_t first,
                           const struct sent_signal *unless)
{
    static pid_t found[FOUND_MAX];
    size_t reached = first != 0 && kill(first, signal) == 0 ? 1 : 0;
    size_t n = find_members(tree, found, FOUND_MAX);
    for (size_t i = 0; i < n; i++)
        if (found[i] != first && !has_received(found[i], unless) && kill(found[i], signal) == 0)
            reached++;
    return reached;
}
