/* fuzz_auth.c - bytes of a connection, into the whole REST server with --auth.
 *
 * One token exists, and may read and write what begins with app/.  Whatever a client sends, with
 * that token or without: it sees no value of another key, and changes no other key, no role and no
 * token. */
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/rest_server.h"

#include <base/config/values.h>
#include <base/encoding/base64.h>
#include <base/error_text.h>
#include <statemachine/statemachine_auth.h>
#include <wire/command/command_auth.h>

#include <stdio.h>
#include <xxhash.h>

/* Inputs in the corpus use it. */
#define TOKEN "hf_00000000000000a1_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"

static void apply(struct blob *command)
{
    struct op op = { .type = OP_WRITE, .write.command = command };
    rest_server_do(&op);
    FUZZ_MUST(op.err == OK);
    op_clear(&op);
}

static void make_identity(struct admission *admission)
{
    struct auth_role role = { .name = slice_text("app"), .n = 1 };
    struct auth_token token = { .name = slice_text("app"), .n_roles = 1, .roles = { role.name } };
    struct credential credential;
    struct error_text why;
    role.permissions[0] = (struct auth_permission){ .scope = GRANT_PREFIX,
                                                    .access = ACCESS_WRITE,
                                                    .key = slice_text("app/") };
    FUZZ_MUST(admission_identify(admission, "Bearer " TOKEN, NULL, 0, &credential, &why) &&
              credential.kind == CREDENTIAL_TOKEN);
    token.id = credential.id;
    memcpy(token.digest, credential.digest, sizeof token.digest);
    apply(command_encode_role(&role));
    apply(command_encode_token(&token));
}

static void make_key(const char *key, const char *value)
{
    struct kv_op set = { .type = KV_SET, .key = slice_text(key), .value = slice_text(value) };
    apply(command_encode_program(&set, 1));
}

static void check_keys(void)
{
    struct op op = { .type = OP_LIST, .list.query.limit = PAGE_KEYS_MAX };
    struct kv_item item;
    size_t at = 0;
    bool found = false;
    rest_server_do(&op);
    FUZZ_MUST(op.err == OK);
    while (encoded_items_next(&op.list.page.items, &at, &item)) {
        if (slice_has_prefix(item.key, slice_text("app/")))
            continue;
        FUZZ_MUST(!found && slice_equal(item.key, slice_text("hidden")) && item.version == 1);
        found = true;
    }
    FUZZ_MUST(found || op.list.page.more);
    op_clear(&op);
}

static void check_identities(void)
{
    struct op op = { .type = OP_AUTH_LIST };
    rest_server_do(&op);
    FUZZ_MUST(op.err == OK && op.auth.list->n_roles == 1 && op.auth.list->n_tokens == 1);
    op_clear(&op);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct admission *admission;
    char hidden[17], base64[BASE64_ENCODED_SIZE(16) + 1];
    struct error_text why;
    /* The fuzzer would learn a constant from the comparison below, and have it echoed. */
    snprintf(hidden, sizeof hidden, "%016llx", (unsigned long long)XXH3_64bits(data, size));
    FUZZ_MUST(admission_open(&(struct admission_config){ .auth = true }, &admission, &why));
    rest_server_start(admission);
    make_identity(admission);
    make_key("hidden", hidden);
    make_key("app/a", "1");
    rest_server_serve(data, size);
    FUZZ_MUST(memmem(rest_responses, rest_answers_size, hidden, sizeof hidden - 1) == NULL);
    size_t encoded = base64_encode(BASE64_STANDARD, slice_text(hidden), base64);
    FUZZ_MUST(memmem(rest_responses, rest_answers_size, base64, encoded) == NULL);
    check_keys();
    check_identities();
    rest_server_check_responses();
    rest_server_stop();
    admission_close(admission);
    return 0;
}
