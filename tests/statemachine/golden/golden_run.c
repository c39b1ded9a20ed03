/* golden_run.c - see golden_run.h. */
#include "golden_run.h"

#include <statemachine/txn/program.h>
#include <wire/command/command_header.h>

#include <inttypes.h>

struct run run;
bool applied_types[COMMAND_TYPES];

static void mix(uint64_t *sum, uint64_t number)
{
    unsigned char bytes[8];
    little_endian_put(bytes, number, sizeof bytes);
    *sum = checksum(*sum, slice_of(bytes, sizeof bytes));
}

static void sweep(void)
{
    if (!statemachine_is_sweeping(run.m.sm))
        statemachine_begin_sweep(run.m.sm, statemachine_compacted(run.m.sm));
    while (statemachine_is_sweeping(run.m.sm))
        ck_assert_int_eq(statemachine_sweep(run.m.sm, &(uint64_t){ WORK_SLICE }), OK);
}

static void note_entry(void)
{
    const struct program_state *program = run.m.sm->program;
    struct state_account account = statemachine_account(run.m.sm);
    if (run.result.err == ERR_OVERLOADED) { /* never encoded: the leader proposes it again */
        mix(&run.results, run.result.cost);
    } else {
        struct blob *result = result_encode(&run.result);
        run.results = checksum(run.results, blob_slice(result));
        blob_unref(result);
    }
    mix(&run.charges, account.charged);
    mix(&run.charges, account.data_bytes);
    mix(&run.charges, run.m.sm->mvcc.prepaid);
    mix(&run.reads, (uint64_t)program->read_max);
    /* How far a list overshoots the limit depends on the slices. */
    mix(&run.reads, program->read_left < 0 ? UINT64_MAX : (uint64_t)program->read_left);
    mix(&run.digests, statemachine_digest(run.m.sm));
    /* The outcomes are listed by name, and these two errors have the same. */
    run.outcomes[run.result.err == ERR_CLUSTER_QUOTA ? ERR_NO_SPACE : run.result.err]++;
}

static void apply(enum raft_kind kind, struct blob *payload)
{
    raft_index index = statemachine_applied(run.m.sm) + 1;
    if (run.is_restless && index % 29 == 0)
        sweep();
    if (run.is_restless && index % 97 == 0) {
        machine_flush_if_needed(&run.m);
        machine_crash(&run.m, 0);
    }
    const struct record entry = { index,
                                  run.term,
                                  kind,
                                  run.time_ms,
                                  blob_slice(payload),
                                  run.cost,
                                  .has_awaited_expiry = index % 7 == 0,
                                  .elapsed_ms = 100 * (index % 5) };
    unsigned char header[RECORD_HEADER_SIZE];
    record_encode_header(&entry, header); /* its checksum covers the payload */
    run.commands = checksum(run.commands, slice_of(header, sizeof header));
    run.m.sm->program->read_max = run.m.sm->program->read_left = 0;
    bool done = false;
    for (uint64_t parts = 1; !done; parts++) {
        uint64_t work = run.is_restless ? 50 * parts : UINT64_MAX;
        if (statemachine_apply_part(run.m.sm, &entry, &work, &run.result, &done) != OK)
            ck_abort_msg("entry %" PRIu64 " cannot be applied", index);
        if (!done && (index + parts) % 7 == 0)
            machine_flush_if_needed(&run.m);
    }
    note_entry();
    blob_unref(payload);
}

bool run_accepts(struct slice bytes)
{
    static struct kv_op ops[PROGRAM_OPS_MAX];
    struct command command;
    return command_decode_entry(bytes, ops, &command) && command.version <= run.version;
}

enum err run_command(struct blob *command)
{
    if (command == NULL || !run_accepts(blob_slice(command))) {
        blob_unref(command);
        run.refused++;
        return ERR_FOREIGN;
    }
    applied_types[*(const unsigned char *)command_body(blob_slice(command)).data] = true;
    apply(RAFT_DATA, command);
    return run.result.err;
}

