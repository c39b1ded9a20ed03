/* kv_commands.c - the commands get, put, touch, delete and list.  Each is a thin layer over one
 * call of libholdfast.  `list` fetches page after page, and prints each page as it arrives. */
#include <cli/keys/kv_commands.h>

#include <base/config/command_line.h>
#include <base/encoding/json.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/os/terminal.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/keys/past_commands.h>
#include <cli/session/output.h>
#include <cli/session/split_words.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static void print_value(const struct client_flags *flags, const struct holdfast_result *result)
{
    FILE *out = flags->raw ? terminal_raw(stdout) : stdout;
    fwrite(result->kvs[0].value.data, 1, result->kvs[0].value.size, out);
    if (!flags->raw)
        putchar('\n');
    fflush(out);
}

/* Like client_show, for a request about one key that must exist. */
static int show_for_key(struct session *session, struct holdfast_bytes key,
                        struct holdfast_result *result, client_print_fn *print)
{
    bool is_missing = result->error == HOLDFAST_NOT_FOUND;
    int status = client_show(session, result, print);
    if (is_missing)
        client_explain_quoted(key);
    return status;
}

int client_get(struct session *session, int argc, char **argv)
{
    struct holdfast_bytes key;
    (void)argc;
    if (!client_key(&session->flags, argv[0], &key))
        return COMMAND_USAGE;
    return show_for_key(session, key, holdfast_get(session->db, key, &session->call), print_value);
}

static void print_put(const struct client_flags *flags, const struct holdfast_result *result)
{
    (void)flags;
    printf("%s, revision %" PRIu64 "\n", result->created ? "created" : "updated", result->revision);
}

int client_put(struct session *session, int argc, char **argv)
{
    struct holdfast_bytes key;
    struct slice bytes;
    struct error_text why;
    struct word word = words_find(session->flags.words, argv[1]);
    char *input = NULL;
    (void)argc;
    if (!client_key(&session->flags, argv[0], &key))
        return COMMAND_USAGE;
    if (!word_bytes(word, false, &bytes, &why))
        return usage_error("%s", why.text);
    struct holdfast_bytes value = holdfast_bytes(bytes.data, bytes.size);
    if (word_is_dash(word)) {
        input = client_read_value(session, &value);
        if (input == NULL)
            return COMMAND_USAGE;
    }
    struct holdfast_result *result = holdfast_put(session->db, key, value, &session->call);
    free(input);
    return client_show(session, result, print_put);
}

static void print_touched(const struct client_flags *flags, const struct holdfast_result *result)
{
    (void)flags;
    printf("touched, revision %" PRIu64 "\n", result->revision);
}

int client_touch(struct session *session, int argc, char **argv)
{
    struct holdfast_bytes key;
    (void)argc;
    if (session->call.ttl_ms == 0)
        return usage_error("touch needs a time to live, such as --ttl=30s");
    if (!client_key(&session->flags, argv[0], &key))
        return COMMAND_USAGE;
    return show_for_key(session, key,
                        holdfast_touch(session->db, key, session->call.ttl_ms, &session->call),
                        print_touched);
}

static void print_deleted(const struct client_flags *flags, const struct holdfast_result *result)
{
    (void)flags;
    printf("deleted %" PRIu64 ", revision %" PRIu64 "\n", result->deleted, result->revision);
}

bool client_select_keys(const struct client_flags *flags, const char *command, int argc,
                        char **argv, struct holdfast_bytes *out)
{
    bool has_key = argc == 1;
    bool has_prefix = flags->prefix != NULL;
    bool has_one_selection = flags->all ? !has_key && !has_prefix : has_key != has_prefix;
    if (!has_one_selection)
        return print_failure(
            "%s takes a key, or --prefix=PREFIX for all keys with that prefix, or --all", command);
    *out = holdfast_text("");
    if (flags->all)
        return true;
    if (!client_key(flags, has_key ? argv[0] : flags->prefix, out))
        return false;
    return has_key || out->size > 0 ||
           print_failure("an empty prefix would %s every key; if that is intended, use --all",
                         command);
}

/* Implements `delete --dry-run`: reads how many keys would be deleted, and prints that number. */
static int preview_delete(struct session *session, struct holdfast_bytes key)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    bool many = session->flags.prefix != NULL || session->flags.all;
    range.prefix = key;
    range.count_only = true;
    struct holdfast_result *result = many ? holdfast_list(session->db, &range, &session->call)
                                          : holdfast_get(session->db, key, &session->call);
    if (result->error != HOLDFAST_OK)
        return show_for_key(session, key, result, NULL);
    client_update_prompt(session, result);
    uint64_t count = many ? result->count : 1;
    if (session->flags.json)
        printf("{\"deleted\":%" PRIu64 ",\"revision\":%" PRIu64 "}\n", count, result->revision);
    else
        printf("would delete %s\n", COUNTED(count, "key"));
    holdfast_result_free(result);
    return COMMAND_OK;
}

