/* directory_check.h - the context that all checks of `holdfast doctor --data-dir` share.
 * doctor_directory.c fills it in, and passes it to the checks of the metadata, the log and the
 * state. */
#ifndef TOOLS_DOCTOR_DIRECTORY_DIRECTORY_CHECK_H
#define TOOLS_DOCTOR_DIRECTORY_DIRECTORY_CHECK_H

#include <server/options/options.h>
#include <storage/datadir/directory_scan.h>
#include <storage/readonly.h>
#include <tools/doctor/doctor_report.h>

struct directory_check {
    struct report *report;
    char path[OPTION_PATH_MAX];
    struct directory_scan directory;
    /* The open log and state.  Each is NULL if its file is missing or cannot be opened. */
    struct readonly *log, *state;
    /* The index of the last entry that the node has dropped from the start of its log.  Load `base`
     * from disk before loading `applied`.  Otherwise a running node could apply and drop more
     * entries in between, and doctor would see `base` > `applied` and report missing entries. */
    uint64_t base;
    uint64_t applied;   /* The index of the last log entry that the state's file includes. */
    bool applied_known; /* False if the state cannot be read. */
    /* The index of the last snapshot that the node began to install, or 0 if there was none. */
    uint64_t install;
    bool is_repairable; /* True if the node can repair its state from another member. */
    bool is_witness;    /* True if the node is a voter that stores no data. */
    /* Says what to do about damage that the node cannot repair itself.  Read it with
     * directory_check_advice. */
    char *advice;
    bool advised; /* True once a finding has printed `advice`. */
};

/* Returns check->advice at the first call, and "" afterwards.  So the long advice is printed only
 * with the first finding that needs it. */
const char *directory_check_advice(struct directory_check *check);

/* Call this before reading the log or the state, as selected by the argument `which`.  A damaged
 * page can crash LMDB with SIGBUS, SIGSEGV or SIGABRT.  This function installs signal handlers that
 * then report the damage and exit with status 1. */
void directory_check_catch_faults(const struct directory_check *check, enum readonly_env which);

#endif
