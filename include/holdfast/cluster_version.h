/* cluster_version.h - what each cluster version has, so that programs of two releases can share a
 * cluster.
 *
 * A cluster's version is part of its configuration, in the log.  A program supports all versions
 * from the first to its own, and behaves exactly as the cluster's version says.  Only
 * `holdfast upgrade finalize` raises it.  Until then the log and the state hold nothing that the
 * previous release cannot read, so every node can go back to that release.
 *
 * Whatever decides the result of an entry belongs to a version.  To add something:
 *
 * 1. If CLUSTER_VERSION_NEWEST has been released, raise it.
 * 2. Add to that version's row in src/wire/command/version_table.c:
 *    - A command type, an operation type, a field of an operation, or an aspect of a guard.  What
 *      no row lists does not decode.  A combination of old fields that was invalid needs a bit of
 *      its own in `enum field`; a new form of any other command needs a new type.
 *    - A limit or a rule, as a member of struct version_rules.  The code asks for it with
 *      version_rules(statemachine_version(sm)).
 *
 * Handlers need no check.  command_decode sets `version`, and a write whose version the cluster
 * lacks fails with ERR_NOT_FINALIZED: on the node that accepts it (access.c), and again on the
 * leader (writes.c), which also checks a node's own writes.  Reads need no version, since they do
 * not enter the log.  Rows of the state, stored results and frames to peers are not checked: they
 * may take a new form only as the effect of a new command, or under a new rule. */
#ifndef HOLDFAST_CLUSTER_VERSION_H
#define HOLDFAST_CLUSTER_VERSION_H

#include <stdbool.h>
#include <stdint.h>

/* Version 1 was used during development and never released.  No program supports it. */
enum { CLUSTER_VERSION_FIRST = 2, CLUSTER_VERSION_NEWEST = 2 };

/* Returns CLUSTER_VERSION_NEWEST.  Tests link their own function, to build a program of the next
 * release, which also supports COMMAND_NEXT. */
uint16_t cluster_version_supported(void);

/* Each version states all of these, also those that it does not change. */
struct version_rules {
    uint32_t steps_max; /* of a program; at most PROGRAM_OPS_MAX */
};

/* `version` is at least CLUSTER_VERSION_FIRST. */
const struct version_rules *version_rules(uint16_t version);

#endif
