/* seeds.c - writes the first inputs of the targets that take binary formats: real encodings.
 * usage: seeds FOLDER.  To be run again when a format has changed. */
#include "tests/fuzz/fuzz.h"
#include "tests/wire/wire_fixture.h"

#include <auth/auth.h>
#include <wire/cluster_version.h>
#include <wire/command/command_auth.h>
#include <wire/command/command_header.h>
#include <wire/frame/envelope.h>

#include <sys/stat.h>

static const char *top;

static void write_seed(const char *target, const char *name, const struct slice *parts, size_t n)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", top, target);
    mkdir(path, 0777);
    snprintf(path, sizeof path, "%s/%s/%s", top, target, name);
    FILE *file = fopen(path, "wb");
    FUZZ_MUST(file != NULL);
    for (size_t i = 0; i < n; i++)
        FUZZ_MUST(fwrite(parts[i].data, 1, parts[i].size, file) == parts[i].size);
    FUZZ_MUST(fclose(file) == 0);
}

static void write_frames(const struct samples *samples)
{
    struct envelope envelope = {
        .cluster = 1, .from = 1, .to = 2, .n_frames = 1, .cluster_version = CLUSTER_VERSION_FIRST
    };
    unsigned char head[ENVELOPE_SIZE];
    struct slice all[1 + SAMPLE_FRAMES];
    struct blob *blobs[SAMPLE_FRAMES];
    envelope_encode(&envelope, head);
    all[0] = slice_of(head, sizeof head);
    for (int i = 0; i < SAMPLE_FRAMES; i++) {
        char name[32];
        blobs[i] = frame_encode(&samples->frames[i]);
        all[1 + i] = blob_slice(blobs[i]);
        struct slice one[2] = { all[0], all[1 + i] };
        snprintf(name, sizeof name, "seed-%02d", i);
        write_seed("frames", name, one, 2);
    }
    envelope.n_frames = SAMPLE_FRAMES;
    envelope_encode(&envelope, head);
    write_seed("frames", "seed-all", all, 1 + SAMPLE_FRAMES);
    for (int i = 0; i < SAMPLE_FRAMES; i++)
        blob_unref(blobs[i]);
}

static void write_records(const struct samples *samples)
{
    static const char *const names[SAMPLE_RECORDS] = { "seed-data", "seed-noop", "seed-more-data" };
    for (int i = 0; i < SAMPLE_RECORDS; i++) {
        uint8_t index[8];
        fuzz_put_u64(index, 101 + (uint64_t)i);
        struct slice parts[2] = { slice_of(index, 8), samples->record_bytes[i] };
        write_seed("record", names[i], parts, 2);
    }
}

static void write_commands(const struct samples *samples)
{
    struct member_info member = sample_member();
    struct command_result failed = { .err = ERR_CONDITION_FAILED,
                                     .revision = 63,
                                     .index = 1042,
                                     .term = 7,
                                     .failed_op = 2,
                                     .failed_revision = 9 };
    struct blob *announce = command_encode_announce(&member), *bad = result_encode(&failed);
    struct slice command = slice_of("\0", 1), result = slice_of("\1", 1);
    write_seed("command", "seed-batch", (struct slice[]){ command, blob_slice(samples->command) },
               2);
    write_seed("command", "seed-announce", (struct slice[]){ command, blob_slice(announce) }, 2);
    write_seed("command", "seed-result", (struct slice[]){ result, blob_slice(samples->result) },
               2);
    write_seed("command", "seed-failed", (struct slice[]){ result, blob_slice(bad) }, 2);
    struct kv_result of_txn[2];
    struct command_result sample = sample_txn_result(of_txn);
    struct blob *txn = sample_txn_command(), *answer = result_encode(&sample);
    write_seed("command", "seed-txn", (struct slice[]){ command, blob_slice(txn) }, 2);
    write_seed("command", "seed-txn-result", (struct slice[]){ result, blob_slice(answer) }, 2);
    blob_unref(txn);
    blob_unref(answer);
    blob_unref(announce);
    blob_unref(bad);
}

