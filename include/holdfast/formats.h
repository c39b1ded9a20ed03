/* formats.h - the versions of the log, the state, peer frames and backups that this program reads.
 *
 * Each has its own range, so that one can change without the others.  A version stays in its
 * range for at least the next release.  Files and backups are written in the version that belongs
 * to the cluster's version, so the previous release reads them until `holdfast upgrade finalize`.
 * Frames are sent in a version that the receiver has announced.  HACKING.md, "Change a format", has
 * the rules. */
#ifndef HOLDFAST_FORMATS_H
#define HOLDFAST_FORMATS_H

enum {
    LOG_VERSION_OLDEST = 9,
    LOG_VERSION_NEWEST = 9,
    STATE_VERSION_OLDEST = 9,
    STATE_VERSION_NEWEST = 9,
    FRAME_VERSION_OLDEST = 9,
    FRAME_VERSION_NEWEST = 9,
    /* Of backups and snapshots.  Every release restores all earlier ones. */
    ROW_STREAM_VERSION_OLDEST = 1,
    ROW_STREAM_VERSION_NEWEST = 1,
};

/* What a cluster of the first version writes.  The texts are the rows `format` of the two files. */
#define LOG_FORMAT "holdfast-log 9"
#define STATE_FORMAT "holdfast-state 9"
enum { ROW_STREAM_VERSION = 1 };

#endif
