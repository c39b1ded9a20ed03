/* next_release.c - linked into the program, makes it the next release: it supports one more cluster
 * version, and writes a key under "next/" with that version's command. */
#include <base/blob.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_program.h>

struct blob *__real_command_encode_program(const struct kv_op *ops, uint32_t n);
struct blob *__wrap_command_encode_program(const struct kv_op *ops, uint32_t n);

uint16_t cluster_version_supported(void)
{
    return CLUSTER_VERSION_NEWEST + 1;
}

struct blob *__wrap_command_encode_program(const struct kv_op *ops, uint32_t n)
{
    struct blob *command = __real_command_encode_program(ops, n);
    if (command != NULL && n == 1 && ops->type == KV_SET &&
        slice_has_prefix(ops->key, slice_text("next/")))
        command->data[0] = COMMAND_NEXT;
    return command;
}