static void write_queue_commands(void)
{
    struct slice jobs = slice_text("jobs/");
    const struct kv_op ops[] = {
        { KV_GUARD, SCOPE_PREFIX, jobs, .aspect = ASPECT_COUNT, .relation = RELATION_LT,
          .number = 3, .skip = 1 },
        { KV_APPEND, SCOPE_PREFIX, jobs, .value = jobs },
        { KV_GUARD, .key = jobs, .aspect = ASPECT_NUMBER, .relation = RELATION_GT,
          .number = UINT64_MAX },
        { KV_ADD, .key = jobs, .has_min = true, .has_max = true, .max = 5, .lease = 1,
          .ttl_ms = 5000 },
        { KV_POP, SCOPE_PREFIX, jobs, .to = slice_text("running/"), .lease = 1 },
    };
    struct blob *command = command_encode_program(ops, sizeof ops / sizeof ops[0]);
    write_seed("command", "seed-queue", (struct slice[]){ slice_of("\0", 1), blob_slice(command) },
               2);
    blob_unref(command);
}

static void write_undo_command(void)
{
    const struct kv_op op = { KV_REVERT, SCOPE_PREFIX, slice_text("a"), .as_of = 1, .undo = true };
    struct blob *command = command_encode_program(&op, 1);
    write_seed("command", "seed-undo", (struct slice[]){ slice_of("\0", 1), blob_slice(command) },
               2);
    blob_unref(command);
}

static void write_auth_commands(void)
{
    struct auth_role role = { .name = slice_text("app"),
                              .n = 3,
                              .permissions = {
                                  { GRANT_PREFIX, ACCESS_READ, .key = slice_text("app/") },
                                  { GRANT_KEY, ACCESS_WRITE, .key = slice_text("a") },
                                  { GRANT_ADMIN, .areas = AREA_MEMBERS | AREA_BACKUP },
                              } };
    struct auth_token token = { .id = 0x0123456789abcdef,
                                .name = slice_text("billing"),
                                .digest = { 1 },
                                .expires_ms = 1800000000000,
                                .n_roles = 2,
                                .roles = { slice_text("app"), slice_text("root") } };
    struct kv_op op = { .type = KV_SET, .key = slice_text("a"), .value = slice_text("1") };
    struct blob *batch = command_encode_program(&op, 1);
    struct lease_info lease = { .id = 3, .ttl_ms = 5000, .granted = 9 };
    struct idempotency idempotency = { slice_text("key"), slice_text("one two"), 7, 1000 };
    struct blob *all[] = { command_encode_role(&role),
                           command_encode_token(&token),
                           command_encode_delete_role(role.name),
                           command_encode_delete_token(token.name),
                           command_encode_time(),
                           command_encode_compact(7),
                           command_encode_limits(1000, 500),
                           command_encode_lease(&lease),
                           command_encode_expiry(&lease),
                           command_encode_keep_lease(lease.id, true),
                           command_encode_expire(),
                           command_encode_expire_keys(
                               (struct slice[]){ slice_text("a"), slice_text("bc") }, 2),
                           command_encode_as_user(token.id, 0, blob_slice(batch)),
                           command_encode_idempotent(&idempotency, blob_slice(batch)) };
    static const char *const names[] = { "seed-role",      "seed-token",      "seed-no-role",
                                         "seed-no-token",  "seed-time",       "seed-compact",
                                         "seed-window",    "seed-lease",      "seed-expiry",
                                         "seed-keepalive", "seed-lease-time", "seed-named-expiry",
                                         "seed-as",        "seed-once" };
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++) {
        write_seed("command", names[i], (struct slice[]){ slice_of("\0", 1), blob_slice(all[i]) },
                   2);
        blob_unref(all[i]);
    }
    blob_unref(batch);
}

int main(int argc, char **argv)
{
    struct samples samples;
    if (argc != 2)
        return EXIT_FAILURE;
    top = argv[1];
    samples_init(&samples);
    write_frames(&samples);
    write_records(&samples);
    write_commands(&samples);
    write_queue_commands();
    write_undo_command();
    write_auth_commands();
    samples_fini(&samples);
    return EXIT_SUCCESS;
}