void run_configure(uint32_t members)
{
    struct configuration c = { .members = { .n = members, .version = run.version } };
    for (uint32_t i = 0; i < members; i++) {
        c.members.at[i] =
            (struct raft_member){ .id = i + 1, .voter = i < 3, .incarnation = i + 11 };
        snprintf(c.raft_addr[i], sizeof c.raft_addr[i], "node%u:9001", i + 1);
    }
    apply(RAFT_MEMBERS, configuration_encode(&c));
}

void run_begin(uint16_t version, bool is_restless)
{
    run = (struct run){ .version = version,
                        .is_restless = is_restless,
                        .random = 1,
                        .term = 1,
                        .time_ms = 1800000000000 };
    machine_init(&run.m);
    run_configure(3);
}

static enum err add_row(void *arg, struct slice key, struct slice row)
{
    uint64_t *sum = arg;
    *sum = checksum(checksum(*sum, key), row);
    return OK;
}

/* As the previous release would find them in a file, a snapshot or a backup.  The digest covers the
 * other tables.  Rows of `meta` may be added, so only these are looked at. */
static uint64_t checksum_of_rows(void)
{
    static const char *const names[] = {
        "format",
        "cluster_version",
        "applied_index",
        "applied_term",
        "revision",
        "revision_time_ms",
        "keys",
        "data_bytes",
        "prepaid_bytes",
        "charged_bytes",
        "window",
        "quota",
        "appended_bytes",
        "compacted",
        "compacted_bytes",
        "compacted_time_ms",
        "digest",
        "meta_digest",
        "puts_digest",
        "configuration",
        "removed",
        "timeline",
        "import",
        "last_backup_ms",
    };
    struct tables *tables = &run.m.sm->mvcc.tables;
    struct slice text;
    uint64_t sum = 0;
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        if (tables_get_text(tables, names[i], &text) == OK)
            add_row(&sum, slice_text(names[i]), text);
    ck_assert_int_eq(tables_for_each(tables, TABLE_REVISIONS, add_row, &sum), OK);
    ck_assert_int_eq(tables_for_each(tables, TABLE_DELETED, add_row, &sum), OK);
    ck_assert_int_eq(tables_for_each(tables, TABLE_VERSIONS, add_row, &sum), OK);
    tables_end_read(tables);
    return sum;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(err_name(*(const enum err *)a), err_name(*(const enum err *)b));
}

static void print_outcomes(FILE *out)
{
    enum err seen[256];
    size_t n = 0;
    for (unsigned err = 0; err < 256; err++)
        if (run.outcomes[err] > 0)
            seen[n++] = (enum err)err;
    qsort(seen, n, sizeof *seen, by_name);
    fprintf(out, "outcomes refused=%" PRIu64, run.refused);
    for (size_t i = 0; i < n; i++)
        fprintf(out, " %s=%" PRIu64, err_name(seen[i]), run.outcomes[seen[i]]);
}

void run_end(char summary[SUMMARY_MAX])
{
    FILE *out = fmemopen(summary, SUMMARY_MAX, "w");
    print_outcomes(out);
    fprintf(out,
            "\ncommands %016" PRIx64 "\nresults %016" PRIx64 "\ncharges %016" PRIx64
            "\nwork %016" PRIx64 "\ndigests %016" PRIx64 "\n",
            run.commands, run.results, run.charges, run.reads, run.digests);
    if (statemachine_applied(run.m.sm) < 100000) { /* else it would double the time of the test */
        machine_flush_if_needed(&run.m);
        expect_verified(&run.m);
        if (!run.is_restless) /* sweeps change the rows of the history */
            fprintf(out, "rows %016" PRIx64 "\n", checksum_of_rows());
    }
    fclose(out);
    machine_fini(&run.m);
}
