/* fuzz_apply.c - commands of all kinds, applied to a state machine that flushes, sweeps, dies and
 * comes back as the input says, to one that does not, and to the model
 * (tests/statemachine/model/kv_model.h): all results, reads and digests must be the same. */
#include "tests/fuzz/fuzz.h"
#include "tests/statemachine/model/kv_check.h"
#include "tests/statemachine/statemachine_fixture.h"
#include "tests/storage/memory_faults.h"

#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>

enum { ENTRIES_MAX = 400, RAW_MAX = 32 };

/* The assertions of the support code end here: there is no runner. */
void _ck_assert_failed(const char *file, int line, const char *expr, const char *msg, ...)
{
    fprintf(stderr, "%s:%d: broken promise: %s %s\n", file, line, expr, msg != NULL ? msg : "");
    abort();
}

void _mark_point(const char *file, int line)
{
    (void)file;
    (void)line;
}

static struct machine busy, calm;
static struct model model;
static struct kv_random choices; /* decides by the input, while generate runs */

/* ---- commands */

static struct blob *generate(struct fuzz_input *in,
                             struct blob *(*generator)(struct kv_random *, const struct model *))
{
    struct slice bytes = fuzz_bytes(in, fuzz_u8(in));
    choices.choices = &bytes;
    struct blob *command = generator(&choices, &model);
    choices.choices = NULL;
    return command;
}

static struct blob *take_announce(struct fuzz_input *in)
{
    char name[8], address[16];
    uint64_t id = 1 + fuzz_below(in, 20);
    snprintf(name, sizeof name, "n%u", (unsigned)fuzz_u8(in));
    snprintf(address, sizeof address, "h:%u", (unsigned)fuzz_u8(in));
    struct member_info member = { id, slice_text(name), slice_text(address), slice_text(address) };
    return command_encode_announce(&member);
}

/* ---- the three */

static const struct command_result *apply_to_both(struct blob *payload /* takes */)
{
    struct blob *one = result_encode(machine_apply(&busy, blob_ref(payload)));
    struct blob *other = result_encode(machine_apply(&calm, payload));
    FUZZ_MUST(slice_equal(blob_slice(one), blob_slice(other)));
    FUZZ_MUST(statemachine_digest(busy.sm) == statemachine_digest(calm.sm));
    blob_unref(one);
    blob_unref(other);
    return &calm.result;
}

/* The model knows neither identities nor windows, so it gets the last command without header. */
static void apply_to_model(void)
{
    struct slice body = command_body(blob_slice(calm.log[calm.last - 1]));
    struct record entry = { calm.result.index, calm.result.term, RAFT_DATA, 0, .payload = body };
    struct blob *wanted = model_apply(&model, &entry);
    check_result(&model, body, blob_slice(wanted), &calm.result);
    blob_unref(wanted);
}

/* Whatever a leader would propose for a peer must not stop a node.  The model knows only some
 * commands, so these come last. */
static void apply_bytes(struct slice bytes)
{
    if (record_unknown_part(&(struct record){ .kind = RAFT_DATA, .payload = bytes }) == NULL)
        apply_to_both(blob_copy(bytes));
}

/* ---- roles and tokens */

static struct blob *take_role(struct fuzz_input *in, struct slice name)
{
    static struct auth_role role;
    role = (struct auth_role){ .name = name, .n = fuzz_below(in, 3) };
    for (uint32_t i = 0; i < role.n; i++) {
        uint8_t how = fuzz_u8(in);
        struct auth_permission *permission = &role.permissions[i];
        *permission = (struct auth_permission){ .scope = how & 1 ? GRANT_KEY : GRANT_PREFIX,
                                                .access = how & 2 ? ACCESS_READ : ACCESS_WRITE };
        permission->key = how & 1 ? random_key(&choices) : random_bound(&choices);
    }
    return command_encode_role(&role);
}

static struct blob *take_token(struct fuzz_input *in, uint64_t id, struct slice name,
                               struct slice role)
{
    uint8_t lives = fuzz_u8(in);
    struct auth_token token = { .id = id,
                                .name = name,
                                .digest = { 1 },
                                .n_roles = 1,
                                .roles = { role },
                                .expires_ms = lives % 2 ? busy.last + lives / 8 : 0 };
    return command_encode_token(&token);
}

/* What an identity may do, the model does too; what it may not, changes nothing. */
static void apply_as(struct fuzz_input *in, uint64_t token)
{
    struct blob *program = generate(in, random_program);
    enum err err = apply_to_both(command_encode_as_user(token, 0, blob_slice(program)))->err;
    if (err != ERR_FORBIDDEN && err != ERR_UNAUTHENTICATED)
        apply_to_model();
    blob_unref(program);
}

