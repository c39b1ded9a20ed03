/* data_end.h - says where the data of a node or a backup ends, and whether a backup continues the
 * data of a node that has survived its cluster.
 *
 * The two may be on different machines.  So the advice for a lost majority has the node's end as a
 * text, which `holdfast doctor --backup --survivor` reads. */
#ifndef TOOLS_DOCTOR_DATA_END_H
#define TOOLS_DOCTOR_DATA_END_H

#include <raft/raft.h>

/* A field is 0 if it is unknown. */
struct data_end {
    uint64_t cluster, timeline;
    bool is_restored; /* Or recovered.  A backup does not say. */
    struct raft_position last;
    /* The last applied entry, and the revision there.  A backup has applied all its entries. */
    raft_index applied;
    uint64_t revision;
};

struct statemachine;
struct data_end data_end_of_backup(uint64_t cluster, const struct statemachine *sm);

enum { DATA_END_TEXT_MAX = 128 };
void data_end_text(const struct data_end *end, char out[DATA_END_TEXT_MAX]);
/* Returns false if `text` is not from data_end_text, or is cut off. */
bool data_end_parse(const char *text, struct data_end *out);

enum backup_verdict {
    VERDICT_LATER,
    VERDICT_NOT_LATER,
    VERDICT_UNRELATED,
    /* The backup may be from a cluster before or after a restore or recovery.  Only the operator
     * knows which of the two has the latest writes. */
    VERDICT_RELATED,
    VERDICT_NEEDS_REVISION, /* A restarted node hides its revision until it has met a leader. */
};
enum backup_verdict data_end_judge(const struct data_end *backup, const struct data_end *survivor);

#endif
