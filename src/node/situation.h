/* situation.h - the one verdict on whether a node is in its own cluster, with its own data.
 *
 *   1. The detectors in identity/ record evidence.
 *   2. situations_of names the situations that follow from the evidence.
 *   3. SITUATIONS (situation_table.c) gives each its modes, its alarm, its sentence and its advice.
 *   4. identity/verdict.c sets the modes and writes the log, and /status shows the names.
 *
 * The table also has the advice for a node that cannot start, and for what only `holdfast doctor`
 * can see.  Wrong advice loses data, so no other file tells the operator to move a data directory
 * or to join again (tests/lint/rejoin_advice.py). */
#ifndef NODE_SITUATION_H
#define NODE_SITUATION_H

#include <base/log.h>
#include <statemachine/statemachine.h>

#include <stddef.h>
#include <stdint.h>

enum situation {
    /* A running node names these in /status.  Several can hold at once; the gravest is first. */
    SITUATION_FENCED,
    SITUATION_STATE_DIFFERS,
    SITUATION_STATE_UNDECIDED,
    SITUATION_CONTRADICTED,
    SITUATION_DISPUTED,
    SITUATION_TAKEN_OVER,
    SITUATION_SUPERSEDED,
    SITUATION_SURVIVOR,
    SITUATION_DISPLACING,
    SITUATION_SUCCESSOR,
    SITUATION_ABSTAINING,
    SITUATION_DUPLICATED,
    SITUATION_LISTENING,

    /* A node cannot start, or cannot enter its cluster. */
    SITUATION_REFUSED, /* The cluster knows it with another directory. */
    SITUATION_REMOVED,
    SITUATION_STAYS_OUT, /* It has --rejoin, but was removed on request. */
    SITUATION_IN_KUBERNETES,
    SITUATION_DAMAGED_WITNESS,
    SITUATION_DAMAGED_MEMBER,
    SITUATION_DAMAGED_ONLY_COPY,
    SITUATION_LOST_DIRECTORY, /* It would found a cluster, but may have been a member. */
    SITUATION_FORMER_DATA,    /* It would found a cluster next to its earlier data. */
    SITUATION_OTHER_KIND,     /* --witness contradicts its directory. */
    SITUATION_MOVED,          /* --raft-addr contradicts its directory. */
    SITUATION_ALONE,          /* Its flags name others, but it has founded a cluster alone. */
    SITUATION_FOUNDERS_MISSING,
    SITUATION_RESTORED_FOUNDERS_MISSING,
    SITUATION_STARTED_LATE,
    SITUATION_MANY_WITNESSES,
    SITUATION_OTHER_SECURITY, /* It would found a cluster, but turns a caller away. */

    /* A node refuses a caller from another cluster. */
    SITUATION_CALLER_IS_FORMER, /* That is the cluster which this node left by a recovery. */
    SITUATION_CALLER_MAY_JOIN,
    SITUATION_CALLER_IS_UNRESTORED,

    /* Doctor compares the nodes. */
    SITUATION_TWO_CLUSTERS,
    SITUATION_TWO_AFTER_RECOVERY,
    SITUATION_TWO_AFTER_TAKE_OVER,
    SITUATION_TWO_AFTER_WIPE,    /* The survivors have a leader, and so has the empty cluster. */
    SITUATION_DISPLACED_DATA,    /* Only the empty cluster has a leader. */
    SITUATION_DISPLACED_WITNESS, /* The same, and no survivor has data. */
    SITUATION_DIFFERS_FROM_LEADER,
    SITUATION_LEFTOVER_NODE, /* It still has its directory from before a restore. */
    SITUATION_LEFTOVER_WITNESS,
    SITUATION_UNRESTORED_FOUNDER, /* A new cluster waits for a node that is in another one. */
    SITUATION_FOREIGN_WITNESS,
    SITUATION_OTHER_BACKUP,
    SITUATION_OTHER_PEERS,
    SITUATION_RESTORED_MEMBER, /* One member of a running cluster was restored. */
    SITUATION_SILENT_MEMBER,
    SITUATION_FORMER_MEMBER,
    SITUATION_FOREIGN_NODE,
    SITUATION_LEFT_BEHIND, /* It has no leader, and its cluster has a successor. */
    SITUATION_SHARED_NAME,

