/* next_release.c - linked into the program, makes it the next release: it supports one more cluster
 * version, and writes a key under "next/" with that version's command. */
#include "src/statemachine/mvcc/charge_rule.h"

#include <holdfast/wire.h>

struct blob *__real_command_encode_program(const struct kv_op *ops, uint32_t n);
struct blob *__wrap_command_encode_program(const struct kv_op *ops, uint32_t n);

uint16_t cluster_version_supported(void)
{
    return CLUSTER_VERSION_NEWEST + 1;
}

struct blob *__wrap_command_encode_program(const struct kv_op *ops, uint32_t n)
{
    struct blob *command = __real_command_encode_program(ops, n);
    if (command != NULL && n == 1 && ops->type == KV_SET && slice_has_prefix(ops->key, slice_text("next/")))
        command->data[0] = COMMAND_NEXT;
    return command;
}

/* That version also charges more for each row. */
uint16_t charge_rule_of(uint16_t cluster_version)
{
    return cluster_version > CLUSTER_VERSION_NEWEST ? cluster_version : CLUSTER_VERSION_FIRST;
}

uint64_t charge_of_row(uint16_t rule, enum state_table table, size_t key_size, size_t value_size)
{
    return state_row_charge(table, key_size, value_size) + (rule > CLUSTER_VERSION_NEWEST ? 16 : 0);
}
