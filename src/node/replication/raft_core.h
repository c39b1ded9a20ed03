/* raft_core.h - steps the Raft core and carries out what its update asks for. */
#ifndef NODE_REPLICATION_RAFT_CORE_H
#define NODE_REPLICATION_RAFT_CORE_H

#include "../node_private.h"
#include "../op_list.h"

#include <holdfast/blob.h>
#include <holdfast/raft.h>
#include <holdfast/storage.h>
#include <holdfast/wire.h>

/* An event's payload, stored if the core requests it. */
struct source {
    const struct record *records;              /* of an append: decoded, */
    const struct slice *bytes;                 /* as received, */
    struct blob *owner;                        /* and the buffer that holds them */
    const struct op_list *ops;                 /* of a proposal */
    const struct configuration *configuration; /* of a change of the members, or of a snapshot */
    struct set_aside set_aside;                /* before a snapshot erases entries */
    const char *terms;                         /* the term history of its sender */
};

void core_start(struct node *node, const struct raft_config *config, struct raft_boot *boot);

/* Sets the event's time itself: a loop iteration may be slow.  `source` may be NULL. */
enum raft_status core_step(struct node *node, struct raft_event *event,
                           const struct source *source);
bool core_is_stepping(const struct node *node);
/* Runs the core's timer, and steps it with this node's messages to itself. */
void core_run(struct node *node);
uint64_t core_deadline(const struct node *node);
uint64_t core_timestamp(const struct node *node); /* that an entry would get now */
/* Of the write that the last step asked for; 0: none. */
raft_ticket core_last_ticket(const struct node *node);
/* What the core knows of a member; false: there is no such member. */
bool core_progress(const struct node *node, raft_id id, struct raft_progress *out);

#endif
