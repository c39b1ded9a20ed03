/* cluster_version.h - the cluster version, which lets nodes of two Holdfast releases run in one
 * cluster.
 *
 * The cluster version is part of the Raft configuration in the log.  Each release supports every
 * version from CLUSTER_VERSION_FIRST to its own CLUSTER_VERSION_NEWEST, and behaves exactly as
 * the cluster's current version prescribes.  Only `holdfast upgrade finalize` raises the
 * version.  Until then, the log and the state hold nothing that the previous release cannot
 * read, so every node can go back to that release. */
#ifndef WIRE_CLUSTER_VERSION_H
#define WIRE_CLUSTER_VERSION_H

#include <stdint.h>

/* Request handlers need not check the cluster version.  command_decode computes the version that a
 * command needs.  The node that accepts the write (access.c) and the leader (writes.c) both refuse
 * the command with ERR_NOT_FINALIZED if the cluster's version is lower. */

/* How to add a feature that affects the result of a log entry:
 *
 * A released cluster version must never change.  So if the newest version has been released, add 1
 * to CLUSTER_VERSION_NEWEST, and add a row to the table in src/wire/command/version_table.c.  Then
 * edit the newest row:
 *
 *   - For a new command type, operation type, field of an operation, or kind of comparison (enum
 *     kv_aspect), list it in the row.  Anything unlisted fails to decode.
 *   - To allow two existing fields of struct kv_op together for the first time, add a bit to `enum
 *     field`.  Set the bit for each operation that uses both fields, and list it in the row.
 *   - To change the encoding of any command other than a transaction, add a new command type.
 *   - For a new limit or rule, add a field to struct version_rules, and read it from
 *     version_rules(statemachine_version(sm)). */

/* Take care with a new format for stored rows, stored results or messages to peers.  Older members
 * cannot read it, and no automatic check keeps it from being written during an upgrade.
 *
 * So write the new format only for a new type of command, or when a new field of struct
 * version_rules says so.  New commands and new rules take effect only after all members have been
 * upgraded and the cluster version has been raised. */

/* Version 1 was used during development and never released.  No program supports it. */
enum { CLUSTER_VERSION_FIRST = 2, CLUSTER_VERSION_NEWEST = 4 };

/* Returns CLUSTER_VERSION_NEWEST.  Upgrade tests replace this function at link time, to simulate a
 * future release that supports the test-only command type COMMAND_NEXT. */
uint16_t cluster_version_supported(void);

/* The limits and rules that can differ between cluster versions.  Each version states all of them,
 * including those that it does not change. */
struct version_rules {
    /* The most operations that one command may have.  It must not exceed PROGRAM_OPS_MAX. */
    uint32_t operations_max;
    /* If false, the jump after a restore or recovery restarts keys' own times to live. */
    bool jump_spares_own_leases;
    /* If true, the history says who made each revision, and a header may name a root token. */
    bool records_authors;
    /* If false, the cluster's quota is checked at each put, and locks have no allowance. */
    bool quotas_judge_net_effect;
    /* If false, each token gets its own share of the leases and idempotency keys (budget.h). */
    bool budgets_have_teams;
    bool roles_have_limits; /* If false, no COMMAND_SET_ROLE may have a rate. */
    /* If false, only the identity that has sent an idempotency key can repeat its write. */
    bool teams_share_idempotency_keys;
    bool quotas_report_need; /* If true, a quota's refusal says how much the write would add. */
};

/* Returns the rules of the cluster version `version`, which must be at least CLUSTER_VERSION_FIRST.
 * Tests may pass a version above CLUSTER_VERSION_NEWEST, and then get the newest rules. */
const struct version_rules *version_rules(uint16_t version);

#endif
