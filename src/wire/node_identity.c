/* node_identity.c - derives the ids of members and clusters, and validates node names and
 * addresses.  It also decides whether one cluster supersedes another, after a restore or recovery
 * has created a new cluster from the same data.
 *
 * All nodes must agree on which names and addresses are valid, because a node cannot decode a
 * replicated command that contains an invalid one.  So the validation uses no Unicode tables, which
 * differ between library versions. */
#include <wire/node_identity.h>

#include <base/limits.h>
#include <base/panic.h>
#include <wire/checksum.h>
#include <wire/cursor.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistr.h>

enum { PORT_DIGITS_MAX = 5 };

raft_id id_of_address(const char *raft_addr)
{
    raft_id id = checksum(0, slice_text(raft_addr));
    return id != 0 ? id : 1;
}

raft_incarnation raft_incarnation_of(const unsigned char incarnation[INCARNATION_SIZE])
{
    /* All 16 bytes are random, so the first 8 are unique enough. */
    raft_incarnation id = little_endian_get(incarnation, 8);
    return id != 0 ? id : 1;
}

uint64_t cluster_id_of(const raft_id *ids, uint32_t n)
{
    ASSERT(n > 0 && n <= MEMBERS_MAX);
    raft_id sorted[MEMBERS_MAX];
    /* There are few ids, so insertion sort is enough. */
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = i;
        for (; at > 0 && sorted[at - 1] > ids[i]; at--)
            sorted[at] = sorted[at - 1];
        sorted[at] = ids[i];
    }

    unsigned char bytes[MEMBERS_MAX * sizeof(raft_id)];
    struct writer writer = writer_of(bytes, sizeof bytes);
    for (uint32_t i = 0; i < n; i++)
        write_u64(&writer, sorted[i]);
    uint64_t cluster = checksum(0, slice_of(bytes, n * sizeof(raft_id)));
    return cluster != 0 ? cluster : 1;
}

static const char *const PURPOSE_NAMES[] = { [PURPOSE_UNSTATED] = "",
                                             [PURPOSE_TAKE_OVER] = "take-over",
                                             [PURPOSE_COPY] = "copy" };

const char *recovery_purpose_name(enum recovery_purpose purpose)
{
    return PURPOSE_NAMES[purpose];
}

enum recovery_purpose recovery_purpose_of(const char *name)
{
    for (enum recovery_purpose purpose = PURPOSE_TAKE_OVER; purpose <= PURPOSE_COPY; purpose++)
        if (strcmp(name, PURPOSE_NAMES[purpose]) == 0)
            return purpose;
    return PURPOSE_UNSTATED;
}

struct lineage lineage_next(struct lineage old, uint64_t written_ms, uint64_t now_ms)
{
    uint64_t latest_ms = written_ms > old.founded_ms ? written_ms : old.founded_ms;
    return (struct lineage){ .origin = old.origin,
                             .founded_ms = now_ms > latest_ms ? now_ms : latest_ms + 1 };
}

bool lineage_supersedes(struct lineage newer, struct lineage older)
{
    return newer.origin == older.origin && newer.founded_ms > older.founded_ms;
}

void lineage_text(struct lineage lineage, char out[LINEAGE_TEXT_MAX])
{
    snprintf(out, LINEAGE_TEXT_MAX, "%016" PRIx64 "/%" PRIu64, lineage.origin, lineage.founded_ms);
}

bool lineage_parse(const char *text, struct lineage *out)
{
    char canonical[LINEAGE_TEXT_MAX];
    if (sscanf(text, "%16" SCNx64 "/%19" SCNu64, &out->origin, &out->founded_ms) != 2)
        return false;
    lineage_text(*out, canonical);
    return strcmp(text, canonical) == 0;
}

bool node_name_valid(struct slice name)
{
    const unsigned char *bytes = name.data;
    if (name.size == 0 || name.size > NODE_NAME_MAX || u8_check(bytes, name.size) != NULL)
        return false;
    for (size_t i = 0; i < name.size; i++) {
        if (bytes[i] < ' ' || bytes[i] == 0x7f)
            return false;
        /* The control characters U+0080 to U+009F are encoded as 0xc2 0x80 to 0xc2 0x9f.  Reading
         * bytes[i + 1] is safe, because in valid UTF-8 a byte always follows 0xc2. */
        if (bytes[i] == 0xc2 && bytes[i + 1] < 0xa0)
            return false;
    }
    return true;
}

static bool is_host_char(unsigned char c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '.' ||
           c == '-' || c == '_';
}

/* Checks the characters of a host name or IP address.  ':' and '%' (which introduces a zone id) are
 * allowed only in an IPv6 address in brackets. */
static bool host_valid(const unsigned char *host, size_t size)
{
    bool bracketed = size > 2 && host[0] == '[' && host[size - 1] == ']';
    if (bracketed) {
        host++;
        size -= 2;
    }
    for (size_t i = 0; i < size; i++)
        if (!is_host_char(host[i]) && !(bracketed && (host[i] == ':' || host[i] == '%')))
            return false;
    return size > 0;
}

bool address_valid(struct slice address)
{
    const unsigned char *bytes = address.data;
    if (address.size > ADDRESS_MAX)
        return false;
    size_t port_start = address.size;
    while (port_start > 0 && bytes[port_start - 1] != ':')
        port_start--;
    if (port_start == 0)
        return false;

    size_t host_size = port_start - 1;
    struct slice digits = slice_of(bytes + port_start, address.size - port_start);
    uint64_t port;
    if (digits.size > PORT_DIGITS_MAX || !slice_number(digits, &port))
        return false;
    return port <= UINT16_MAX && host_valid(bytes, host_size);
}
