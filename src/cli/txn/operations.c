/* operations.c - parses the operations and comparisons of a batch or a transaction from words.  For
 * example:
 *
 *       if KEY1 absent KEY2 revision = 58 then set KEY1 VALUE else get KEY1
 *
 * This has the two comparisons "KEY1 absent" and "KEY2 revision = 58", and one operation in each
 * branch.
 *
 * The syntax is the same for command-line arguments and for lines of input.  A transaction may
 * break its lines between any two comparisons or operations.  A batch has one operation per
 * line.
 *
 * A value that lacks its quotes falls into several words, so any unexpected word may be part of a
 * secret.  Messages therefore give its `place`, such as "word 4 of line 2", and never the word. */
#include <cli/txn/operations.h>

#include <base/config/command_line.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <cli/session/output.h>

#include <stdio.h>
#include <string.h>

/* ---- one operation */

/* Returns true for `delete --prefix=PREFIX`, and advances *word to the prefix.  A batch accepts
 * this spelling because the `delete` command does. */
static bool strip_prefix_flag(struct holdfast_op *op, char **word)
{
    static const char flag[] = "--prefix=";
    if (op->type != HOLDFAST_OP_DELETE || strncmp(*word, flag, sizeof flag - 1) != 0)
        return false;
    *word += sizeof flag - 1;
    return true;
}

/* Applies an option such as limit=10 to the list operation `op`.  `name` is the part before the =,
 * and `text` the part after it.  Prints an error and returns false if the option is invalid. */
static bool read_list_option(struct slice name, char *text, const char *place, bool percent,
                             struct holdfast_op *op, struct holdfast_op_extras *extras)
{
    op->extras = extras;
    if (slice_equal(name, slice_text("match")))
        return client_key(text, percent, &extras->match);
    if (slice_equal(name, slice_text("delimiter")))
        return client_key(text, percent, &extras->delimiter);
    if (!slice_equal(name, slice_text("limit")))
        return print_failure(
            "unexpected option after %s: a list may end with match=, delimiter= or limit=", place);
    op->value = holdfast_text(text);
    return true;
}

/* Applies an option that follows an operation, such as ttl=30s, to `op`.  Prints an error and
 * returns false if the option is invalid. */
static bool read_option(char *word, const char *place, bool percent, struct holdfast_op *op,
                        struct holdfast_op_extras *extras)
{
    char *text = strchr(word, '=') + 1;
    struct error_text why;
    const struct slice name = slice_of(word, (size_t)(text - word) - 1);
    bool pops = op->type == HOLDFAST_OP_POP;
    bool adds = op->type == HOLDFAST_OP_ADD || op->type == HOLDFAST_OP_ADD_WITHIN;
    if (pops && slice_equal(name, slice_text("to"))) {
        op->extras = extras;
        return client_key(text, percent, &extras->to);
    }
    if (op->type == HOLDFAST_OP_LIST)
        return read_list_option(name, text, place, percent, op, extras);
    if (slice_equal(name, slice_text("ttl"))) {
        op->ttl_ms = HOLDFAST_TTL_KEEP;
        if (strcmp(text, "keep") == 0 ||
            value_duration(text, LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS, &op->ttl_ms, &why))
            return true;
        return print_failure("ttl: %s", why.text);
    }
    if (slice_equal(name, slice_text("lease"))) {
        op->lease = text;
    } else if (adds &&
               (slice_equal(name, slice_text("min")) || slice_equal(name, slice_text("max")))) {
        if (slice_equal(name, slice_text("min")))
            extras->min = text;
        else
            extras->max = text;
        op->type = HOLDFAST_OP_ADD_WITHIN;
        op->extras = extras;
    } else if (pops && slice_equal(name, slice_text("value"))) {
        op->value = holdfast_text(text);
    } else {
        return print_failure(
            "unexpected option after %s: an operation may end with ttl= or lease=, an add with "
            "min= or max=, and a pop with to= or value=",
            place);
    }
    return true;
}

/* Parses one operation from the front of `words` into `op`, which may then point to `extras`.
 * Returns the number of words used, or prints an error and returns 0.  `where` is "in a batch" or
 * "in a transaction", for the messages. */
