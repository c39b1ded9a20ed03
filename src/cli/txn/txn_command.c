/* txn_command.c - `holdfast batch` and `holdfast txn`, which send several operations in one atomic
 * request.  The operations are given as command-line arguments, as JSON, or as lines of text from a
 * file, standard input or Holdfast's interactive shell. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/secret_file.h>
#include <base/os/text_file.h>
#include <base/slice.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
#include <cli/txn/error_line.h>
#include <cli/txn/interruptible.h>
#include <cli/txn/operations.h>
#include <holdfast/client.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { OPERATIONS_INPUT_MAX = REQUEST_BODY_MAX(REQUEST_SIZE_MAX) };

/* ---- the response */

static void print_kv(const struct holdfast_kv *kv, bool percent)
{
    fputs("  ", stdout);
    client_print_key(kv->key, percent);
    putchar('\t');
    client_print_value(kv->value);
    putchar('\n');
}

/* Prints a common prefix from a list operation, such as a/ for the keys a/1 and a/2 with the
 * delimiter /. */
static void print_prefix(struct holdfast_bytes prefix, bool percent)
{
    fputs("  ", stdout);
    client_print_key(prefix, percent);
    putchar('\n');
}

static void print_op(const struct holdfast_op_result *op, const struct holdfast_kv *kvs,
                     bool percent)
{
    static const char *const names[] = { "set",  "get",    "delete", "delete-prefix", "add",
                                         "list", "append", "pop",    "touch" };
    if (op->type == HOLDFAST_OP_DELETE_PREFIX && op->kv.key.size == 0) {
        fputs("delete-all", stdout);
    } else {
        printf("%s ", names[op->type]);
        client_print_key(op->kv.key, percent);
    }
    if (op->kv.left_ms > 0)
        printf(" (%" PRIu64 " ms left)", op->kv.left_ms);
    switch (op->type) {
    case HOLDFAST_OP_SET:
    case HOLDFAST_OP_APPEND:
        puts(op->created ? ": created" : ": updated");
        break;
    case HOLDFAST_OP_TOUCH:
        puts(": touched");
        break;
    case HOLDFAST_OP_GET:
    case HOLDFAST_OP_ADD:
    case HOLDFAST_OP_ADD_WITHIN:
    case HOLDFAST_OP_POP:
        if (op->n_kvs > 0) {
            fputs(" to ", stdout);
            client_print_key(kvs->key, percent);
        }
        fputs(op->ok ? ": " : ": not found\n", stdout);
        if (op->ok) {
            client_print_value(op->kv.value);
            putchar('\n');
        }
        break;
    case HOLDFAST_OP_DELETE:
        puts(op->ok ? ": deleted" : ": not found");
        break;
    case HOLDFAST_OP_DELETE_PREFIX:
    case HOLDFAST_OP_DELETE_ALL:
        printf(": deleted %" PRIu64 "\n", op->deleted);
        break;
    case HOLDFAST_OP_LIST:
        printf(": %" PRIu32 "%s\n", op->n_kvs + op->n_prefixes, op->more ? " and more" : "");
        for (uint32_t i = 0; i < op->n_kvs; i++)
            print_kv(&kvs[i], percent);
        break;
    }
}

static void print_ops(const struct client_flags *flags, const struct holdfast_result *result)
{
    const struct holdfast_kv *kvs = result->kvs;
    const struct holdfast_bytes *prefixes = result->prefixes;
    for (size_t i = 0; i < result->n_ops; i++) {
        print_op(&result->ops[i], kvs, flags->percent);
        enum holdfast_op_type type = result->ops[i].type;
        if (!result->ops[i].ok && (type == HOLDFAST_OP_GET || type == HOLDFAST_OP_DELETE))
            client_explain_quoted(result->ops[i].kv.key);
        for (uint32_t k = 0; k < result->ops[i].n_prefixes; k++)
            print_prefix(*prefixes++, flags->percent);
        if (result->ops[i].n_kvs > 0)
            kvs += result->ops[i].n_kvs;
    }
    printf("revision %" PRIu64 "\n", result->revision);
}

static void print_txn(const struct client_flags *flags, const struct holdfast_result *result)
{
    puts(result->succeeded ? "all comparisons hold" : "a comparison does not hold");
    print_ops(flags, result);
}

/* Returns true if the request had pop operations, and none of them found a key to pop. */
static bool popped_nothing(const struct holdfast_result *result)
{
    bool has_pops = false;
    for (size_t i = 0; i < result->n_ops; i++) {
        if (result->ops[i].type == HOLDFAST_OP_POP && result->ops[i].ok)
            return false;
        has_pops |= result->ops[i].type == HOLDFAST_OP_POP;
    }
    return has_pops;
}

