/* configuration.c - encodes and decodes the cluster's membership, which is the payload of a
 * RAFT_MEMBERS entry.
 *
 * The Raft core uses a decoded configuration without further checks.  So this file must reject
 * everything that would break the core's assumptions. */
#include <wire/configuration.h>

#include <base/panic.h>
#include <wire/cluster_version.h>
#include <wire/cursor.h>
#include <wire/node_identity.h>

#include <string.h>

enum {
    HEADER_SIZE = 8,
    MEMBER_SIZE = 32, /* An encoded member takes this many bytes, plus its address. */
    FLAG_JOINT = 1 << 0,
    FLAG_VOTER = 1 << 0,
    FLAG_OLD_VOTER = 1 << 1,
    FLAG_LEAVING = 1 << 2,
    FLAG_STAYS = 1 << 3,
    FLAG_WITNESS = 1 << 4,
    FLAGS = FLAG_VOTER | FLAG_OLD_VOTER | FLAG_LEAVING | FLAG_STAYS | FLAG_WITNESS,
};

static const char *const causes[REMOVAL_CAUSES] = {
    [REMOVAL_REQUESTED] = "requested",
    [REMOVAL_REPLACED] = "replaced",
    [REMOVAL_UNTIL_RESTART] = "until-restart",
    [REMOVAL_DEAD] = "dead",
    [REMOVAL_UNKNOWN] = "unknown",
    [REMOVAL_FORGOTTEN] = "forgotten",
};

const char *removal_name(enum removal cause)
{
    return causes[cause];
}

enum removal removal_parse(const char *text)
{
    for (enum removal cause = 0; cause < REMOVAL_CAUSES; cause++)
        if (strncmp(text, causes[cause], strlen(causes[cause])) == 0)
            return cause;
    return REMOVAL_REQUESTED;
}

static bool member_valid(const struct configuration *configuration, uint32_t i)
{
    const struct raft_member *member = &configuration->members.at[i];
    bool learner = !member->voter && !member->leaving;
    if (member->id == 0 || !address_valid(slice_text(configuration->raft_addr[i])))
        return false;
    if (!configuration->members.joint && (member->old_voter || member->leaving))
        return false;
    if (member->leaving && member->voter)
        return false;
    if (!learner && (configuration->stays[i] || configuration->replaces[i] != 0))
        return false;
    if (configuration->replaces[i] == member->id)
        return false;
    for (uint32_t j = 0; j < i; j++)
        if (configuration->members.at[j].id == member->id)
            return false;
    return true;
}

bool configuration_valid(const struct configuration *configuration)
{
    const struct raft_members *members = &configuration->members;
    uint32_t voters = 0, old_voters = 0;
    if (members->n == 0 || members->n > MEMBERS_MAX || members->version < CLUSTER_VERSION_FIRST)
        return false;
    for (uint32_t i = 0; i < members->n; i++) {
        if (!member_valid(configuration, i))
            return false;
        if (members->at[i].voter)
            voters++;
        if (members->at[i].old_voter)
            old_voters++;
    }
    if (configuration->removal > REMOVAL_DEAD)
        return false;
    if (voters == 0 || voters > VOTERS_MAX || old_voters > VOTERS_MAX)
        return false;
    return members->joint == (old_voters > 0) && raft_witnesses_are_valid(members);
}

static uint8_t member_flags(const struct configuration *configuration, uint32_t i)
{
    const struct raft_member *member = &configuration->members.at[i];
    return (
        uint8_t)(flag_if(member->voter, FLAG_VOTER) | flag_if(member->old_voter, FLAG_OLD_VOTER) |
                 flag_if(member->leaving, FLAG_LEAVING) | flag_if(member->witness, FLAG_WITNESS) |
                 flag_if(configuration->stays[i], FLAG_STAYS));
}

