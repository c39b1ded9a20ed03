/* txn_command.c - `holdfast txn`: operations that depend on comparisons.
 *
 *     if lock absent a revision = 58 then set lock me else get lock
 *
 * The words are the same as arguments and in lines, which may end anywhere between comparisons and
 * operations. */
#include "operations.h"

#include <holdfast/blob.h>

#include <stdlib.h>
#include <string.h>

enum section { NONE, IF, THEN, ELSE, SECTIONS };

struct txn {
    struct holdfast_comparison comparisons[BATCH_OPS_MAX];
    struct holdfast_op ops[BATCH_OPS_MAX]; /* the THEN branch, followed by the ELSE branch */
    struct holdfast_op_extras extras[BATCH_OPS_MAX];
    size_t n[SECTIONS];
    enum section section;
    bool percent;
};

static const char *const sections[SECTIONS] = { "", "if", "then", "else" };

/* ---- comparisons */

static bool read_relation(const char *word, enum holdfast_relation *out)
{
    static const char *const names[][2] = { { "=", "eq" },   { "!=", "ne" }, { "<", "lt" },
                                            { "<=", "lte" }, { ">", "gt" },  { ">=", "gte" } };
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(word, names[i][0]) == 0 || strcmp(word, names[i][1]) == 0) {
            *out = (enum holdfast_relation)i;
            return true;
        }
    }
    return false;
}

static bool read_aspect(const char *word, enum holdfast_aspect *out)
{
    static const char *const names[] = { "exists",
                                         "absent",
                                         "value",
                                         "revision",
                                         "create_revision",
                                         "version",
                                         [HOLDFAST_HAS_NUMBER] = "number",
                                         "count" };
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (names[i] != NULL && strcmp(word, names[i]) == 0) {
            *out = (enum holdfast_aspect)i;
            return true;
        }
    }
    return false;
}

static int refuse_comparison(const char *key)
{
    usage_error("invalid comparison for the key \"%.100s\"; write \"KEY exists\", \"KEY absent\", "
                "or \"KEY revision = 58\" with value, revision, create_revision, version, "
                "number or count, and one of = != lt lte gt gte",
                key);
    return 0;
}

/* The same as operation_read. */
static int read_comparison(int n, char **words, bool percent, struct holdfast_comparison *out)
{
    enum holdfast_aspect aspect;
    /* Natural to write, but redundant: all must hold.  It may also be a key. */
    if (strcmp(words[0], "and") == 0 && n > 1 && !read_aspect(words[1], &aspect)) {
        int rest = read_comparison(n - 1, words + 1, percent, out);
        return rest > 0 ? rest + 1 : 0;
    }
    int each = strcmp(words[0], "each") == 0 && n > 2, taken = each + 2;
    memset(out, 0, sizeof *out);
    if (n < taken || !read_aspect(words[each + 1], &out->aspect))
        return refuse_comparison(words[n > each ? each : 0]);
    out->is_prefix = each || out->aspect == HOLDFAST_HAS_COUNT;
    if (out->aspect >= HOLDFAST_HAS_VALUE) {
        taken += 2;
        if (n < taken || !read_relation(words[each + 2], &out->relation))
            return refuse_comparison(words[each]);
        out->value = holdfast_text(words[each + 3]);
    }
    if (out->aspect > HOLDFAST_HAS_VALUE) {
        bool is_signed = out->aspect == HOLDFAST_HAS_NUMBER;
        bool negative = is_signed && words[each + 3][0] == '-';
        if (!slice_number(slice_text(words[each + 3] + negative), &out->number) ||
            (is_signed && out->number > (uint64_t)INT64_MAX + negative)) {
            usage_error("\"%.100s\" is not a number and cannot be compared with a %s",
                        words[each + 3], words[each + 1]);
            return 0;
        }
        out->number = negative ? 0 - out->number : out->number;
        out->value = holdfast_bytes(NULL, 0);
    }
    return client_key(words[each], percent, &out->key) ? taken : 0;
}