/* Prints the result, and returns the exit status.  The status is 1 if a transaction's comparisons
 * were false, or if every pop operation found its queue empty.  So a script can write `if holdfast
 * txn ...` and `while holdfast batch pop ...`.  `json` is the request's text, if it was given as
 * JSON. */
static int show(struct session *session, struct operations *all, const char *json,
                struct holdfast_result *result)
{
    struct error_text why;
    bool is_txn = all->is_txn;
    if (result->error != HOLDFAST_OK && result->error != HOLDFAST_NO_MEMORY &&
        all->source != NULL) {
        error_text_set(&why, "%s", result->message);
        error_line_add(all, json, &why);
        result->message = why.text;
    }
    bool failed =
        result->error == HOLDFAST_OK && ((is_txn && !result->succeeded) || popped_nothing(result));
    for (size_t i = 0; i < result->n_ops; i++)
        if (result->ops[i].type == HOLDFAST_OP_LIST)
            secret_output(stdout);
    interruptible_end(session);
    int status = client_show(session, result, is_txn ? print_txn : print_ops);
    interruptible_exit_if_signalled();
    return failed ? COMMAND_FAILED : status;
}

/* ---- the request */

static int send_all(struct session *session, struct operations *all)
{
    struct holdfast_txn txn = HOLDFAST_TXN_INIT;
    if (all->section == NONE)
        return usage_error("the transaction is empty; write it like: holdfast txn if lock absent "
                           "then set lock me");
    if (!all->is_txn && all->n[THEN] == 0)
        return usage_error("the batch is empty; write it like: holdfast batch set a 1 get b");
    txn.comparisons = all->comparisons;
    txn.n_comparisons = all->n[IF];
    txn.then_ops = all->ops;
    txn.n_then = all->n[THEN];
    txn.else_ops = all->ops + all->n[THEN];
    txn.n_else = all->n[ELSE];
    interruptible_begin(session);
    return show(session, all, NULL,
                all->is_txn ? holdfast_txn(session->db, &txn, &session->call)
                            : holdfast_batch(session->db, all->ops, all->n[THEN], &session->call));
}

static int send_json(struct session *session, struct operations *all, const char *text)
{
    struct holdfast_bytes json = holdfast_text(text);
    interruptible_begin(session);
    return show(session, all, text,
                all->is_txn ? holdfast_txn_json(session->db, json, &session->call)
                            : holdfast_batch_json(session->db, json, &session->call));
}

/* ---- lines */

/* The lines of a request.  They are kept until it is sent, because its operations point into
 * them. */
struct lines {
    char **at;
    size_t n, bytes;
};

static void lines_fini(struct lines *lines)
{
    for (size_t i = 0; i < lines->n; i++)
        free(lines->at[i]);
    free(lines->at);
}

/* Takes ownership of `line`, and splits it.  The caller ends with words_fini. */
static bool split_line(struct lines *lines, char *line, struct words *words, struct error_text *why)
{
    size_t size = strlen(line) + 1;
    bool ok = words_split(line, words, why);
    if (words->n == 0) {
        free(line);
        return ok;
    }
    lines->at = memory_grow(lines->at, lines->n + 1, sizeof *lines->at);
    lines->at[lines->n++] = line;
    lines->bytes += size;
    return ok && (lines->bytes <= OPERATIONS_INPUT_MAX ||
                  reject(why, "the lines have more than %d bytes", OPERATIONS_INPUT_MAX));
}

/* Reads a block in Holdfast's shell, up to a line with "end" or "cancel".  Returns true if the
 * block is to be sent. */
static bool read_block(struct session *session, struct operations *all, struct lines *lines)
{
    bool ok = true, ends = false, cancels = false;
    struct error_text why;
    while (ok && !ends && !cancels) {
        struct words words;
        char *line = session->next_line(session, all->is_txn ? "txn> " : "batch> ");
        if (line == NULL)
            return print_failure("the %s has no line with end", all->is_txn ? "txn" : "batch");
        all->line = session->line;
        ok = split_line(lines, line, &words, &why);
        ends = ok && words_are(&words, "end");
        cancels = ok && words_are(&words, "cancel");
        ok = ok && (ends || cancels || operations_add(all, words.n, words.at, true, &why));
        words_fini(&words);
    }
    if (ok)
        return ends;
    print_failure("%s", why.text);
    /* A script stops here. */
    if (session->interactive)
        client_discard_block(session);
    return false;
}