struct blob *configuration_encode(const struct configuration *configuration)
{
    const struct raft_members *members = &configuration->members;
    ASSERT(configuration_valid(configuration) && !members->bootstrapping);
    size_t size = HEADER_SIZE;
    for (uint32_t i = 0; i < members->n; i++)
        size += MEMBER_SIZE + strlen(configuration->raft_addr[i]);

    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u8(&writer, members->joint ? FLAG_JOINT : 0);
    write_u8(&writer, (uint8_t)configuration->removal);
    write_u16(&writer, members->version);
    write_u32(&writer, members->n);
    for (uint32_t i = 0; i < members->n; i++) {
        const struct raft_member *member = &members->at[i];
        struct slice address = slice_text(configuration->raft_addr[i]);
        write_u64(&writer, member->id);
        write_u64(&writer, configuration->replaces[i]);
        write_u8(&writer, member_flags(configuration, i));
        write_zeros(&writer, 5);
        write_u16(&writer, (uint16_t)address.size);
        write_slice(&writer, address);
        write_u64(&writer, member->incarnation);
    }
    ASSERT(writer.left == 0);
    return blob;
}

static bool read_member(struct reader *reader, struct configuration *out, uint32_t i)
{
    struct raft_member *member = &out->members.at[i];
    member->id = read_u64(reader);
    out->replaces[i] = read_u64(reader);
    uint8_t flags = read_u8(reader);
    read_zeros(reader, 5);
    size_t size = read_u16(reader);
    if (reader->bad || size == 0 || size > ADDRESS_MAX || (flags & ~FLAGS) != 0)
        return false;
    struct slice address = read_slice(reader, size);
    if (reader->bad || memchr(address.data, '\0', size) != NULL)
        return false;
    memcpy(out->raft_addr[i], address.data, size);
    member->incarnation = read_u64(reader);
    member->voter = flags & FLAG_VOTER;
    member->old_voter = flags & FLAG_OLD_VOTER;
    member->leaving = flags & FLAG_LEAVING;
    member->witness = flags & FLAG_WITNESS;
    out->stays[i] = flags & FLAG_STAYS;
    bool needs_incarnation = member->voter || member->old_voter;
    return member->incarnation != 0 || !needs_incarnation;
}

enum err configuration_decode(struct slice bytes, struct configuration *out)
{
    struct reader reader = reader_of(bytes);
    memset(out, 0, sizeof *out);
    uint8_t flags = read_u8(&reader);
    out->removal = (enum removal)read_u8(&reader);
    out->members.version = read_u16(&reader);
    uint32_t n = read_u32(&reader);
    if (out->members.version > cluster_version_supported())
        return ERR_FOREIGN;
    if (reader.bad || (flags & ~FLAG_JOINT) != 0 || n > MEMBERS_MAX)
        return ERR_CORRUPT;
    out->members.n = n;
    out->members.joint = flags & FLAG_JOINT;
    for (uint32_t i = 0; i < n; i++)
        if (!read_member(&reader, out, i))
            return ERR_CORRUPT;
    return reader_ended(&reader) && configuration_valid(out) ? OK : ERR_CORRUPT;
}

int configuration_slot(const struct configuration *configuration, raft_id id)
{
    for (uint32_t i = 0; i < configuration->members.n; i++)
        if (configuration->members.at[i].id == id)
            return (int)i;
    return -1;
}

/* ---- The roster
 *
 * The encoding is a log index, the configuration, and each member's announcement of its name and
 * addresses.  The configuration and each announcement are preceded by a 4-byte length. */

enum { PART_LENGTH_SIZE = 4 };

static void write_part(struct writer *writer, struct slice part)
{
    write_u32(writer, (uint32_t)part.size);
    write_slice(writer, part);
}

struct blob *roster_encode(const struct roster *roster)
{
    size_t size = sizeof(raft_index) + PART_LENGTH_SIZE + roster->configuration.size;
    for (uint32_t i = 0; i < roster->n; i++)
        size += PART_LENGTH_SIZE + roster->announcements[i].size;
    struct blob *blob = blob_new(size);
    struct writer writer = writer_of(blob->data, size);
    write_u64(&writer, roster->index);
    write_part(&writer, roster->configuration);
    for (uint32_t i = 0; i < roster->n; i++)
        write_part(&writer, roster->announcements[i]);
    return blob;
}

bool roster_decode(struct slice bytes, struct roster *out)
{
    struct reader reader = reader_of(bytes);
    out->index = read_u64(&reader);
    out->configuration = read_slice(&reader, read_u32(&reader));
    for (out->n = 0; out->n < MEMBERS_MAX && reader.left > 0; out->n++)
        out->announcements[out->n] = read_slice(&reader, read_u32(&reader));
    return reader_ended(&reader);
}