int client_delete(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_bytes key;
    bool many = argc == 0;
    if (!client_select_keys(flags, "delete", argc, argv, &key))
        return COMMAND_USAGE;
    if (many && session->call.conditional)
        return usage_error("--if-revision is for a single key, not for --prefix or --all");
    if (flags->dry_run && session->call.conditional)
        return usage_error("--dry-run does not check --if-revision; use get --output=json");
    if (flags->dry_run)
        return preview_delete(session, key);
    struct holdfast_result *result;
    if (flags->all)
        result = holdfast_delete_all(session->db, &session->call);
    else if (many)
        result = holdfast_delete_prefix(session->db, key, &session->call);
    else
        result = holdfast_delete(session->db, key, &session->call);
    uint64_t deleted = result->deleted, revision = result->revision;
    int status = show_for_key(session, key, result, print_deleted);
    if (status == COMMAND_OK && deleted == 0)
        client_explain_quoted(key);
    if (status == COMMAND_OK && deleted > 0)
        client_print_undo(session, key, revision);
    return status;
}

/* ---- list */

bool client_range(const struct client_flags *flags, int argc, char **argv,
                  struct holdfast_range *range)
{
    if (argc == 1 && flags->prefix != NULL)
        return print_failure("the prefix was given twice");
    char *prefix = argc == 1 ? argv[0] : flags->prefix;
    range->keys_only = flags->keys_only;
    range->count_only = flags->count;
    range->descending = flags->reverse;
    char *texts[] = { prefix, flags->start, flags->end, flags->delimiter, flags->match };
    struct holdfast_bytes *to[] = { &range->prefix, &range->start, &range->end, &range->delimiter,
                                    &range->match };
    for (size_t i = 0; i < sizeof to / sizeof to[0]; i++)
        if (texts[i] != NULL && !client_key(flags, texts[i], to[i]))
            return false;
    return true;
}

static struct slice slice_from(struct holdfast_bytes bytes)
{
    return slice_of(bytes.data, bytes.size);
}

static bool prefix_comes_first(struct holdfast_bytes prefix, struct holdfast_bytes key,
                               bool descending)
{
    int order = slice_compare(slice_from(prefix), slice_from(key));
    return descending ? order > 0 : order <= 0;
}

static void print_kv(const struct client_flags *flags, const struct holdfast_kv *kv)
{
    client_print_key(kv->key, flags->percent);
    if (!flags->keys_only) {
        putchar('\t');
        client_print_value(kv->value);
    }
}

/* Prints one line for each key of a page.  With --delimiter=/, keys such as a/1 and a/2 are
 * collapsed into the prefix a/, which gets a line too.  Keys and prefixes arrive in two sorted
 * arrays, which are merged here. */
static void print_lines(const struct client_flags *flags, const struct holdfast_result *page)
{
    size_t next_key = 0, next_prefix = 0;
    while (next_key < page->n_kvs || next_prefix < page->n_prefixes) {
        bool take_prefix = next_prefix < page->n_prefixes;
        if (take_prefix && next_key < page->n_kvs)
            take_prefix = prefix_comes_first(page->prefixes[next_prefix], page->kvs[next_key].key,
                                             flags->reverse);
        if (take_prefix) {
            client_print_key(page->prefixes[next_prefix], flags->percent);
            next_prefix++;
        } else {
            print_kv(flags, &page->kvs[next_key]);
            next_key++;
        }
        putchar('\n');
    }
}

/* Saves a page's prefixes, because the JSON output prints them only after the keys of all pages.
 * Prefixes that are text go into arrays[0], and those that need base64 go into arrays[1]. */
static void keep_prefixes(struct json arrays[2], const struct holdfast_result *page)
{
    for (size_t i = 0; i < page->n_prefixes; i++) {
        struct slice prefix = slice_from(page->prefixes[i]);
        json_bytes(json_is_text(prefix) ? &arrays[0] : &arrays[1], NULL, prefix);
    }
}

static void print_prefixes(const struct json arrays[2])
{
    struct slice text = json_slice(&arrays[0]), other = json_slice(&arrays[1]);
    printf(",\"prefixes\":[%.*s]", (int)text.size, text.size > 0 ? (const char *)text.data : "");
    if (other.size > 0)
        printf(",\"prefixes_b64\":[%.*s]", (int)other.size, (const char *)other.data);
}

static void print_count(const struct client_flags *flags, const struct holdfast_result *result)
{
    (void)flags;
    printf("%" PRIu64 "\n", result->count);
}

struct holdfast_result *client_first_key(struct session *session, struct holdfast_bytes prefix)
{
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    range.prefix = prefix;
    range.keys_only = true;
    range.limit = 1;
    return holdfast_list(session->db, &range, &session->call);
}

int client_list(struct session *session, int argc, char **argv)
{
    const struct client_flags *flags = &session->flags;
    struct holdfast_range range = HOLDFAST_RANGE_INIT;
    struct pager pager = { .range = &range };
    if (!client_range(flags, argc, argv, &range))
        return COMMAND_USAGE;
    if (flags->count)
        return client_show(session, holdfast_list(session->db, &range, &session->call),
                           print_count);
    struct json prefixes[2];
    json_init(&prefixes[0]);
    json_init(&prefixes[1]);
    while (pager_show_next(session, &pager)) {
        if (flags->json)
            keep_prefixes(prefixes, pager.page);
        else
            print_lines(flags, pager.page);
    }
    if (pager.json_started) {
        pager_print_end(&pager);
        if (range.delimiter.size > 0)
            print_prefixes(prefixes);
        puts("}");
    }
    if (pager.page != NULL && pager.page->n_kvs + pager.page->n_prefixes + pager.count == 0)
        client_explain_quoted(range.prefix);
    json_fini(&prefixes[0]);
    json_fini(&prefixes[1]);
    return pager_finish(session, &pager);
}