static int run_shell(struct session *session, struct operations *all)
{
    struct lines lines = { 0 };
    all->source = session->interactive ? NULL : "standard input";
    if (session->interactive)
        printf("%s; then end, or cancel\n",
               all->is_txn
                   ? "if KEY absent, then set KEY VALUE, else get KEY, in one or more lines"
                   : "one operation per line: set KEY VALUE, get KEY, delete KEY, add KEY NUMBER");
    int status =
        read_block(session, all, &lines)
            ? send_all(session, all)
            : usage_error("the %s was discarded; nothing was sent", all->is_txn ? "txn" : "batch");
    lines_fini(&lines);
    return status;
}

/* ---- files */

static int run_lines(struct session *session, struct operations *all, struct slice text,
                     const char *name)
{
    struct text_file file = text_file_of_bytes(text, name, text.size);
    struct lines lines = { 0 };
    struct error_text why;
    bool ok = true;
    while (ok && text_file_next(&file, &why)) {
        struct words words;
        all->line = file.number;
        ok = split_line(&lines, memory_strdup(file.line), &words, &why) &&
             operations_add(all, words.n, words.at, true, &why);
        words_fini(&words);
    }
    if (!ok)
        error_text_set(&why, "%s:%zu: %s", name, file.number, why.text);
    int status = ok && !file.has_failed ? send_all(session, all) : usage_error("%s", why.text);
    text_file_fini(&file);
    lines_fini(&lines);
    return status;
}

/* Reads the whole request from `file` and sends it.  Text that begins with { is sent as JSON, and
 * other text is parsed as lines of words.  Returns the exit status. */
static int run_text(struct session *session, struct operations *all, FILE *file, const char *name)
{
    size_t size = 0;
    int status;
    struct error_text why;
    char *text = client_read_all(file, name, OPERATIONS_INPUT_MAX, &size);
    if (text == NULL)
        return COMMAND_USAGE;
    all->source = name;
    if (!text_file_clean(name, text, &size, &why))
        status = usage_error("%s", why.text);
    else if (text[strspn(text, " \t\n")] == '{')
        status = send_json(session, all, text);
    else
        status = run_lines(session, all, slice_of(text, size), name);
    free(text);
    return status;
}

static int run_file(struct session *session, struct operations *all, const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return usage_error("%s cannot be opened: %s", path, strerror(errno));
    int status = run_text(session, all, file, path);
    fclose(file);
    return status;
}

/* ---- arguments */

/* Sends the operations in the command's arguments.  As in `holdfast put`, the value "-" stands for
 * standard input.  Returns the exit status. */
static int run_arguments(struct session *session, struct operations *all, int argc, char **argv)
{
    struct error_text why;
    struct word *words = memory_new_array((size_t)argc, sizeof *words);
    for (int i = 0; i < argc; i++)
        words[i] = words_find(session->flags.words, argv[i]);
    bool ok = operations_add(all, argc, words, false, &why);
    free(words);
    if (!ok)
        return usage_error("%s", why.text);
    /* The user expects the next lines to belong to this txn, but they would run unconditionally. */
    if (session->in_shell && all->is_txn && all->n[all->section] == 0)
        return usage_error("the txn is unfinished; to write it in several lines, begin with a "
                           "line that has only txn");
    if (session->in_shell && session->end_follows(session)) {
        const char *name = all->is_txn ? "txn" : "batch";
        usage_error("this %s ends with its line, but an end or cancel follows; to write it in "
                    "several lines, begin with a line that has only %s",
                    name, name);
        if (session->interactive)
            client_discard_block(session);
        return COMMAND_USAGE;
    }
    if (all->n_dashes == 0)
        return send_all(session, all);
    if (all->n_dashes > 1)
        return usage_error("only one value can be \"-\", which stands for standard input; after "
                           "--, it is a dash");
    char *input = client_read_value(session, all->dash);
    int status = input != NULL ? send_all(session, all) : COMMAND_USAGE;
    free(input);
    return status;
}

/* ---- the commands */

static int run(struct session *session, bool is_txn, int argc, char **argv)
{
    const char *path = session->flags.file;
    if (path != NULL && argc > 0)
        return usage_error("--file and operations as arguments cannot be combined");
    struct operations *all = memory_new(sizeof *all);
    all->is_txn = is_txn;
    all->percent = session->flags.percent;
    all->section = is_txn ? NONE : THEN;
    int status;
    if (path != NULL)
        status = run_file(session, all, path);
    else if (argc > 1 || (argc == 1 && !word_is_dash(words_find(session->flags.words, argv[0]))))
        status = run_arguments(session, all, argc, argv);
    else if (session->in_shell)
        status = run_shell(session, all);
    else
        status = run_text(session, all, stdin, "standard input");
    free(all);
    return status;
}

int client_batch(struct session *session, int argc, char **argv)
{
    return run(session, false, argc, argv);
}

int client_txn(struct session *session, int argc, char **argv)
{
    return run(session, true, argc, argv);
}
