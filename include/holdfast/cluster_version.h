/* cluster_version.h - the cluster version, which lets programs of two releases share a cluster.
 *
 * The cluster version is part of the configuration in the log.  A program supports all versions
 * from the first to its own, and behaves exactly as the cluster's version prescribes.  Only
 * `holdfast upgrade finalize` raises the version.  Until then, the log and the state hold nothing
 * that the previous release cannot read, so every node can go back to that release.
 *
 * Anything that decides the result of a log entry belongs to a version.  To add such a feature,
 * first raise CLUSTER_VERSION_NEWEST if it has been released.  Then add the feature to that
 * version's row in src/wire/command/version_table.c:
 *
 *   - List a new type of command or operation, a new field of an operation, or a new aspect
 *     of a guard.  A command with anything unlisted does not decode.  A combination of old
 *     fields that used to be invalid needs its own bit in `enum field`.  A new form of any
 *     other command needs a new command type.
 *   - Make a new limit or rule a member of struct version_rules.  The code that applies it
 *     calls version_rules(statemachine_version(sm)).
 *
 * Request handlers need no check of their own.  command_decode computes the version that a command
 * needs, and a write that needs more than the cluster has fails with ERR_NOT_FINALIZED.  The node
 * that accepts the write checks this (access.c).  The leader checks again (writes.c), which also
 * covers the writes that nodes issue themselves.  Reads need no version, because they do not enter
 * the log.
 *
 * Nothing checks the rows of the state, stored results or frames to peers.  They may take a new
 * form only as the effect of a new command, or under a new rule. */
#ifndef HOLDFAST_CLUSTER_VERSION_H
#define HOLDFAST_CLUSTER_VERSION_H

#include <stdbool.h>
#include <stdint.h>

/* Version 1 was used during development and never released.  No program supports it. */
enum { CLUSTER_VERSION_FIRST = 2, CLUSTER_VERSION_NEWEST = 2 };

/* Returns CLUSTER_VERSION_NEWEST.  Tests link their own function, to build a program of the next
 * release, which also supports COMMAND_NEXT. */
uint16_t cluster_version_supported(void);

/* The limits and rules that can differ between cluster versions.  Each version states all of them,
 * including those that it does not change. */
struct version_rules {
    /* The most operations that one command may have.  It must not exceed PROGRAM_OPS_MAX. */
    uint32_t steps_max;
};

/* `version` must be at least CLUSTER_VERSION_FIRST.  A version above CLUSTER_VERSION_NEWEST, which
 * only tests use, gets the newest rules. */
const struct version_rules *version_rules(uint16_t version);

#endif
