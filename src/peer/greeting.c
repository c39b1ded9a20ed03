/* greeting.c - formats and parses the headers of a greeting and of its response. */
#include <peer/greeting.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/slice.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <wire/frame/envelope.h>

#include <stdio.h>
#include <string.h>

void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            char out[GREETING_HEADERS_MAX])
{
    snprintf(out, GREETING_HEADERS_MAX,
             "Content-Type: application/octet-stream\r\n%s" RAFT_ADDR_HEADER
             ": %s\r\n" PROCESS_HEADER ": %s\r\n",
             extra, endpoint->raft_addr, endpoint->process);
}

/* A node that accepts the greeting sends its envelope, and otherwise an error. */
bool greeting_is_answered_by_node(const struct http_client_response *response)
{
    struct refusal refusal;
    struct slice body = blob_slice(response->body);
    return response->status <= 200 ? envelope_has_magic(body) : refusal_decode(body, &refusal);
}

/* Returns the value of the response header `name`, or an empty slice if there is no such header. */
static struct slice header_of(const struct http_client_response *response, const char *name)
{
    char start[64];
    snprintf(start, sizeof start, "\r\n%s:", name);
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
    return is_member && text_read_id(header_of(response, PROCESS_HEADER), &process) ? process : 0;
}
