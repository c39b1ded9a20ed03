/* greeting.c - formats and parses the headers of a greeting and of its response. */
#include <peer/greeting.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/slice.h>
#include <peer/peer.h>
#include <peer/refusal.h>
#include <wire/frame/envelope.h>
#include <wire/node_identity.h>

#include <stdio.h>
#include <string.h>

static void add_header(char headers[GREETING_HEADERS_MAX], const char *name, const char *value)
{
    size_t used = strlen(headers);
    snprintf(headers + used, GREETING_HEADERS_MAX - used, "%s: %s\r\n", name, value);
}

void greeting_write_headers(const struct endpoint *endpoint, const char *extra,
                            const struct attestation *rival, char out[GREETING_HEADERS_MAX])
{
    struct process_headers process;
    snprintf(out, GREETING_HEADERS_MAX, "Content-Type: application/octet-stream\r\n%s", extra);
    add_header(out, RAFT_ADDR_HEADER, endpoint->raft_addr);
    endpoint_describe_process(endpoint, &process);
    for (size_t i = 0; i < process.n; i++)
        add_header(out, process.at[i].name, process.at[i].value);
    if (rival->process != 0) {
        char text[ATTESTATION_TEXT_SIZE];
        attestation_format(rival, text);
        add_header(out, RIVAL_HEADER, text);
    }
}

/* A node that accepts the greeting sends its envelope, and otherwise an error. */
bool greeting_is_answered_by_node(const struct http_client_response *response)
{
    struct refusal refusal;
    struct slice body = blob_slice(response->body);
    return response->status <= 200 ? envelope_has_magic(body) : refusal_decode(body, &refusal);
}

bool greeting_is_contested(const struct http_client_response *response)
{
    struct refusal refusal;
    return refusal_decode(blob_slice(response->body), &refusal) &&
           (refusal.kind == REFUSED_DUPLICATE || refusal.kind == REFUSED_CONTESTED);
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

struct attestation greeting_rival(const struct http_client_response *response)
{
    return attestation_parse(header_of(response, RIVAL_HEADER));
}

uint64_t greeting_process(const struct http_client_response *response)
{
    uint64_t process;
    return text_read_id(header_of(response, PROCESS_HEADER), &process) ? process : 0;
}

struct applicant greeting_applicant(const struct endpoint *endpoint, raft_id id,
                                    const struct http_client_response *response)
{
    struct envelope envelope;
    const char *error;
    if (envelope_decode(blob_slice(response->body), &envelope, &error) != OK ||
        envelope.from != id || envelope.cluster != endpoint->config.cluster)
        return (struct applicant){ 0 };
    return (struct applicant){ .process = greeting_process(response),
                               .incarnation = raft_incarnation_of(envelope.incarnation),
                               .attestation =
                                   attestation_parse(header_of(response, ATTESTATION_HEADER)) };
}
