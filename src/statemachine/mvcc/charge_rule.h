/* charge_rule.h - the charge of a row, as each cluster version computes it.
 *
 * Charges decide which writes are refused, so a released rule never changes.  A rule is named after
 * the cluster version that introduced it.  A state records the rule of its totals, and is verified
 * by that rule. */
#ifndef STATEMACHINE_MVCC_CHARGE_RULE_H
#define STATEMACHINE_MVCC_CHARGE_RULE_H

#include <holdfast/storage.h>

uint16_t charge_rule_of(uint16_t cluster_version);
uint64_t charge_of_row(uint16_t rule, enum state_table table, size_t key_size, size_t value_size);

#endif
