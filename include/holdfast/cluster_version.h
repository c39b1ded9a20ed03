/* cluster_version.h - the cluster version, which lets nodes of two Holdfast releases run in one
 * cluster.
 *
 * The cluster version is part of the Raft configuration in the log.  Each release supports every
 * version from CLUSTER_VERSION_FIRST to its own CLUSTER_VERSION_NEWEST, and behaves exactly as
 * the cluster's current version prescribes.  Only `holdfast upgrade finalize` raises the
 * version.  Until then, the log and the state hold nothing that the previous release cannot
 * read, so every node can go back to that release. */
#ifndef HOLDFAST_CLUSTER_VERSION_H
#define HOLDFAST_CLUSTER_VERSION_H

#include <stdbool.h>
#include <stdint.h>

/* Request handlers need not check the cluster version.  command_decode computes the version that
 * a command needs.  If the cluster's version is lower, the write fails with ERR_NOT_FINALIZED.
 * Both the node that accepts the write (access.c) and the leader (writes.c) check this. */

/* How to add a feature that affects the result of a log entry:
 *
 * A released cluster version must never change.  So if the newest version has been released, add
 * 1 to CLUSTER_VERSION_NEWEST.  Then edit the newest row in src/wire/command/version_table.c:
 *
 *   - For a new command type, operation type, field of an operation, or enum kv_aspect, list it
 *     in the row.  Anything unlisted fails to decode.
 *   - For a newly allowed combination of existing fields, treat the combination as a new field,
 *     with its own bit in `enum field`.
 *   - For a new format of a command that is not a transaction, add a new command type.
 *   - For a new limit or rule, add a field to struct version_rules, and read it from
 *     version_rules(statemachine_version(sm)). */

/* Take care with a new format for stored rows, stored results or messages to peers.  Older members
 * cannot read it, and no automatic check keeps it from being written during an upgrade.
 *
 * So write the format only when applying a new type of command, or only when a new field of struct
 * version_rules allows it.  Both are safe, because they take effect only after all members have
 * been upgraded and the cluster version has been raised. */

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
