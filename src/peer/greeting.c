/* greeting.c - recognizes a greeting, and parses the response to one. */
#include <peer/greeting.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <peer/refusal.h>
#include <wire/frame/envelope.h>

#include <string.h>

/* Nodes of every release offer only the cipher suites of TLS 1.3.  Probes, scanners and browsers
 * offer older ones too.  RFC 8446, section 4.1.2, has the layout. */
static bool is_hello_of_node(const unsigned char *bytes, size_t size)
{
    enum { HANDSHAKE = 22, SESSION_ID_AT = 43, TLS_1_3_SUITE = 0x13, RENEGOTIATION_SIGNAL = 0xff };
    if (size <= SESSION_ID_AT || bytes[0] != HANDSHAKE)
        return false;
    size_t at = SESSION_ID_AT + 1 + (size_t)bytes[SESSION_ID_AT] + 2;
    if (at >= size)
        return false;
    size_t end = at + ((size_t)bytes[at - 2] << 8 | bytes[at - 1]);
    if (end > size || bytes[at] != TLS_1_3_SUITE)
        return false;
    for (; at + 2 <= end; at += 2)
        if (bytes[at] != TLS_1_3_SUITE && (bytes[at] != 0 || bytes[at + 1] != RENEGOTIATION_SIGNAL))
            return false;
    return at == end;
}

bool greeting_may_begin_with(struct slice bytes)
{
    return slice_has_prefix(bytes, slice_text("POST /raft/control ")) ||
           slice_has_prefix(bytes, slice_text("POST /raft/bulk ")) ||
           is_hello_of_node(bytes.data, bytes.size);
}

/* A node that accepts the greeting sends its envelope, and otherwise an error. */
bool greeting_is_answered_by_node(const struct http_client_response *response)
{
    struct refusal refusal;
    struct slice body = blob_slice(response->body);
    return response->status <= 200 ? envelope_has_magic(body) : refusal_decode(body, &refusal);
}

/* Returns an empty slice if the response lacks the header. */
static struct slice process_header(const struct http_client_response *response)
{
    static const char start[] = "\r\n" PROCESS_HEADER ":";
    const char *value = strcasestr(response->head, start);
    if (value == NULL)
        return slice_text("");
    value += strlen(start);
    value += strspn(value, " ");
    return slice_of(value, strcspn(value, "\r"));
}

uint64_t greeting_process(const struct endpoint *endpoint, raft_id id,
                          const struct http_client_response *response)
{
    struct envelope envelope;
    const char *error;
    uint64_t process;
    bool is_member = envelope_decode(blob_slice(response->body), &envelope, &error) == OK &&
                     envelope.from == id && envelope.cluster == endpoint->config.cluster;
    return is_member && text_read_id(process_header(response), &process) ? process : 0;
}
