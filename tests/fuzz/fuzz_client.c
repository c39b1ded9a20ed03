/* fuzz_client.c - a hostile server's responses to the client library, and the addresses in them.
 * The first byte of an input chooses the expected kind of response. */
#include "tests/fuzz/fuzz.h"

#include <client/buffer.h>
#include <client/nodes.h>
#include <client/response_parser.h>
#include <client/result_memory.h>

#include <cjson/cJSON.h>

static uint64_t sum; /* so that no read is optimized away */

/* Every byte that the result promises is there, and every text ends. */
static void touch_bytes(struct holdfast_bytes bytes)
{
    const unsigned char *at = bytes.data;
    FUZZ_MUST(bytes.size == 0 || at != NULL);
    for (size_t i = 0; i < bytes.size; i++)
        sum += at[i];
}

static void touch_text(const char *text)
{
    FUZZ_MUST(text != NULL);
    sum += strlen(text);
}

static void touch_result(const struct holdfast_result *r)
{
    touch_text(r->code);
    touch_text(r->message);
    touch_text(r->hint);
    touch_text(r->node);
    touch_text(r->leader);
    touch_text(r->cursor);
    touch_text(r->oldest_time);
    touch_bytes(r->json);
    FUZZ_MUST(r->outcome <= HOLDFAST_UNKNOWN);
    for (size_t i = 0; i < r->n_kvs; i++) {
        touch_bytes(r->kvs[i].key);
        touch_bytes(r->kvs[i].value);
    }
    for (size_t i = 0; i < r->n_ops; i++) {
        FUZZ_MUST(op_type_names[r->ops[i].type] != NULL || r->error != HOLDFAST_OK);
        touch_bytes(r->ops[i].kv.key);
        touch_bytes(r->ops[i].kv.value);
    }
    for (size_t i = 0; i < r->n_members; i++) {
        touch_text(r->members[i].id);
        touch_text(r->members[i].name);
        touch_text(r->members[i].role);
        touch_text(r->members[i].raft_addr);
        touch_text(r->members[i].http_addr);
    }
    if (r->status != NULL) {
        touch_text(r->status->id);
        touch_text(r->status->name);
        touch_text(r->status->state);
        touch_text(r->status->leader);
        touch_text(r->status->leader_name);
        touch_text(r->status->version);
    }
}

static void fuzz_response(enum response_kind kind, struct slice body)
{
    struct result *result = result_new();
    FUZZ_MUST(result != NULL);
    struct buffer buffer = { 0 };
    buffer_add(&buffer, body.data, body.size);
    response_take_body(result, &buffer, kind == RESPONSE_GET || kind == RESPONSE_LIST);
    result->public.http_status = 200;
    result->public.outcome = HOLDFAST_APPLIED;
    response_fill(result, kind);
    touch_result(&result->public);
    bool is_write = kind == RESPONSE_PUT || kind == RESPONSE_DELETE || kind == RESPONSE_BATCH ||
                    kind == RESPONSE_COMPACT || kind == RESPONSE_REVERT;
    if (result->public.error != HOLDFAST_OK)
        FUZZ_MUST(result->public.outcome == (is_write ? HOLDFAST_UNKNOWN : HOLDFAST_NOT_APPLIED));
    else if (kind == RESPONSE_GET)
        FUZZ_MUST(result->public.n_kvs == 1 && result->public.kvs->value.data != NULL);
    holdfast_result_free(&result->public);
}

static void fuzz_error(struct slice body)
{
    struct result *result = result_new();
    char *text = malloc(body.size + 1);
    bool retryable;
    FUZZ_MUST(result != NULL && text != NULL);
    if (body.size > 0)
        memcpy(text, body.data, body.size);
    text[body.size] = '\0';
    struct buffer buffer = { text, body.size, body.size + 1, false };
    struct cJSON *json = response_parse(&buffer);
    if (json != NULL && response_read_error(result, json, &retryable))
        FUZZ_MUST(result->public.error != HOLDFAST_OK);
    touch_result(&result->public);
    cJSON_Delete(json);
    free(text);
    holdfast_result_free(&result->public);
}

/* What is canonical stays as it is when it is read again. */
static void fuzz_url(struct slice text)
{
    char url[HOLDFAST_URL_MAX], again[HOLDFAST_URL_MAX];
    struct error_text why;
    struct nodes nodes = { 0 };
    if (url_parse(text.data, text.size, "", url, &why)) {
        FUZZ_MUST(strlen(url) < HOLDFAST_URL_MAX);
        FUZZ_MUST(url_parse(url, strlen(url), "", again, &why));
        FUZZ_MUST(strcmp(url, again) == 0);
    }
    char *endpoints = malloc(text.size + 1);
    FUZZ_MUST(endpoints != NULL);
    memcpy(endpoints, text.data, text.size);
    endpoints[text.size] = '\0';
    if (nodes_init(&nodes, endpoints, false, &why)) {
        FUZZ_MUST(nodes.n_endpoints >= 1 && nodes.n_endpoints <= HOLDFAST_ENDPOINTS_MAX);
        FUZZ_MUST(nodes_find_endpoint(&nodes, nodes.slots[0].url, nodes.slots[0].url, url));
        nodes_find_endpoint(&nodes, nodes.slots[0].url, endpoints, url);
    }
    free(endpoints);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    enum { KINDS = RESPONSE_INFO + 1 };
    if (size == 0)
        return 0;
    struct slice body = slice_of(data + 1, size - 1);
    unsigned choice = data[0] % (KINDS + 2);
    if (choice < KINDS)
        fuzz_response((enum response_kind)choice, body);
    else if (choice == KINDS)
        fuzz_error(body);
    else
        fuzz_url(body);
    return 0;
}
