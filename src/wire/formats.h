/* formats.h - which versions of the log file, the state file, peer frames and backups this program
 * can read.
 *
 * Each format has its own range of versions, so that one format can change without the others.  A
 * version that one release writes stays readable at least in the next release.
 *
 * A node does not always write the newest version of a file or backup.  It writes the one that
 * belongs to the cluster version.  So after an upgrade, the previous release can still read the
 * files until `holdfast upgrade finalize` raises that number.
 *
 * A node sends frames only in a version that the receiver has announced.
 * docs/contributing/extend.md has the rules. */
#ifndef WIRE_FORMATS_H
#define WIRE_FORMATS_H

enum {
    LOG_VERSION_OLDEST = 9,
    LOG_VERSION_NEWEST = 10,
    STATE_VERSION_OLDEST = 9,
    STATE_VERSION_NEWEST = 9,
    FRAME_VERSION_OLDEST = 10,
    FRAME_VERSION_NEWEST = 10,
    /* The "row stream" is the format of backups and snapshots.  Every release must be able to
     * restore the backups of all earlier releases, so ROW_STREAM_VERSION_OLDEST never rises. */
    ROW_STREAM_VERSION_OLDEST = 1,
    ROW_STREAM_VERSION_NEWEST = 2,
};

/* Nodes run side by side only with the release before, whose program supports this cluster version.
 * Data of earlier versions still opens. */
enum { PEER_CLUSTER_VERSION_MIN = 3 };
#define OUTDATED_PEER "runs release 0.2.0, which cannot work beside " PACKAGE_VERSION
#define OUTDATED_PEER_ADVICE "first upgrade all nodes to 0.3.0"

/* The text in the metadata row `format` of a new log file, and in that of the state file. */
#define LOG_FORMAT "holdfast-log 9"
#define STATE_FORMAT "holdfast-state 9"
/* A log gets slots (log_slots.h), and with them this format, once its node has applied the cluster
 * version below. */
#define LOG_FORMAT_WITH_SLOTS "holdfast-log 10"
enum { LOG_SLOTS_CLUSTER_VERSION = 4 };
/* From this cluster version on, a change can have an author, which a reader of version 1 would take
 * for a part of the key.  So backups and snapshots then have version 2. */
enum { ROW_STREAM_2_CLUSTER_VERSION = 3 };
/* The version of the blocks of log entries in a continuous backup (entry_block.h). */
enum { ENTRY_BLOCK_VERSION = 1 };

#endif
