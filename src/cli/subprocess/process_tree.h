/* process_tree.h - finds and signals all descendants of a process.
 *
 * They are found by following the parent pids in /proc.  Signalling a process group would not do: a
 * shell puts its jobs into other groups, and on a terminal the command shares its group with the
 * rest of a pipeline.  Without /proc, a tree appears to be empty. */
#ifndef CLI_SUBPROCESS_PROCESS_TREE_H
#define CLI_SUBPROCESS_PROCESS_TREE_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum { PROCESS_TREE_SPARED_MAX = 64 };

/* The descendants of `root`, without the processes in `spared` and their descendants.  The root
 * must adopt orphans (PR_SET_CHILD_SUBREAPER), or else they leave the tree. */
struct process_tree {
    pid_t root;
    pid_t spared[PROCESS_TREE_SPARED_MAX];
    size_t n_spared;
};

/* A signal that was sent to a process group. */
struct sent_signal {
    int number; /* 0 if none was sent. */
    pid_t group;
    uint64_t at_ms; /* By clock_boot_ms. */
};

/* Begins a tree of the descendants that this process will get from now on. */
void process_tree_init(struct process_tree *tree);
bool process_tree_has(const struct process_tree *tree, pid_t pid);

/* Sends `signal` to the process `first`, unless that is 0, and then to the rest of the tree.
 * Of the rest, it skips those that have received `unless`, which may be NULL.  Returns the number
 * of processes signalled.  Pass signal 0 to only count them.
 *
 * If a shell's child died before the shell, the shell would run the next line of its script. */
size_t process_tree_signal(const struct process_tree *tree, int signal, pid_t first,
                           const struct sent_signal *unless);

#endif