/* ---- words */

/* A section's name may precede any comparison or operation; they come in order. */
static bool take_section(struct txn *txn, const char *word)
{
    for (enum section section = IF; section < SECTIONS; section++) {
        if (section > txn->section && strcmp(word, sections[section]) == 0) {
            txn->section = section;
            return true;
        }
    }
    return false;
}

static int add_one(struct txn *txn, int n, char **words)
{
    size_t n_ops = txn->n[THEN] + txn->n[ELSE];
    if (txn->section == NONE) {
        usage_error("a transaction begins with \"if\" or \"then\", not with \"%.100s\"", words[0]);
        return 0;
    }
    if (txn->n[IF] + n_ops == BATCH_OPS_MAX) {
        usage_error("a transaction has at most %d comparisons and operations", BATCH_OPS_MAX);
        return 0;
    }
    int taken = txn->section == IF
                    ? read_comparison(n, words, txn->percent, &txn->comparisons[txn->n[IF]])
                    : operation_read(n, words, "in a transaction", txn->percent, &txn->ops[n_ops],
                                     &txn->extras[n_ops]);
    txn->n[txn->section] += taken > 0;
    return taken;
}

static bool add(void *arg, int n, char **words, bool is_line)
{
    struct txn *txn = arg;
    size_t before[SECTIONS];
    enum section section = txn->section;
    (void)is_line;
    memcpy(before, txn->n, sizeof before);
    for (int i = 0, taken; i < n; i += taken) {
        taken = take_section(txn, words[i]) ? 1 : add_one(txn, n - i, words + i);
        if (taken == 0) {
            memcpy(txn->n, before, sizeof before);
            txn->section = section;
            return false;
        }
    }
    return true;
}

/* ---- the response */

static void print(const struct client_flags *flags, const struct holdfast_result *result)
{
    puts(result->succeeded ? "all comparisons hold" : "a comparison does not hold");
    operations_print(flags, result);
}

/* Like a condition, so that scripts can say: if holdfast txn ...; then ... */
static int show(struct session *session, const struct client_flags *flags,
                struct holdfast_result *result)
{
    bool failed = result->error == HOLDFAST_OK && !result->succeeded;
    int status = client_show(session, flags, result, print);
    return failed ? COMMAND_NOT_FOUND : status;
}

static int send_txn(struct session *session, const struct client_flags *flags, void *arg)
{
    const struct txn *txn = arg;
    struct holdfast_txn request = HOLDFAST_TXN_INIT;
    if (txn->section == NONE)
        return usage_error("the transaction is empty; write it like: holdfast txn if lock absent "
                           "then set lock me");
    request.comparisons = txn->comparisons;
    request.n_comparisons = txn->n[IF];
    request.then_ops = txn->ops;
    request.n_then = txn->n[THEN];
    request.else_ops = txn->ops + txn->n[THEN];
    request.n_else = txn->n[ELSE];
    return show(session, flags, holdfast_txn(session->db, &request, &session->call));
}

static int send_json(struct session *session, const struct client_flags *flags,
                     struct holdfast_bytes json)
{
    return show(session, flags, holdfast_txn_json(session->db, json, &session->call));
}

int client_txn(struct session *session, const struct client_flags *flags, int argc, char **argv)
{
    struct txn *txn = calloc(1, sizeof *txn);
    if (txn == NULL)
        return usage_error("out of memory");
    txn->percent = flags->percent;
    struct operations operations = { .name = "txn",
                                     .syntax = "if KEY absent, then set KEY VALUE, else get KEY, "
                                               "in one or more lines",
                                     .add = add,
                                     .send = send_txn,
                                     .send_json = send_json,
                                     .arg = txn };
    int status = operations_run(session, flags, &operations, argc, argv);
    free(txn);
    return status;
}
