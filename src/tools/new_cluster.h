/* new_cluster.h - what restore and recover share: flags that the server does not have, and the
 * check of the revision that the new cluster will jump to. */
#ifndef TOOLS_NEW_CLUSTER_H
#define TOOLS_NEW_CLUSTER_H

#include <holdfast/command_line.h>
#include <holdfast/options.h>
#include <holdfast/when.h>

struct new_cluster_flags {
    const char *at;           /* restore; NULL: not given */
    const char *from_cluster; /* recover; the same */
    uint64_t min_revision;    /* 0: not given */
    bool yes;                 /* recover */
};

/* options_read, for a command that also takes these flags, by the groups of `usage`. */
int new_cluster_read_flags(const struct usage *usage, int *argc, char **argv,
                           struct options *options, struct new_cluster_flags *flags);

/* False after an error message: this machine's clock gives no safe revision. */
bool new_cluster_check_jump(struct moment latest, uint64_t min_revision);

#endif