static int read_operation(int n, char **words, const char *where, const char *place, bool percent,
                          struct holdfast_op *op, struct holdfast_op_extras *extras)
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
        { "delete-all", "nothing", HOLDFAST_OP_DELETE_ALL, 1 },
        { "add", "a key and a number", HOLDFAST_OP_ADD, 3 },
        { "list", "a prefix", HOLDFAST_OP_LIST, 2 },
        { "append", "a prefix and a value", HOLDFAST_OP_APPEND, 3 },
        { "pop", "a prefix", HOLDFAST_OP_POP, 2 },
        { "touch", "a key", HOLDFAST_OP_TOUCH, 2 },
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(kinds[i].name, words[0]) != 0)
            continue;
        if (n < kinds[i].words)
            return print_failure("%s %s takes %s", words[0], where, kinds[i].takes);
        memset(op, 0, sizeof *op);
        memset(extras, 0, sizeof *extras);
        op->type = kinds[i].type;
        if (strip_prefix_flag(op, &words[1]))
            op->type = HOLDFAST_OP_DELETE_PREFIX;
        if (kinds[i].words > 1 && !client_key(words[1], percent, &op->key))
            return 0;
        if (op->type == HOLDFAST_OP_DELETE_PREFIX && op->key.size == 0)
            return print_failure(
                "an empty prefix %s would delete every key; if that is intended, use delete-all",
                where);
        if (kinds[i].words == 3)
            op->value = holdfast_text(words[2]);
        int taken = kinds[i].words;
        for (; taken < n && strchr(words[taken], '=') != NULL; taken++)
            if (!read_option(words[taken], place, percent, op, extras))
                return 0;
        return taken;
    }
    return print_failure("%s is not an operation %s: use set, get, delete, "
                         "delete-prefix, delete-all, add, "
                         "list, append, pop or touch",
                         place, where);
}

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
    static const char *const names[] = { "exists",          "absent",  "value",    "revision",
                                         "create_revision", "version", "unleased", "number",
                                         "count",           "leased" };
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(word, names[i]) == 0) {
            *out = (enum holdfast_aspect)i;
            return true;
        }
    }
    return false;
}

static bool has_operand(enum holdfast_aspect aspect)
{
    return aspect != HOLDFAST_IS_PRESENT && aspect != HOLDFAST_IS_ABSENT &&
           aspect != HOLDFAST_IS_LEASED && aspect != HOLDFAST_IS_UNLEASED;
}

static int refuse_comparison(const char *place)
{
    return print_failure("invalid comparison at %s; write \"KEY exists\", \"KEY absent\", "
                         "\"KEY leased\", \"KEY unleased\", "
                         "or \"KEY revision = 58\" with value, revision, create_revision, version, "
                         "number or count, and one of = != lt lte gt gte",
                         place);
}

/* Parses the numeric operand of a comparison.  The operand may be negative only for
 * HOLDFAST_HAS_NUMBER, and is then stored in two's complement. */
static bool read_operand(const char *word, enum holdfast_aspect aspect, uint64_t *out)
{
    if (aspect != HOLDFAST_HAS_NUMBER)
        return slice_number(slice_text(word), out);
    bool negative = word[0] == '-';
    uint64_t magnitude;
    uint64_t magnitude_max = negative ? (uint64_t)INT64_MAX + 1 : INT64_MAX;
    if (!slice_number(slice_text(negative ? word + 1 : word), &magnitude) ||
        magnitude > magnitude_max)
        return false;
    *out = negative ? 0 - magnitude : magnitude;
    return true;
}

/* Parses one comparison from the front of `words`, such as `KEY absent`, `KEY revision = 58` or
 * `each PREFIX value = x`.  Returns the number of words used, or prints an error and returns 0. */
