/* operations.c - operations from arguments, from lines, or as JSON; and their results. */
#include "operations.h"

#include <holdfast/blob.h>
#include <holdfast/values.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { OPERATIONS_INPUT_MAX = REQUEST_BODY_MAX(REQUEST_SIZE_MAX) };

/* ---- one operation */

/* `delete --prefix=k`, as the command of that name takes it. */
static bool takes_prefix(struct holdfast_op *op, char **word)
{
    static const char flag[] = "--prefix=";
    if (op->type != HOLDFAST_OP_DELETE || strncmp(*word, flag, sizeof flag - 1) != 0)
        return false;
    *word += sizeof flag - 1;
    return true;
}

/* A word such as ttl=30s after an operation. */
static bool read_option(char *word, bool percent, struct holdfast_op *op,
                        struct holdfast_op_extras *extras)
{
    char *text = strchr(word, '=') + 1, why[WHY_MAX];
    const struct slice name = slice_of(word, (size_t)(text - word) - 1);
    bool pops = op->type == HOLDFAST_OP_POP;
    bool adds = op->type == HOLDFAST_OP_ADD || op->type == HOLDFAST_OP_ADD_WITHIN;
    if (pops && slice_equal(name, slice_text("to"))) {
        op->extras = extras;
        return client_key(text, percent, &extras->to);
    }
    if (slice_equal(name, slice_text("ttl"))) {
        op->ttl_ms = HOLDFAST_TTL_KEEP;
        if (strcmp(text, "keep") == 0 ||
            value_duration(text, LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS, &op->ttl_ms, why))
            return true;
        usage_error("ttl: %s", why);
        return false;
    }
    if (slice_equal(name, slice_text("lease"))) {
        op->lease = text;
    } else if (adds &&
               (slice_equal(name, slice_text("min")) || slice_equal(name, slice_text("max")))) {
        *(word[1] == 'i' ? &extras->min : &extras->max) = text;
        op->type = HOLDFAST_OP_ADD_WITHIN;
        op->extras = extras;
    } else if (pops && slice_equal(name, slice_text("value"))) {
        op->value = holdfast_text(text);
    } else {
        usage_error("unexpected \"%.100s\": an operation may end with ttl= or lease=, an add with "
                    "min= or max=, and a pop with to= or value=",
                    word);
        return false;
    }
    return true;
}

int operation_read(int n, char **words, const char *where, bool percent, struct holdfast_op *op,
                   struct holdfast_op_extras *extras)
{
    static const struct {
        const char *name, *takes;
        enum holdfast_op_type type;
        int words;
    } kinds[] = {
        { "set", "a key and a value", HOLDFAST_OP_SET, 3 },
        { "put", "a key and a value", HOLDFAST_OP_SET, 3 },
        { "get", "a key", HOLDFAST_OP_GET, 2 },
        { "delete", "a key", HOLDFAST_OP_DELETE, 2 },
        { "delete-prefix", "a prefix", HOLDFAST_OP_DELETE_PREFIX, 2 },
        { "add", "a key and a number", HOLDFAST_OP_ADD, 3 },
        { "list", "a prefix", HOLDFAST_OP_LIST, 2 },
        { "append", "a prefix and a value", HOLDFAST_OP_APPEND, 3 },
        { "pop", "a prefix", HOLDFAST_OP_POP, 2 },
        { "touch", "a key", HOLDFAST_OP_TOUCH, 2 },
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(kinds[i].name, words[0]) != 0)
            continue;
        if (n < kinds[i].words) {
            usage_error("%s %s takes %s", words[0], where, kinds[i].takes);
            return 0;
        }
        memset(op, 0, sizeof *op);
        memset(extras, 0, sizeof *extras);
        op->type = kinds[i].type;
        if (takes_prefix(op, &words[1]))
            op->type = HOLDFAST_OP_DELETE_PREFIX;
        if (!client_key(words[1], percent, &op->key))
            return 0;
        if (kinds[i].words == 3)
            op->value = holdfast_text(words[2]);
        int taken = kinds[i].words;
        for (; taken < n && strchr(words[taken], '=') != NULL; taken++)
            if (!read_option(words[taken], percent, op, extras))
                return 0;
        return taken;
    }
    usage_error("there is no operation \"%.100s\" %s: use set, get, delete, delete-prefix, add, "
                "list, append, pop or touch",
                words[0], where);
    return 0;
}

/* ---- the response */

static void print_kv(const struct holdfast_kv *kv, bool percent)
{
    fputs("  ", stdout);
    client_print_bytes(kv->key, percent);
    putchar('\t');
    client_print_bytes(kv->value, false);
    putchar('\n');
}

