/* inspect.h - the options and counters of one run of `holdfast inspect`.  The subcommands `log`,
 * `state` and `meta` share them. */
#ifndef TOOLS_INSPECT_INSPECT_H
#define TOOLS_INSPECT_INSPECT_H

#include <base/slice.h>
#include <server/options/options.h>
#include <wire/command/command_program.h>

#include <stdio.h>

/* Text output shows at most this many bytes of a key. */
enum { KEY_SHOWN_MAX = 128 };

/* The values of the flag --table. */
enum inspect_table {
    /* These tables are read with the state machine's functions. */
    INSPECT_KV,
    INSPECT_HISTORY,
    INSPECT_LEASES,

    /* These tables are read directly from the state store (TABLE_MEMBERS, TABLE_AUTH, and so
     * on). */
    INSPECT_MEMBERS,
    INSPECT_AUTH,
    INSPECT_IDEMPOTENCY,
    INSPECT_META,
};

struct inspect {
    char path[OPTION_PATH_MAX]; /* The node's data directory. */
    const char *environment;    /* What inspect_open has opened: "log" or "state". */
    bool json, export;
    /* `from`, `to` and `limit` hold --first, --last and --limit.  `from` defaults to 0, and the
     * other two to UINT64_MAX. */
    uint64_t from, to, limit;
    struct slice prefix;
    size_t table; /* Holds an enum inspect_table; flag_choice needs the type size_t. */
    /* `shown` counts the entries or rows that were printed, and `damaged` counts those that were
     * damaged or missing. */
    uint64_t shown, damaged;
    struct kv_op *ops; /* Scratch space into which the operations of a log entry are decoded. */
    /* All output goes to this memory stream, whose buffer is `text`.  inspect_print copies it to
     * standard output when no LMDB read transaction is open. */
    FILE *out;
    char *text;
    size_t text_size;
};

#endif
