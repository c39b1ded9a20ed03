/* command_import.c - encodes and validates the steps of an import from etcd.  Also computes the
 * hash by which the importer compares the imported keys with etcd's. */
#include <wire/command/command_import.h>

#include <base/limits.h>
#include <wire/checksum.h>
#include <wire/command/command.h>
#include <wire/command/command_private.h>
#include <wire/cursor.h>

enum { HEADER_SIZE = 32, LEASE_SIZE = 16 };

/* ---- The items of IMPORT_SET_LEASES */

void import_add_lease(struct encoded_items *leases, const struct lease_info *lease)
{
    unsigned char bytes[LEASE_SIZE];
    little_endian_put(bytes, lease->id, 8);
    little_endian_put(bytes + 8, lease->ttl_ms, 8);
    encoded_items_append(leases, slice_of(bytes, sizeof bytes));
}

bool import_next_lease(struct slice *leases, struct lease_info *out)
{
    struct reader reader = reader_of(*leases);
    *out = (struct lease_info){ .id = read_u64(&reader) };
    out->ttl_ms = read_u64(&reader);
    if (reader.bad || out->id == 0 || !lease_ttl_valid(out->ttl_ms))
        return false;
    *leases = slice_of(reader.at, reader.left);
    return true;
}

static bool leases_valid(struct slice leases)
{
    struct lease_info lease;
    for (int n = 0; n < IMPORT_ITEMS_MAX && import_next_lease(&leases, &lease); n++)
        ;
    return leases.size == 0;
}

/* ---- The items of IMPORT_LOAD and IMPORT_APPEND */

static bool change_valid(const struct kv_item *change)
{
    if (change->value.size != change->value_size || change->revision > IMPORT_REVISION_MAX)
        return false;
    /* Version 0 marks a delete, which has only a key and a revision. */
    if (change->version == 0)
        return change->create_revision == 0 && change->lease == 0 && change->value.size == 0;
    return change->version <= IMPORT_REVISION_MAX && change->create_revision > 0 &&
           change->create_revision <= change->revision;
}

static bool changes_valid(const struct import_step *step)
{
    struct slice changes = step->items;
    struct kv_item change;
    uint64_t last = step->revision;
    for (int n = 0; n < IMPORT_ITEMS_MAX && kv_items_next(&changes, &change); n++) {
        /* IMPORT_APPEND must continue the history without a gap.  Each change starts the next
         * revision, or belongs to the same revision as the previous change. */
        bool is_in_order = change.revision == last + 1 || (n > 0 && change.revision == last);
        bool revision_valid =
            step->action == IMPORT_LOAD ? change.revision <= step->revision : is_in_order;
        if (!change_valid(&change) || !revision_valid)
            return false;
        last = change.revision;
    }
    return changes.size == 0;
}

uint64_t import_digest(const struct kv_item *item, uint64_t value_checksum)
{
    unsigned char bytes[32];
    struct writer writer = writer_of(bytes, sizeof bytes);
    write_u64(&writer, item->revision);
    write_u64(&writer, item->create_revision);
    write_u64(&writer, item->version);
    write_u64(&writer, item->lease);
    return checksum(checksum(value_checksum, item->key), slice_of(bytes, sizeof bytes));
}

/* ---- Encoding and decoding a whole step */

static bool step_valid(const struct import_step *step)
{
    if (step->session == 0 || step->revision > IMPORT_REVISION_MAX)
        return false;
    switch (step->action) {
    case IMPORT_LOAD:
    case IMPORT_APPEND:
        return changes_valid(step);
    case IMPORT_SET_LEASES:
        return leases_valid(step->items);
    case IMPORT_BEGIN:
    case IMPORT_CLEAR:
    case IMPORT_RESET_LEASES:
    case IMPORT_FINISH:
        return step->items.size == 0;
    default:
        return false;
    }
}

struct blob *command_encode_import(const struct import_step *step)
{
    if (!step_valid(step))
        return NULL;
    struct blob *blob = blob_new(HEADER_SIZE + step->items.size);
    struct writer writer = writer_of(blob->data, blob->size);
    write_u8(&writer, COMMAND_IMPORT);
    write_u8(&writer, (uint8_t)step->action);
    write_zeros(&writer, 6);
    write_u64(&writer, step->session);
    write_u64(&writer, step->source);
    write_u64(&writer, step->revision);
    write_slice(&writer, step->items);
    return blob;
}

bool import_step_decode(struct slice bytes, struct import_step *out)
{
    struct reader reader = reader_of(bytes);
    bool is_import = read_u8(&reader) == COMMAND_IMPORT;
    out->action = (enum import_action)read_u8(&reader);
    read_zeros(&reader, 6);
    out->session = read_u64(&reader);
    out->source = read_u64(&reader);
    out->revision = read_u64(&reader);
    out->items = read_slice(&reader, reader.left);
    return is_import && !reader.bad && step_valid(out);
}
