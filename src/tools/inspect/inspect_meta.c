/* inspect_meta.c - implements `holdfast inspect meta`.  The log and the state each have a `meta`
 * table.  The command prints both tables, both file sizes, and the number of log entries, keys and
 * members. */
#include <tools/inspect/inspect_meta.h>

#include <base/config/command_line.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>
#include <storage/state_store.h>
#include <tools/inspect/inspect_output.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct meta_print {
    struct inspect *inspect;
    struct json json;
};

static bool on_row(void *arg, struct slice key, struct slice text)
{
    struct meta_print *print = arg;
    FILE *out = print->inspect->out;
    if (print->inspect->json) {
        char name[META_KEY_MAX + 1];
        text_copy(name, sizeof name, key);
        json_bytes(&print->json, name, text);
        return true;
    }
    fprintf(out, "  %-22.*s ", (int)key.size, (const char *)key.data);
    /* A row's text may have several lines.  Indent the later ones to line up with the first. */
    const char *at = text.data, *end = at + text.size;
    while (at < end) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        const char *stop = newline != NULL ? newline : end;
        fprintf(out, "%.*s\n", (int)(stop - at), at);
        at = newline != NULL ? newline + 1 : end;
        if (at < end)
            fprintf(out, "%25s", "");
    }
    if (text.size == 0)
        fputc('\n', out);
    return true;
}

struct facts {
    struct readonly_stats stats;
    raft_index first, last;
    uint64_t count, keys;
};

static enum err write_text(struct readonly *readonly, enum readonly_env which,
                           struct meta_print *print, const struct facts *facts)
{
    FILE *out = print->inspect->out;
    const char *name = print->inspect->environment;
    const struct readonly_stats *stats = &facts->stats;
    fprintf(out, "%s: %s/%s\n", name, print->inspect->path, name);
    enum err err = readonly_rows(readonly, on_row, print);
    if (which == READONLY_STATE)
        fprintf(out, "  %-22s %s, %s\n", "(entries)", COUNTED(facts->keys, "key"),
                COUNTED(stats->entries[TABLE_MEMBERS], "member"));
    else if (facts->count > 0)
        fprintf(out, "  %-22s %" PRIu64 " to %" PRIu64 " (%" PRIu64 ")\n", "(entries)",
                facts->first, facts->last, facts->count);
    else
        fprintf(out, "  %-22s none\n", "(entries)");
    fprintf(out, "  %-22s %" PRIu64 " of %" PRIu64 " bytes\n", "(pages in use)",
            stats->page_bytes > 0 ? stats->used_bytes / stats->page_bytes : 0, stats->page_bytes);
    fprintf(out, "  %-22s %s\n", "(file)", SIZE_TEXT(stats->file_bytes));
    fprintf(out, "  %-22s %s\n", "(map)", SIZE_TEXT(stats->map_bytes));
    return err;
}

static enum err write_json(struct readonly *readonly, enum readonly_env which,
                           struct meta_print *print, const struct facts *facts)
{
    struct json *json = &print->json;
    const struct readonly_stats *stats = &facts->stats;
    json_init_object(json);
    json_text(json, "environment", print->inspect->environment);
    json_text(json, "path", print->inspect->path);
    json_open(json, "rows", '{');
    enum err err = readonly_rows(readonly, on_row, print);
    json_close(json, '}');
    if (which == READONLY_LOG) {
        json_u64(json, "first_index", facts->first);
        json_u64(json, "last_index", facts->last);
        json_u64(json, "entries", facts->count);
    } else {
        json_u64(json, "keys", facts->keys);
        json_u64(json, "members", stats->entries[TABLE_MEMBERS]);
    }
    json_u64(json, "used_bytes", stats->used_bytes);
    json_u64(json, "page_bytes", stats->page_bytes);
    json_u64(json, "file_bytes", stats->file_bytes);
    json_u64(json, "map_bytes", stats->map_bytes);
    json_u64(json, "transaction", stats->transaction);
    json_print_object(json, print->inspect->out);
    return err;
}

static int show(struct inspect *inspect, enum readonly_env which)
{
    int status = COMMAND_OK;
    struct facts facts = { .count = 0 };
    struct meta_print print = { .inspect = inspect };
    struct readonly *readonly = inspect_open(inspect, which, &status);
    if (readonly == NULL)
        return status;
    enum err err = readonly_begin(readonly);
    if (err == OK)
        err = readonly_stats(readonly, &facts.stats);
    /* Damage to the log's entries is reported only at the end.  The `meta` rows are printed first,
     * because an operator with a damaged log needs them most. */
    enum err damage = OK;
    if (err == OK && which == READONLY_LOG)
        damage = readonly_bounds(readonly, &facts.first, &facts.last);
    facts.count = facts.last > 0 ? facts.last - facts.first + 1 : 0;
    if (err == OK && which == READONLY_STATE)
        readonly_number(readonly, "keys", &facts.keys);
    if (err == OK && inspect->json)
        err = write_json(readonly, which, &print, &facts);
    else if (err == OK)
        err = write_text(readonly, which, &print, &facts);
    struct error_text why;
    bool is_damaged = err == OK && readonly_verify_meta(readonly, &why) != OK;
    status = inspect_close(inspect, readonly, err == OK ? damage : err, status);
    if (!is_damaged)
        return status;
    fflush(stdout);
    return command_fail(COMMAND_FAILED, "%s", why.text);
}

int inspect_meta(struct inspect *inspect)
{
    int log = show(inspect, READONLY_LOG);
    if (!inspect->json)
        putchar('\n');
    int state = show(inspect, READONLY_STATE);
    return log != COMMAND_OK ? log : state;
}
