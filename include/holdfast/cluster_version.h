/* cluster_version.h - the cluster version, which lets nodes of two Holdfast releases run in one
 * cluster.
 *
 * The cluster version is part of the Raft configuration in the log.  Each release supports every
 * version from CLUSTER_VERSION_FIRST to its own CLUSTER_VERSION_NEWEST, and behaves exactly as the
 * cluster's current version prescribes.  Only `holdfast upgrade finalize` raises the version.
 * Until then, the log and the state hold nothing that the previous release cannot read, so every
 * node can go back to that release.
 *
 * Any feature that affects the result of a log entry must belong to a version.  To add a feature,
 * first raise CLUSTER_VERSION_NEWEST if that version has already been released.  Then add the
 * feature to the newest version's row in src/wire/command/version_table.c:
 *
 *   - List each new command type, operation type, field of an operation, or property that a
 *     guard (a transaction's condition) compares.  Anything unlisted fails to decode.
 *   - To allow a combination of existing fields that used to be invalid, give the combination
 *     its own bit in `enum field`.
 *   - The table tracks fields only for the operations of a transaction.  To change the format
 *     of another command, such as COMMAND_SET_LEASE, add a new command type.
 *   - For a new limit or rule, add a field to struct version_rules.  The code that enforces
 *     the rule reads it from version_rules(statemachine_version(sm)).
 *
 * Request handlers need not check the version.  command_decode computes the version that a command
 * needs, and a write that needs a higher version than the cluster's fails with ERR_NOT_FINALIZED.
 * The node that accepts the write checks this (access.c).  The leader checks again (writes.c),
 * which also covers the writes that nodes issue themselves.  Reads need no version, because they do
 * not enter the log.
 *
 * No such check protects the state's rows, stored results, or messages to peers.  If you give one
 * of these a new format, you must keep that format from appearing before the upgrade is finalized.
 * Either let only a new command produce the format, or enable it with a new field of struct
 * version_rules. */
#ifndef HOLDFAST_CLUSTER_VERSION_H
#define HOLDFAST_CLUSTER_VERSION_H

#include <stdbool.h>
#include <stdint.h>

/* Version 1 was used during development and never released.  No program supports it. */
enum { CLUSTER_VERSION_FIRST = 2, CLUSTER_VERSION_NEWEST = 2 };

/* Returns CLUSTER_VERSION_NEWEST.  Upgrade tests replace this function at link time, to simulate a
 * future release that supports the test-only command type COMMAND_NEXT. */
uint16_t cluster_version_supported(void);

/* The limits and rules that can differ between cluster versions.  Each version states all of them,
 * including those that it does not change. */
struct version_rules {
    /* The most operations that one command may have.  It must not exceed PROGRAM_OPS_MAX. */
    uint32_t steps_max;
};

/* Returns the rules of the cluster version `version`, which must be at least CLUSTER_VERSION_FIRST.
 * Tests may pass a version above CLUSTER_VERSION_NEWEST, and then get the newest rules. */
const struct version_rules *version_rules(uint16_t version);

#endif