static void print_op(const struct holdfast_op_result *op, const struct holdfast_kv *kvs,
                     bool percent)
{
    static const char *const names[] = { "set",  "get",    "delete", "delete-prefix", "add",
                                         "list", "append", "pop",    "touch" };
    printf("%s ", names[op->type]);
    client_print_bytes(op->kv.key, percent);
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
        printf(": deleted %" PRIu64 "\n", op->deleted);
        break;
    case HOLDFAST_OP_LIST:
        printf(": %" PRIu32 "%s\n", op->n_kvs, op->more ? " and more" : "");
        for (uint32_t i = 0; i < op->n_kvs; i++)
            print_kv(&kvs[i], percent);
        break;
    }
}

void operations_print(const struct client_flags *flags, const struct holdfast_result *result)
{
    const struct holdfast_kv *kvs = result->kvs;
    for (size_t i = 0; i < result->n_ops; i++) {
        print_op(&result->ops[i], kvs, flags->percent);
        if (result->ops[i].n_kvs > 0)
            kvs += result->ops[i].n_kvs;
    }
    printf("revision %" PRIu64 "\n", result->revision);
}

/* ---- lines */

/* Splits a line, which is then kept as words. */
static bool add_line(const struct operations *operations, char *line)
{
    char *words[WORDS_MAX], why[WHY_MAX];
    int n = words_split(line, words, WORDS_MAX, why);
    if (n < 0) {
        usage_error("%s", why);
        return false;
    }
    return n == 0 || operations->add(operations->arg, n, words, true);
}

static bool add_lines(const struct operations *operations, char *text)
{
    for (char *line = text; line != NULL;) {
        char *next = strchr(line, '\n');
        if (next != NULL)
            *next++ = '\0';
        if (!add_line(operations, line))
            return false;
        line = next;
    }
    return true;
}

/* In the shell: lines until "end".  Keeps them in *texts, to which the operations point. */
static bool ask_lines(struct session *session, const struct operations *operations, char ***texts,
                      size_t *n_texts)
{
    char prompt[16];
    snprintf(prompt, sizeof prompt, "%s> ", operations->name);
    if (session->interactive)
        printf("%s; then end, or cancel\n", operations->syntax);
    for (;;) {
        char *line = session->next_line(session, prompt);
        if (line == NULL || strcmp(line, "cancel") == 0) {
            free(line);
            usage_error("the %s was discarded; nothing was sent", operations->name);
            return false;
        }
        if (strcmp(line, "end") == 0) {
            free(line);
            return true;
        }
        char **longer = realloc(*texts, (*n_texts + 1) * sizeof **texts);
        if (longer == NULL) {
            free(line);
            return false;
        }
        *texts = longer;
        longer[(*n_texts)++] = line;
        /* On a terminal a typo discards only that line. */
        if (!add_line(operations, line) && !session->interactive)
            return false;
    }
}

static int run_shell(struct session *session, const struct client_flags *flags,
                     const struct operations *operations)
{
    char **texts = NULL;
    size_t n_texts = 0;
    int status = COMMAND_USAGE;
    if (ask_lines(session, operations, &texts, &n_texts))
        status = operations->send(session, flags, operations->arg);
    for (size_t i = 0; i < n_texts; i++)
        free(texts[i]);
    free(texts);
    return status;
}

/* ---- files */

/* JSON when it begins with {, else lines. */
static int run_text(struct session *session, const struct client_flags *flags,
                    const struct operations *operations, FILE *file, const char *name)
{
    size_t size = 0;
    int status = COMMAND_USAGE;
    char *text = client_read_all(file, name, OPERATIONS_INPUT_MAX, &size);
    if (text == NULL)
        return COMMAND_USAGE;
    if (text[strspn(text, " \t\r\n")] == '{')
        status = operations->send_json(session, flags, holdfast_bytes(text, size));
    else if (strlen(text) != size)
        status = usage_error("%s contains a NUL byte; send such values as JSON with \"value_b64\"",
                             name);
    else if (add_lines(operations, text))
        status = operations->send(session, flags, operations->arg);
    free(text);
    return status;
}

static int run_file(struct session *session, const struct client_flags *flags,
                    const struct operations *operations)
{
    FILE *file = fopen(flags->file, "re");
    if (file == NULL)
        return usage_error("%s cannot be opened: %s", flags->file, strerror(errno));
    int status = run_text(session, flags, operations, file, flags->file);
    fclose(file);
    return status;
}

int operations_run(struct session *session, const struct client_flags *flags,
                   const struct operations *operations, int argc, char **argv)
{
    bool from_input = argc == 0 || (argc == 1 && strcmp(argv[0], "-") == 0);
    if (flags->file != NULL)
        return argc > 0 ? usage_error("--file and operations as arguments cannot be combined")
                        : run_file(session, flags, operations);
    if (from_input)
        return session->in_shell ? run_shell(session, flags, operations)
                                 : run_text(session, flags, operations, stdin, "standard input");
    return operations->add(operations->arg, argc, argv, false)
               ? operations->send(session, flags, operations->arg)
               : COMMAND_USAGE;
}
