/* txn_command.c - `holdfast batch` and `holdfast txn`, which send several operations in one atomic
 * request.  The operations are given as command-line arguments, as JSON, or as lines of text from a
 * file, standard input or Holdfast's interactive shell. */
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/os/secret_file.h>
#include <cli/commands.h>
#include <cli/session/client_flags.h>
#include <cli/session/output.h>
#include <cli/session/session.h>
#include <cli/session/split_words.h>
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
    client_print_bytes(kv->key, percent);
    putchar('\t');
    client_print_bytes(kv->value, false);
    putchar('\n');
}

/* Prints a common prefix from a list operation, such as a/ for the keys a/1 and a/2 with the
 * delimiter /. */
static void print_prefix(struct holdfast_bytes prefix, bool percent)
{
    fputs("  ", stdout);
    client_print_bytes(prefix, percent);
    putchar('\n');
}

static void print_op(const struct holdfast_op_result *op, const struct holdfast_kv *kvs,
                     bool percent)
{
    static const char *const names[] = { "set",  "get",    "delete", "delete-prefix", "add",
                                         "list", "append", "pop",    "touch" };
    if (op->type == HOLDFAST_OP_DELETE_PREFIX && op->kv.key.size == 0)
        fputs("delete-all", stdout);
    else
        printf("%s ", names[op->type]);
    client_print_bytes(op->kv.key, percent);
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
            client_print_bytes(kvs->key, percent);
        }
        fputs(op->ok ? ": " : ": not found\n", stdout);
        if (op->ok) {
            client_print_bytes(op->kv.value, false);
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
 * txn ...` and `while holdfast batch pop ...`. */
static int show(struct session *session, bool is_txn, struct holdfast_result *result)
{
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

static int send_all(struct session *session, const struct operations *all)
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
    return show(session, all->is_txn,
                all->is_txn ? holdfast_txn(session->db, &txn, &session->call)
                            : holdfast_batch(session->db, all->ops, all->n[THEN], &session->call));
}

static int send_json(struct session *session, bool is_txn, struct holdfast_bytes json)
{
    interruptible_begin(session);
    return show(session, is_txn,
                is_txn ? holdfast_txn_json(session->db, json, &session->call)
                       : holdfast_batch_json(session->db, json, &session->call));
}

/* ---- lines */

/* Parses one line into `all`.  The operations point into `line`, so it must stay allocated until
 * they are sent. */
static bool add_line(struct operations *all, char *line)
{
    char *words[WORDS_MAX];
    struct error_text why;
    int n = words_split(line, words, WORDS_MAX, &why);
    all->line++;
    return n < 0 ? print_failure("%s", why.text) : operations_add(all, n, words, true);
}

static bool add_lines(struct operations *all, char *text)
{
    while (text != NULL)
        if (!add_line(all, strsep(&text, "\n")))
            return false;
    return true;
}

/* Reads operations in Holdfast's interactive shell, one per line.  The line "end" sends them, and
 * "cancel" discards them.  Returns the exit status. */
static int run_shell(struct session *session, struct operations *all)
{
    /* All lines are kept until the end, because the parsed operations point into them. */
    char **lines = NULL;
    size_t n = 0;
    int status = COMMAND_CONTINUE;
    if (session->interactive)
        printf("%s; then end, or cancel\n",
               all->is_txn
                   ? "if KEY absent, then set KEY VALUE, else get KEY, in one or more lines"
                   : "one operation per line: set KEY VALUE, get KEY, delete KEY, add KEY NUMBER");
    while (status == COMMAND_CONTINUE) {
        lines = memory_grow(lines, n + 1, sizeof *lines);
        char *line = session->next_line(session, all->is_txn ? "txn> " : "batch> ");
        lines[n++] = line;
        if (line == NULL || strcmp(line, "cancel") == 0)
            status = usage_error("the %s was discarded; nothing was sent",
                                 all->is_txn ? "txn" : "batch");
        else if (strcmp(line, "end") == 0)
            status = send_all(session, all);
        else if (!add_line(all, line) && !session->interactive)
            /* In a script, an invalid line aborts the whole request.  On a terminal, only that line
             * is discarded. */
            status = COMMAND_USAGE;
    }
    for (size_t i = 0; i < n; i++)
        free(lines[i]);
    free(lines);
    return status;
}

/* ---- files */

/* Reads the whole request from `file` and sends it.  Text that begins with { is sent as JSON, and
 * other text is parsed as lines of words.  Returns the exit status. */
static int run_text(struct session *session, struct operations *all, FILE *file, const char *name)
{
    size_t size = 0;
    int status = COMMAND_USAGE;
    char *text = client_read_all(file, name, OPERATIONS_INPUT_MAX, &size);
    if (text == NULL)
        return COMMAND_USAGE;
    if (text[strspn(text, " \t\r\n")] == '{')
        status = send_json(session, all->is_txn, holdfast_bytes(text, size));
    else if (strlen(text) != size)
        status = usage_error("%s contains a NUL byte; send such values as JSON with \"value_b64\"",
                             name);
    else if (add_lines(all, text))
        status = send_all(session, all);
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

static bool is_dash(struct holdfast_bytes value)
{
    return value.size == 1 && *(const char *)value.data == '-';
}

/* Sends the operations in the command's arguments.  As in `holdfast put`, the value "-" stands for
 * standard input.  Returns the exit status. */
static int run_arguments(struct session *session, struct operations *all, int argc, char **argv)
{
    struct holdfast_bytes *value = NULL;
    if (!operations_add(all, argc, argv, false))
        return COMMAND_USAGE;
    for (size_t i = 0; i < all->n[THEN] + all->n[ELSE]; i++) {
        if (!is_dash(all->ops[i].value))
            continue;
        if (value != NULL)
            return usage_error("only one value can be \"-\", which stands for standard input");
        value = &all->ops[i].value;
    }
    if (value == NULL)
        return send_all(session, all);
    if (session->in_shell)
        return usage_error("in the shell a value cannot come from standard input; quote it");
    char *input = client_read_all(stdin, "standard input", HOLDFAST_VALUE_MAX, &value->size);
    value->data = input;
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
    else if (argc > 1 || (argc == 1 && strcmp(argv[0], "-") != 0))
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
