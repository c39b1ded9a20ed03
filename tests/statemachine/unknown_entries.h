/* unknown_entries.h - intact entries that this program cannot apply, one of each kind. */
#ifndef HOLDFAST_TESTS_UNKNOWN_ENTRIES_H
#define HOLDFAST_TESTS_UNKNOWN_ENTRIES_H

#include <auth/auth.h>
#include <auth/role_edits.h>
#include <base/blob.h>
#include <raft/raft.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/command/command_lease.h>
#include <wire/command/command_program.h>
#include <wire/configuration.h>
#include <wire/log_record.h>

enum { UNKNOWN_COMMANDS = 7, UNKNOWN_ENTRIES = UNKNOWN_COMMANDS + 5 };

static inline struct blob *with_byte(struct blob *bytes, size_t at, unsigned char byte)
{
    bytes->data[at] = byte;
    return bytes;
}

static inline struct blob *unknown_payload(int i)
{
    const struct kv_op put = { KV_SET, .key = slice_text("key") };
    const struct auth_edit edit = { .kind = EDIT_ADD_ROLE, .role = slice_text("r") };
    const struct configuration one = {
        .members = { .n = 1,
                     .version = CLUSTER_VERSION_FIRST,
                     .at = { { .id = 1, .voter = true, .incarnation = 1 } } },
        .raft_addr = { "h:1" }
    };
    switch (i) {
    case 0:
        return with_byte(command_encode_time(), 0, 99); /* type */
    case 1:
        return with_byte(command_encode_program(&put, 1), 4, 15); /* operation */
    case 2:
        return with_byte(command_encode_edit(&edit), 1, 99); /* edit */
    case 3:
        return with_byte(command_encode_compact(1), 1, 1); /* field */
    case 4:
        return command_encode_as_user(1, 0, slice_text("rubbish")); /* body */
    case 5:
        return blob_new(0);
    case 6:
        return command_encode_keep_lease(1, false); /* never logged */
    case 7:
        return with_byte(configuration_encode(&one), 2, 99); /* version */
    case 8:
        return with_byte(configuration_encode(&one), 0, 128); /* flag */
    default:
        return command_encode_program(&put, 1);
    }
}

/* The record borrows *payload. */
static inline struct record unknown_entry(int i, raft_index index, raft_term term,
                                          struct blob **payload)
{
    static const enum raft_kind kinds[UNKNOWN_ENTRIES - UNKNOWN_COMMANDS] = {
        RAFT_MEMBERS, RAFT_MEMBERS, RAFT_NOOP, (enum raft_kind)9, RAFT_DATA
    };
    *payload = unknown_payload(i);
    return (struct record){ index, term,
                            i < UNKNOWN_COMMANDS ? RAFT_DATA : kinds[i - UNKNOWN_COMMANDS],
                            .payload = blob_slice(*payload),
                            .cost = NOT_EXPENSIVE + (i == UNKNOWN_ENTRIES - 1) };
}

#endif
