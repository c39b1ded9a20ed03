/* import_target.c - sends the steps of an import (struct import_step) to the cluster's POST
 * /import.  The client library finds the leader, and retries a step with the same idempotency key,
 * so an import survives the failure of a node. */
#include <tools/etcd_import/import_target.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/base64.h>
#include <base/encoding/json_tree.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/os/random.h>
#include <tools/etcd_import/import.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { STEP_TIMEOUT_MIN_MS = 60 * 1000 };

static struct holdfast_result *post(struct target *target, struct slice step, uint32_t timeout_ms)
{
    static const char head[] = "{\"step_b64\":\"", tail[] = "\"}";
    const struct holdfast_call call = { .size = sizeof call, .timeout_ms = timeout_ms };
    char *body = memory_new(sizeof head + BASE64_ENCODED_SIZE(step.size) + sizeof tail);
    char *end = stpcpy(body, head);
    end = stpcpy(end + base64_encode(BASE64_STANDARD, step, end), tail);
    struct holdfast_result *result = holdfast_request(
        target->db, "POST", "/import", holdfast_bytes(body, (size_t)(end - body)), &call);
    free(body);
    return result;
}

static int read_response(struct target *target, struct holdfast_bytes text)
{
    cJSON *response = cJSON_ParseWithLength(text.data, text.size);
    const char *digest = tree_text(response, "digest");
    bool valid = digest != NULL && text_read_id(slice_text(digest), &target->digest);
    target->revision = tree_number(response, "revision", 0);
    target->n_keys_and_leases = tree_number(response, "contents", 0);
    target->is_exact = tree_is_true(response, "exact");
    cJSON_Delete(response);
    valid &=
        target->revision <= IMPORT_REVISION_MAX && target->n_keys_and_leases <= IMPORT_REVISION_MAX;
    return valid ? COMMAND_OK
                 : command_fail(COMMAND_NO_CLUSTER, "the cluster sent an invalid response");
}

static int report(const struct holdfast_result *result)
{
    if (strcmp(result->code, "locked") == 0)
        return IMPORT_TAKEN_OVER;
    fprintf(stderr, "holdfast: %s%s%s\n", result->message, result->hint[0] != '\0' ? "; " : "",
            result->hint);
    bool is_refusal = result->error == HOLDFAST_CONDITION_FAILED ||
                      result->error == HOLDFAST_CONFLICT || result->error == HOLDFAST_TOO_LARGE;
    return is_refusal ? IMPORT_REFUSED : COMMAND_NO_CLUSTER;
}

static int submit(struct target *target, const struct import_step *step, uint32_t timeout_ms)
{
    struct blob *command = command_encode_import(step);
    if (command == NULL)
        return command_fail(COMMAND_NO_CLUSTER, "etcd sent a key with impossible revisions");
    struct holdfast_result *result = post(target, blob_slice(command), timeout_ms);
    int status =
        result->error == HOLDFAST_OK ? read_response(target, result->json) : report(result);
    bool may_be_applied = result->error == HOLDFAST_OK || result->outcome == HOLDFAST_UNKNOWN;
    bool has_finished = step->action == IMPORT_FINISH && status == COMMAND_OK;
    if (may_be_applied)
        target->session = has_finished ? 0 : step->session;
    holdfast_result_free(result);
    blob_unref(command);
    return status;
}

int target_begin(struct target *target, uint64_t source, uint64_t revision)
{
    struct import_step step = { .action = IMPORT_BEGIN, .source = source, .revision = revision };
    while (step.session == 0)
        random_bytes(&step.session, sizeof step.session);
    return submit(target, &step, target->timeout_ms);
}

int target_step(struct target *target, enum import_action action, uint64_t revision,
                struct slice items)
{
    const struct import_step step = { action, target->session, 0, revision, items };
    return submit(target, &step,
                  target->timeout_ms > STEP_TIMEOUT_MIN_MS ? target->timeout_ms
                                                           : STEP_TIMEOUT_MIN_MS);
}

int target_clear(struct target *target)
{
    const struct slice none = { 0 };
    int status = COMMAND_OK;
    if (target->n_keys_and_leases > 0)
        status = target_step(target, IMPORT_RESET_LEASES, 0, none);
    while (status == COMMAND_OK && target->n_keys_and_leases > 0)
        status = target_step(target, IMPORT_CLEAR, 0, none);
    return status;
}
