/* directory_facts.h - what the `meta` rows of a data directory say about its node, for code that
 * must decide or advise without opening the directory.
 *
 * The functions are safe on damaged files and beside a running node.  A fact whose row is absent or
 * damaged stays zeroed. */
#ifndef STORAGE_DATADIR_DIRECTORY_FACTS_H
#define STORAGE_DATADIR_DIRECTORY_FACTS_H

#include <base/config/values.h>
#include <base/limits.h>
#include <raft/raft.h>
#include <wire/configuration.h>

struct stored_log {
    char name[NODE_NAME_MAX + 1], raft_addr[ADDRESS_MAX + 1];
    bool knows_raft_addr; /* The address is empty after `holdfast recover`, but known. */
    bool is_witness;
    bool knows_term;
    raft_term term;
    bool was_removed;
    enum removal removal;
    /* Where the node has met a newer copy of its cluster, or "" if it is not fenced. */
    char fenced_by[ADDRESS_MAX + 1];
    uint64_t revision_floor; /* REVISION_FLOOR_ROW */
    /* BACKUP_END_ROW, unless it dates from before a recovery. */
    struct raft_position backup_end;
    struct address_list peers; /* The other members, as node/health/repair.c has saved them. */
};

struct stored_state {
    uint64_t timeline;
    uint64_t revision;    /* UINT64_MAX if the row is intact, but no number. */
    uint64_t revision_ms; /* When that revision was made. */
    bool knows_members, has_witness;
    struct address_list members; /* These include the directory's own node. */
};

void directory_log_facts(const char *path, struct stored_log *out);
void directory_state_facts(const char *path, struct stored_state *out);
/* Returns true if the state lists the member with this data directory as a learner. */
bool directory_state_has_learner(const char *path, raft_incarnation incarnation);

#endif
