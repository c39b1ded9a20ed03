/* process_tree.c - reads the parents of processes from /proc. */
#include <cli/subprocess/process_tree.h>

#include <dirent.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { DEPTH_MAX = 1024, FOUND_MAX = 32768 };

/* Returns the parent of a process according to /proc, or 0 if it cannot be read. */
static pid_t parent_of(pid_t pid)
{
    char text[256];
    snprintf(text, sizeof text, "/proc/%ld/stat", (long)pid);
    FILE *file = fopen(text, "re");
    if (file == NULL)
        return 0;
    size_t size = fread(text, 1, sizeof text - 1, file);
    text[size] = '\0';
    fclose(file);
    /* The line has the form "pid (name) S parent", and the name may itself contain parentheses. */
    const char *end = strrchr(text, ')');
    const size_t parent_offset = strlen(") S ");
    if (end == NULL || strlen(end) <= parent_offset)
        return 0;
    return (pid_t)strtol(end + parent_offset, NULL, 10);
}

bool process_tree_has(const struct process_tree *tree, pid_t pid)
{
    for (int depth = 0; pid > 0 && depth < DEPTH_MAX; depth++) {
        for (size_t i = 0; i < tree->n_spared; i++) {
            if (tree->spared[i] == pid)
                return false;
        }
        pid = parent_of(pid);
        if (pid == tree->root)
            return true;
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
    tree->n_spared = find_members(tree, tree->spared, PROCESS_TREE_SPARED_MAX);
}

size_t process_tree_signal(const struct process_tree *tree, int signal, pid_t first)
{
    static pid_t found[FOUND_MAX];
    size_t reached = first != 0 && kill(first, signal) == 0 ? 1 : 0;
    size_t n = find_members(tree, found, FOUND_MAX);
    for (size_t i = 0; i < n; i++)
        if (found[i] != first && kill(found[i], signal) == 0)
            reached++;
    return reached;
}
