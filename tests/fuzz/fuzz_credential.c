/* fuzz_credential.c - an Authorization header, and the bodies that make roles and tokens.
 *
 * The first line of an input is the header, the rest is a body.  What is accepted keeps its meaning
 * when it is encoded for the log and read again; no header is taken for root unless it holds the
 * root token. */
#include "tests/fuzz/fuzz.h"

#include <admission/admission.h>
#include <admission/credential.h>
#include <admission/new_credentials.h>
#include <api/rest/admin/auth_json.h>
#include <api/rest/json_reader.h>
#include <base/config/values.h>
#include <base/error_text.h>
#include <wire/command/command_auth.h>

static void check_header(const char *header)
{
    static struct admission *admission;
    struct credential credential, again;
    struct authorization parsed;
    struct error_text why = { "" };
    if (admission == NULL)
        FUZZ_MUST(admission_open(&(struct admission_config){ .auth = true }, &admission, &why));
    bool good = admission_identify(admission, header, NULL, 1, &credential, &why);
    FUZZ_MUST(good || (why.text[0] != '\0' && credential.kind == CREDENTIAL_NONE));
    if (!good)
        return;
    FUZZ_MUST(credential.kind == CREDENTIAL_TOKEN && credential_read(header, &parsed, &why));
    FUZZ_MUST(parsed.size == (credential.login.key != 0 ? LOGIN_TOKEN_SIZE : TOKEN_TEXT_SIZE));
    FUZZ_MUST(strlen(credential.name) <= IDENTITY_NAME_MAX);
    FUZZ_MUST(
        admission_identify(admission, header, NULL, 1, &again, &why)); /* now it is a recent one */
    FUZZ_MUST(again.kind == credential.kind && again.id == credential.id &&
              strcmp(again.name, credential.name) == 0 &&
              auth_same_digest(again.digest, credential.digest));
}

static void check_role(struct slice body)
{
    struct auth_role role = { .name = slice_text("role") }, back;
    struct problem problem = { .err = OK };
    struct cJSON *tree = NULL, *second = NULL;
    if (role_read(body, &tree, &role, &problem)) {
        struct blob *command = command_encode_role(&role);
        struct json out;
        FUZZ_MUST(role_decode(blob_slice(command), &back) && back.n == role.n);
        json_init(&out);
        json_open(&out, NULL, '{');
        json_open(&out, "permissions", '[');
        role_write_permissions(&out, &back);
        json_close(&out, ']');
        json_close(&out, '}');
        back.name = role.name;
        FUZZ_MUST(role_read(json_slice(&out), &second, &back, &problem));
        struct blob *same = command_encode_role(&back);
        FUZZ_MUST(slice_equal(blob_slice(command), blob_slice(same)));
        blob_unref(command);
        blob_unref(same);
        json_fini(&out);
    } else {
        FUZZ_MUST(problem.err != OK && problem.message[0] != '\0');
    }
    cJSON_Delete(second);
    cJSON_Delete(tree);
}

static void check_token(struct slice body)
{
    struct auth_token token;
    struct problem problem = { .err = OK };
    struct cJSON *tree = NULL;
    uint64_t ttl_ms;
    if (token_read(body, &tree, &token, &ttl_ms, &problem)) {
        token.id = 1;
        token.digest[0] = !token.certificate;
        if (token_check(&token, &problem))
            blob_unref(command_encode_token(&token)); /* which asserts that it is valid */
    } else {
        FUZZ_MUST(problem.err != OK && problem.message[0] != '\0');
    }
    cJSON_Delete(tree);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    size_t first = end != NULL ? (size_t)(end - data) : size;
    char *header = malloc(first + 1);
    FUZZ_MUST(header != NULL);
    if (first > 0)
        memcpy(header, data, first);
    header[first] = '\0';
    check_header(header);
    free(header);
    if (end != NULL) {
        unsigned char *body = fuzz_copy(slice_of(end + 1, size - first - 1));
        check_role(slice_of(body, size - first - 1));
        check_token(slice_of(body, size - first - 1));
        free(body);
    }
    return 0;
}
