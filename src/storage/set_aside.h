/* set_aside.h - keeps a copy of a node's own data when a snapshot is about to replace it.
 *
 * A leader normally has every committed entry, so its snapshot includes all that a follower has
 * acknowledged.  But if other members have lost data, the follower may have the only copy of some
 * writes.  The snapshot must not destroy that copy. */
#ifndef STORAGE_SET_ASIDE_H
#define STORAGE_SET_ASIDE_H

#include <raft/raft.h>

/* Installing a snapshot erases a node's own data.  If the snapshot is not known to include all of
 * that data, the node first sets the data aside: it keeps a copy in a folder, for the operator. */
struct set_aside {
    enum {
        SET_ASIDE_NOTHING,
        /* Keep a copy of the log entries.  It replaces any earlier copy of entries. */
        SET_ASIDE_ENTRIES,
        SET_ASIDE_STATE, /* Keep a copy of both the log entries and the old state. */
    } what;
    /* The copy contains only the log entries after this position. */
    struct raft_position after;
};

/* The subfolder of the data directory that holds the log entries saved by SET_ASIDE_ENTRIES.  The
 * subfolder is laid out like a data directory, so that the offline tools can read it. */
#define SET_ASIDE_ENTRIES_DIRECTORY "set-aside.log"
enum { SET_ASIDE_STATES_MAX = 8 };
/* Returns the name of a folder in which an old state is kept after a snapshot has replaced it:
 * "set-aside" for slot 0, "set-aside.2" for slot 1, and so on.  `slot` must be below
 * SET_ASIDE_STATES_MAX.  Each of these folders is laid out like a data directory. */
const char *set_aside_folder(unsigned slot);
/* Returns how many old states are kept in the data directory `path`. */
unsigned set_aside_states(const char *path);
/* Returns true if the data directory `path` has a saved copy of log entries that a snapshot
 * replaced. */
bool set_aside_has_entries(const char *path);

#endif