static void apply_auth(struct fuzz_input *in, uint8_t how)
{
    char role[] = { 'r', (char)('0' + how % 3), '\0' },
         token[] = { 't', (char)('0' + how % 4), '\0' };
    uint64_t id = 1 + how % 4;
    switch (how / 4 % 8) {
    case 0:
        apply_to_both(take_role(in, slice_text(role)));
        break;
    case 1:
        apply_to_both(take_token(in, id, slice_text(token), slice_text(role)));
        break;
    case 2:
        apply_to_both(command_encode_delete_role(slice_text(role)));
        break;
    case 3:
        apply_to_both(command_encode_delete_token(slice_text(token)));
        break;
    default:
        apply_as(in, id);
    }
}

/* ---- idempotency keys: few of them, with short windows.  A repetition changes nothing. */

static void apply_idempotent(struct fuzz_input *in, uint8_t how)
{
    char key = (char)('a' + how % 4), done = (char)('a' + how / 4 % 8);
    uint8_t window_ms = fuzz_u8(in);
    struct idempotency idempotency = { slice_of(&key, 1), slice_of(&done, 1), window_ms % 2,
                                       window_ms };
    struct blob *command = generate(in, random_command);
    const struct command_result *result =
        apply_to_both(command_encode_idempotent(&idempotency, blob_slice(command)));
    FUZZ_MUST(result->replayed == (result->index < busy.last));
    if (!result->replayed && result->err != ERR_KEY_REUSED)
        apply_to_model();
    blob_unref(command);
}

/* ---- local events: flushes, sweeps and restarts */

static void sweep(uint64_t work)
{
    if (statemachine_is_sweeping(busy.sm))
        FUZZ_MUST(statemachine_sweep(busy.sm, &work) == OK);
    else if (statemachine_horizon(busy.sm) < statemachine_compacted(busy.sm))
        statemachine_begin_sweep(busy.sm, statemachine_compacted(busy.sm));
}

static void flush_or_restart(struct fuzz_input *in)
{
    uint8_t what = fuzz_u8(in);
    switch (what % 4) {
    case 0:
        if (!statemachine_is_flushing(busy.sm))
            machine_submit(&busy);
        break;
    case 1:
        memory_disk_write(busy.disk, what & 4);
        break;
    case 2:
        machine_drain(&busy);
        break;
    case 3:
        machine_crash(&busy, what >> 2 & 1);
        machine_replay(&busy);
        break;
    }
}

/* ---- reads */

static void read_something(struct fuzz_input *in)
{
    struct slice bytes = fuzz_bytes(in, fuzz_u8(in));
    choices.choices = &bytes;
    struct checked_read read = read_random(&choices, &model, busy.sm, model.revision);
    choices.choices = NULL;
    for (uint64_t work = 1u + fuzz_u8(in); read_step(&read, &model, busy.sm, work);)
        sweep(work);
    read_clear(&read);
}

/* Part of an entry reaches the store, too. */
static void flush_in_entry(struct machine *m)
{
    memory_disk_write(m->disk, true);
    machine_drain(m);
    machine_submit(m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct fuzz_input in = { data, size };
    struct slice raw[RAW_MAX];
    size_t n_raw = 0;
    uint8_t seed = fuzz_u8(&in);
    kv_random_init(&choices, seed);
    choices.reverts = choices.undos = seed % 4 == 1;
    choices.queues = seed % 4 == 3;
    model_init(&model);
    machine_init(&busy);
    machine_init(&calm);
    memory_disk_hold(busy.disk, true);
    busy.part = 4u * fuzz_u8(&in);
    busy.between = flush_in_entry;
    while (in.left > 0 && busy.last < ENTRIES_MAX) {
        uint8_t what = fuzz_u8(&in) % 16;
        if (what < 7) {
            apply_to_both(generate(&in, random_command));
            apply_to_model();
        } else if (what < 8)
            sweep(1u + fuzz_u8(&in));
        else if (what < 12)
            flush_or_restart(&in);
        else if (what < 14)
            read_something(&in);
        else if (what == 14)
            apply_to_both(take_announce(&in));
        else if ((what = fuzz_u8(&in)) < 64)
            raw[n_raw++ % RAW_MAX] = fuzz_bytes(&in, fuzz_u8(&in));
        else if (what >= 192)
            apply_idempotent(&in, what);
        else
            apply_auth(&in, what);
        FUZZ_MUST(statemachine_revision(busy.sm) == model.revision);
        FUZZ_MUST(statemachine_keys(busy.sm) == model_count(&model, model.revision));
    }
    check_everything(&model, busy.sm);
    check_everything(&model, calm.sm);
    for (size_t i = 0; i < n_raw && i < RAW_MAX; i++)
        apply_bytes(raw[i]);
    FUZZ_MUST(statemachine_verify(busy.sm) == OK);
    memory_disk_hold(busy.disk, false);
    while (memory_disk_write(busy.disk, true))
        ;
    machine_drain(&busy);
    machine_fini(&busy);
    machine_fini(&calm);
    model_fini(&model);
    kv_random_fini(&choices);
    return 0;
}
