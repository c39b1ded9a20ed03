/* members.c - stores the name and addresses that each member has announced with a COMMAND_ANNOUNCE.
 *
 * There are few members, so all announcements are kept in memory.  Each is also a row of
 * TABLE_MEMBERS, whose key is the member's id and whose value is the encoded command. */
#include <statemachine/members.h>

#include <base/blob.h>
#include <base/limits.h>
#include <base/panic.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <storage/state_store.h>

#include <string.h>

enum { MEMBER_KEY_SIZE = 8 };

static struct slice member_key(raft_id id, unsigned char out[MEMBER_KEY_SIZE])
{
    big_endian_put(out, id, MEMBER_KEY_SIZE);
    return slice_of(out, MEMBER_KEY_SIZE);
}

/* Returns the position of member `id` in the sorted array sm->members, or where to insert it. */
static uint32_t member_index(const struct statemachine *sm, raft_id id)
{
    uint32_t i = 0;
    while (i < sm->n_members && sm->members[i].id < id)
        i++;
    return i;
}

const struct member_info *statemachine_member(const struct statemachine *sm, raft_id id)
{
    uint32_t i = member_index(sm, id);
    return i < sm->n_members && sm->members[i].id == id ? &sm->members[i].info : NULL;
}

/* Stores `command`, in which member `id` announces its name and addresses, in sm->members.  It
 * replaces any earlier announcement of that member.  Returns false if the member is new and
 * sm->members is full. */
static bool remember(struct statemachine *sm, raft_id id, struct slice command)
{
    uint32_t i = member_index(sm, id);
    if (i == sm->n_members || sm->members[i].id != id) {
        if (sm->n_members == MEMBERS_MAX)
            return false;
        memmove(&sm->members[i + 1], &sm->members[i], (sm->n_members - i) * sizeof sm->members[0]);
        sm->members[i] = (struct member){ .id = id };
        sm->n_members++;
    }
    struct member *member = &sm->members[i];
    blob_unref(member->announcement);
    member->announcement = blob_copy(command);

    struct command decoded;
    enum err err = command_decode(blob_slice(member->announcement), sm->ops, &decoded);
    ASSERT(err == OK); /* The caller has already decoded the same bytes successfully. */
    member->info = decoded.member;
    return true;
}

enum err members_announce(struct statemachine *sm, const struct member_info *member,
                          struct slice command)
{
    unsigned char key[MEMBER_KEY_SIZE];
    uint32_t i = member_index(sm, member->id);
    bool known = i < sm->n_members && sm->members[i].id == member->id;
    struct slice old = known ? blob_slice(sm->members[i].announcement) : NO_ROW;
    if (!known && sm->n_members == MEMBERS_MAX)
        return ERR_TOO_LARGE;
    if (slice_equal(old, command))
        return OK;
    tables_replace(&sm->mvcc.tables, TABLE_MEMBERS, member_key(member->id, key), old, command);
    remember(sm, member->id, command);
    return OK;
}

void members_forget(struct statemachine *sm, raft_id id)
{
    uint32_t i = member_index(sm, id);
    if (i == sm->n_members || sm->members[i].id != id)
        return;
    unsigned char key[MEMBER_KEY_SIZE];
    tables_replace(&sm->mvcc.tables, TABLE_MEMBERS, member_key(id, key),
                   blob_slice(sm->members[i].announcement), NO_ROW);
    blob_unref(sm->members[i].announcement);
    sm->n_members--;
    memmove(&sm->members[i], &sm->members[i + 1], (sm->n_members - i) * sizeof sm->members[0]);
}

static enum err load_one(void *arg, struct slice key, struct slice value)
{
    struct statemachine *sm = arg;
    struct command command;
    unsigned char wanted[MEMBER_KEY_SIZE];
    if (command_decode(value, sm->ops, &command) != OK || command.type != COMMAND_ANNOUNCE ||
        !slice_equal(key, member_key(command.member.id, wanted)))
        return ERR_CORRUPT;
    return remember(sm, command.member.id, value) ? OK : ERR_CORRUPT;
}

enum err members_load(struct statemachine *sm)
{
    return tables_for_each(&sm->mvcc.tables, TABLE_MEMBERS, load_one, sm);
}

void members_fini(struct statemachine *sm)
{
    for (uint32_t i = 0; i < sm->n_members; i++)
        blob_unref(sm->members[i].announcement);
    sm->n_members = 0;
}

uint32_t statemachine_members(const struct statemachine *sm, struct member_info *out)
{
    for (uint32_t i = 0; i < sm->n_members; i++)
        out[i] = sm->members[i].info;
    return sm->n_members;
}