static int read_comparison(int n, char **words, const char *place, bool percent,
                           struct holdfast_comparison *out)
{
    enum holdfast_aspect aspect;
    /* Skip the optional "and" that joins two comparisons.  But a key may be named "and" too.
     * The word is a key if the next word names something to compare, such as "value" or
     * "revision". */
    bool is_conjunction = strcmp(words[0], "and") == 0 && n > 1 && !read_aspect(words[1], &aspect);
    if (is_conjunction) {
        int rest = read_comparison(n - 1, words + 1, place, percent, out);
        return rest > 0 ? rest + 1 : 0;
    }
    enum { KEY, ASPECT, RELATION, OPERAND };
    bool has_each = strcmp(words[0], "each") == 0 && n > 2;
    int skipped = has_each ? 1 : 0;
    char **parts = words + skipped;
    int n_parts = n - skipped;
    memset(out, 0, sizeof *out);
    if (n_parts <= ASPECT || !read_aspect(parts[ASPECT], &out->aspect))
        return refuse_comparison(place);
    out->is_prefix = has_each || out->aspect == HOLDFAST_HAS_COUNT;
    int last_part = ASPECT;
    if (has_operand(out->aspect)) {
        last_part = OPERAND;
        if (n_parts <= OPERAND || !read_relation(parts[RELATION], &out->relation))
            return refuse_comparison(place);
        if (out->aspect == HOLDFAST_HAS_VALUE)
            out->value = holdfast_text(parts[OPERAND]);
        else if (!read_operand(parts[OPERAND], out->aspect, &out->number))
            return print_failure(
                "the operand after %s is not a number and cannot be compared with a %s", place,
                parts[ASPECT]);
    }
    if (!client_key(parts[KEY], percent, &out->key))
        return 0;
    return skipped + last_part + 1;
}

/* ---- words */

/* A transaction has the sections "if", "then" and "else", in this order.  If `word` names a section
 * after the current one, starts that section and returns true.  Returns false for any other word,
 * such as an "if" that follows "then". */
static bool take_section(struct operations *all, const char *word)
{
    static const char *const sections[SECTIONS] = { "", "if", "then", "else" };
    for (enum section section = IF; section < SECTIONS; section++) {
        if (section > all->section && strcmp(word, sections[section]) == 0) {
            all->section = section;
            return true;
        }
    }
    return false;
}

enum { PLACE_MAX = 64 };

static const char *place_of(const struct operations *all, int index, char out[PLACE_MAX])
{
    if (all->line == 0)
        snprintf(out, PLACE_MAX, "word %d", index + 1);
    else
        snprintf(out, PLACE_MAX, "word %d of line %zu", index + 1, all->line);
    return out;
}

static int add_one(struct operations *all, int n, char **words, const char *place)
{
    size_t n_ops = all->n[THEN] + all->n[ELSE];
    if (all->section == NONE)
        return print_failure("a transaction begins with \"if\" or \"then\", not with \"%s\"",
                             text_unless_secret(words[0]));
    if (all->n[IF] + n_ops == BATCH_OPS_MAX)
        return print_failure(all->is_txn ? "a transaction has at most %d comparisons and operations"
                                         : "a batch has at most %d operations",
                             BATCH_OPS_MAX);
    const char *where = all->is_txn ? "in a transaction" : "in a batch";
    int taken = all->section == IF
                    ? read_comparison(n, words, place, all->percent, &all->comparisons[all->n[IF]])
                    : read_operation(n, words, where, place, all->percent, &all->ops[n_ops],
                                     &all->extras[n_ops]);
    if (taken > 0)
        all->n[all->section]++;
    return taken;
}

bool operations_add(struct operations *all, int n, char **words, bool is_line)
{
    char place[PLACE_MAX];
    size_t before[SECTIONS];
    enum section section = all->section;
    memcpy(before, all->n, sizeof before);
    for (int i = 0, taken; i < n; i += taken) {
        taken = all->is_txn && take_section(all, words[i])
                    ? 1
                    : add_one(all, n - i, words + i, place_of(all, i, place));
        if (taken > 0 && taken < n && is_line && !all->is_txn)
            taken = print_failure(
                "one operation per line: unexpected %s; a value with spaces needs quotes",
                place_of(all, taken, place));
        if (taken == 0) {
            memcpy(all->n, before, sizeof before);
            all->section = section;
            return false;
        }
    }
    return true;
}
