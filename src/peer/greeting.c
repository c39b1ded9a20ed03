/* greeting.c - parses the response to a greeting. */
#include <peer/greeting.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/slice.h>
#include <peer/refusal.h>
#include <wire/frame/envelope.h>

#include <string.h>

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
