/* new_cluster.h - the flags and the clock check that `holdfast restore`, `recover` and
 * `resume` share.
 *
 * Each command makes old data serve again.  Clients may have seen later revisions than that data
 * has, which must not be repeated.  So the revision jumps ahead, to a number that is computed from
 * the wall clock. */
#ifndef TOOLS_RECOVERY_NEW_CLUSTER_H
#define TOOLS_RECOVERY_NEW_CLUSTER_H

#include <base/config/command_line.h>
#include <base/config/when.h>
#include <server/options/options.h>

enum recovery_command { FOR_RESTORE = 1, FOR_RECOVER = 2, FOR_RESUME = 4 };

struct new_cluster_flags {
    const char *at; /* The value of --at, or NULL.  Only restore has this flag. */
    uint64_t run;   /* The value of --run, or 0.  Only restore has this flag. */
    /* The value of --from-cluster, or NULL.  Only recover has this flag. */
    const char *from_cluster;
    uint64_t min_revision; /* The value of --min-revision, or 0 if it was not given. */
    /* True if --running was given.  The command then asks a running node to close its data
     * directory, and to pause until the command exits. */
    bool running;
    bool takes_over, is_copy; /* --take-over and --copy.  Only recover has the second. */
    bool yes;                 /* True if recover should not ask for confirmation. */
};

/* Reads the server's options into `options`, and the command's own flags into `flags`.
 * Returns COMMAND_CONTINUE if the command should run.  After --help or a usage error,
 * returns the exit status. */
int new_cluster_read_flags(enum recovery_command command, const struct usage *usage, int *argc,
                           char **argv, struct options *options, struct new_cluster_flags *flags);

/* Checks that the wall clock is plausible.  `latest` is the old data's last revision and its time.
 * If the clock is behind that time or absurdly far ahead, prints an error and returns false.  The
 * check always passes if the operator has given --min-revision (`min_revision` is not 0). */
bool new_cluster_check_jump(struct moment latest, uint64_t min_revision);

#endif
