/* charge_rule.c - the rules for charges.  So far there is one.
 *
 * Before state_row_charge changes, copy it here as the old rule.  This file holds nothing else, so
 * that a test can link other rules. */
#include "charge_rule.h"

#include <holdfast/panic.h>

uint16_t charge_rule_of(uint16_t cluster_version)
{
    ASSERT(cluster_version >= CLUSTER_VERSION_FIRST);
    return CLUSTER_VERSION_FIRST;
}

uint64_t charge_of_row(uint16_t rule, enum state_table table, size_t key_size, size_t value_size)
{
    ASSERT(rule == CLUSTER_VERSION_FIRST);
    return state_row_charge(table, key_size, value_size);
}