    /* The commands `recover`, `restore` and `resume` say what comes next. */
    SITUATION_RECOVER_DAMAGED,
    SITUATION_RECOVER_FENCED,
    SITUATION_RECOVER_AMONG_OTHERS, /* With --running, while another member may have data. */
    SITUATION_RECOVER_UNCONFIRMED,  /* Nothing has been changed yet. */
    SITUATION_RECOVERED,
    SITUATION_RESTORED_WITH_STRANGERS, /* --peers has addresses that the backup lacks. */
    SITUATION_RESUMED,
    N_SITUATIONS
};
constexpr enum situation NAMED_SITUATIONS = SITUATION_LISTENING + 1;

/* ---- from the evidence to the situations */

struct identity_evidence {
    /* identity/split.c.  It has met a cluster that was made from its own (newer), or another one
     * that counts this node as a member (older). */
    bool has_met_newer, has_met_older;
    bool is_take_over;         /* The operator has made the newer cluster to replace this one. */
    bool lacks_lasting_leader; /* No leader of its own has lasted since it met the newer one. */
    bool has_fence_record;
    /* identity/survivors.c.  An empty cluster has a leader, and this node is outside or inside. */
    bool is_survivor, has_met_survivor;
    /* identity/refusals.c */
    bool is_listed_elsewhere, is_refused_as_duplicate;
    /* identity/digest_check.c, lost_writes.c and founding.c */
    enum state_divergence divergence;
    uint64_t now_ms, contradicted_until_ms;
    bool awaits_calls;
};

typedef uint32_t situation_set; /* A bit for each of the NAMED_SITUATIONS. */

static inline bool situations_have(situation_set set, enum situation situation)
{
    return (set >> situation & 1) != 0;
}

/* These functions are pure. */
situation_set situations_of(const struct identity_evidence *evidence);
bool situations_raise(situation_set set, const char *alarm);
enum situation situation_of_damage(bool is_witness, bool has_other_members);
/* If first members are missing, one running node is to found the cluster alone.  Call with each
 * running voter, and with the previous result, at first NULL.  Returns the founder's address. */
const char *situation_choose_founder(const char *chosen, const char *raft_addr, bool is_witness);

/* ---- the table */

/* The flags of the same names in shared/mode_flags.h. */
enum situation_mode {
    MODE_ABSTAINS = 1 << 0,
    MODE_FENCED = 1 << 1,
    MODE_DISPUTED = 1 << 2,
    MODE_LISTENING = 1 << 3,
    MODE_DUPLICATED = 1 << 4,
    MODE_CONTRADICTED = 1 << 5,
};

/* A command for the node's own log.  server/bootstrap/rejoin_advice.c spells it, with the node's
 * paths and flags.  It first treats the data, and then starts the node. */
struct advised_command {
    const char *label;
    /* DATA_UNRESTORE recovers on the founder, and moves the data aside on any other node. */
    enum { DATA_KEEP, DATA_ASIDE, DATA_RECOVER, DATA_RESUME, DATA_UNRESTORE } data;
    enum { START_NOT, START_JOIN, START_REPLACE, START_AT_FOUNDER } start;
};

enum { ADVISED_COMMANDS_MAX = 2 };

struct situation_row {
    const char *name;
    unsigned modes;
    const char *alarm;
    enum log_level level; /* Of the sentence and the commands; by default, error. */
    const char *sentence;
    const char *end;    /* Is logged when no situation with this text holds any more. */
    const char *advice; /* For a reader anywhere.  It has blanks, such as {JOIN}. */
    struct advised_command commands[ADVISED_COMMANDS_MAX];
};

extern const struct situation_row SITUATIONS[N_SITUATIONS];

/* The values for the blanks.  One that is NULL or "" is replaced by a general word. */
struct blanks {
    const char *node, *address, *join, *cluster, *flags, *url, *other_url;
    const char *aside, *recover, *resume, *export; /* Whole commands. */
};

/* Returns the advice with its blanks filled in.  The caller frees it. */
char *situation_advice(enum situation situation, struct blanks blanks);
/* Appends the same to the text in `out`, and returns `out`. */
char *situation_append_advice(char *out, size_t size, enum situation situation,
                              struct blanks blanks);

#endif
