/* operations.c - parses the operations and comparisons of a batch or a transaction from words.  For
 * example:
 *
 *       if KEY1 absent KEY2 revision = 58 then set KEY1 VALUE else get KEY1
 *
 * This has the two comparisons "KEY1 absent" and "KEY2 revision = 58", and one operation in each
 * branch.
 *
 * The syntax is the same for command-line arguments and for lines of input, except that a line has
 * only one operation for each section that it names.  Otherwise `set note please delete b`, whose
 * value lacks its quotes, would delete b.
 *
 * A value that lacks its quotes falls into several words, so any unexpected word may be part of a
 * secret.  Messages therefore give its `place`, such as "word 4", and never the word. */
#include <cli/txn/operations.h>

#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/slice.h>

#include <stdio.h>
#include <string.h>
#include <strings.h>

/* ---- one operation */

static bool read_bytes(struct word word, bool percent, struct holdfast_bytes *out,
                       struct error_text *why)
{
    struct slice bytes;
    bool ok = word_bytes(word, percent, &bytes, why);
    *out = holdfast_bytes(bytes.data, bytes.size);
    return ok;
}

static bool read_value(struct operations *all, struct word word, struct holdfast_bytes *out,
                       struct error_text *why)
{
    if (word_is_dash(word)) {
        all->n_dashes++;
        all->dash = out;
    }
    return read_bytes(word, false, out, why);
}

/* If `word` begins with `name`, such as "ttl=", stores the rest in *value and returns true. */
static bool is_option(struct word word, const char *name, struct word *value)
{
    if (strncasecmp(word.text, name, strlen(name)) != 0)
        return false;
    *value = word_after(word, strlen(name));
    return true;
}

/* Applies an option such as limit=10 to the list operation `op`. */
static bool read_list_option(struct word word, const char *place, bool percent,
                             struct holdfast_op *op, struct holdfast_op_extras *extras,
                             struct error_text *why)
{
    struct word value;
    op->extras = extras;
    if (is_option(word, "match=", &value))
        return read_bytes(value, percent, &extras->match, why);
    if (is_option(word, "delimiter=", &value))
        return read_bytes(value, percent, &extras->delimiter, why);
    if (is_option(word, "limit=", &value))
        return read_bytes(value, false, &op->value, why);
    return reject(
        why, "unexpected option after %s: a list may end with match=, delimiter= or limit=", place);
}

/* Applies an option that follows an operation, such as ttl=30s, to `op`. */
static bool read_option(struct operations *all, struct word word, const char *place,
                        struct holdfast_op *op, struct holdfast_op_extras *extras,
                        struct error_text *why)
{
    struct word value;
    bool pops = op->type == HOLDFAST_OP_POP;
    bool adds = op->type == HOLDFAST_OP_ADD || op->type == HOLDFAST_OP_ADD_WITHIN;
    if (pops && is_option(word, "to=", &value)) {
        op->extras = extras;
        return read_bytes(value, all->percent, &extras->to, why);
    }
    if (pops && is_option(word, "value=", &value))
        return read_value(all, value, &op->value, why);
    if (op->type == HOLDFAST_OP_LIST)
        return read_list_option(word, place, all->percent, op, extras, why);
    if (strlen(word.text) != word.size)
        return reject(why, "only keys and values can contain \\x00");
    if (is_option(word, "ttl=", &value)) {
        op->ttl_ms = HOLDFAST_TTL_KEEP;
        return word_is(value, "keep") ||
               value_duration(value.text, LEASE_TTL_MIN_MS, LEASE_TTL_MAX_MS, &op->ttl_ms, why) ||
               reject(why, "ttl: %s", why->text);
    }
    if (is_option(word, "lease=", &value)) {
        op->lease = value.text;
        return true;
    }
    if (adds && is_option(word, "min=", &value))
        extras->min = value.text;
    else if (adds && is_option(word, "max=", &value))
        extras->max = value.text;
    else
        return reject(
            why,
            "unexpected option after %s: an operation may end with ttl= or lease=, an add with "
            "min= or max=, and a pop with to= or value=",
            place);
    op->type = HOLDFAST_OP_ADD_WITHIN;
    op->extras = extras;
    return true;
}

/* Returns true if `word`, in the place of a key or a value, is rather what follows one that was
 * left out.  That is what `set a $UNSET ttl=30s` and `then delete $UNSET else delete b` come to. */
static bool follows_missing_operand(const struct operations *all, enum holdfast_op_type type,
                                    struct word word)
{
    struct word value;
    if (word.form != WORD_BARE)
        return false;
    if (type == HOLDFAST_OP_LIST &&
        (is_option(word, "match=", &value) || is_option(word, "delimiter=", &value) ||
         is_option(word, "limit=", &value)))
        return true;
    return (all->is_txn && word_is(word, "else")) || is_option(word, "ttl=", &value) ||
           is_option(word, "lease=", &value);
}

static int refuse_missing(const char *what, const char *name, const char *place,
                          struct error_text *why)
{
    return reject(why,
                  "%s of the %s at %s is missing; if a keyword or an option is meant as text, "
                  "quote it in a line, or put -- before the arguments",
                  what, name, place);
}

/* Parses one operation from the front of `words` into `op`, which may then point to `extras`.
 * Returns the number of words used, or 0 if they are invalid. */
static int read_operation(struct operations *all, int n, const struct word *words,
                          const char *place, struct holdfast_op *op,
                          struct holdfast_op_extras *extras, struct error_text *why)
{
    const char *where = all->is_txn ? "in a transaction" : "in a batch";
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
        if (!word_is(words[0], kinds[i].name))
            continue;
        if (n < kinds[i].words)
            return reject(why, "%s %s takes %s", kinds[i].name, where, kinds[i].takes);
        for (int k = 1; k < kinds[i].words; k++)
            if (follows_missing_operand(all, kinds[i].type, words[k]))
                return refuse_missing(k == 1 ? "the key" : "the value", kinds[i].name, place, why);
        memset(op, 0, sizeof *op);
        memset(extras, 0, sizeof *extras);
        op->type = kinds[i].type;
        struct word key = words[kinds[i].words > 1 ? 1 : 0];
        /* A batch accepts this spelling because the `delete` command does. */
        if (op->type == HOLDFAST_OP_DELETE && !word_is_literal(key) &&
            is_option(key, "--prefix=", &key))
            op->type = HOLDFAST_OP_DELETE_PREFIX;
        if (kinds[i].words > 1 && !read_bytes(key, all->percent, &op->key, why))
            return 0;
        if (op->type == HOLDFAST_OP_DELETE_PREFIX && op->key.size == 0)
            return reject(
                why,
                "an empty prefix %s would delete every key; if that is intended, use delete-all",
                where);
        if (kinds[i].words == 3 && !read_value(all, words[2], &op->value, why))
            return 0;
        int taken = kinds[i].words;
        for (; taken < n && words[taken].form != WORD_QUOTED &&
               strchr(words[taken].text, '=') != NULL;
             taken++)
            if (!read_option(all, words[taken], place, op, extras, why))
                return 0;
        return taken;
    }
    return reject(why,
                  "%s is not an operation %s: use set, get, delete, "
                  "delete-prefix, delete-all, add, "
                  "list, append, pop or touch",
                  place, where);
}

/* ---- comparisons */

static bool read_relation(struct word word, enum holdfast_relation *out)
{
    static const char *const names[][2] = { { "=", "eq" },   { "!=", "ne" }, { "<", "lt" },
                                            { "<=", "lte" }, { ">", "gt" },  { ">=", "gte" } };
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (word_is(word, names[i][0]) || word_is(word, names[i][1])) {
            *out = (enum holdfast_relation)i;
            return true;
        }
    }
    return false;
}

static bool read_aspect(struct word word, enum holdfast_aspect *out)
{
    static const char *const names[] = { "exists",          "absent",  "value",    "revision",
                                         "create_revision", "version", "unleased", "number",
                                         "count",           "leased" };
    for (unsigned i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (word_is(word, names[i])) {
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

static int refuse_comparison(const char *place, struct error_text *why)
{
    return reject(why,
                  "invalid comparison at %s; write \"KEY exists\", \"KEY absent\", "
                  "\"KEY leased\", \"KEY unleased\", "
                  "or \"KEY revision = 58\" with value, revision, create_revision, version, "
                  "number or count, and one of = != lt lte gt gte",
                  place);
}

/* Parses the numeric operand of a comparison.  The operand may be negative only for
 * HOLDFAST_HAS_NUMBER, and is then stored in two's complement. */
static bool read_operand(struct word word, enum holdfast_aspect aspect, uint64_t *out)
{
    if (aspect != HOLDFAST_HAS_NUMBER)
        return slice_number(slice_of(word.text, word.size), out);
    bool negative = word.text[0] == '-';
    struct word digits = word_after(word, negative ? 1 : 0);
    uint64_t magnitude;
    uint64_t magnitude_max = negative ? (uint64_t)INT64_MAX + 1 : INT64_MAX;
    if (!slice_number(slice_of(digits.text, digits.size), &magnitude) || magnitude > magnitude_max)
        return false;
    *out = negative ? 0 - magnitude : magnitude;
    return true;
}

static bool is_unquoted(struct word word, const char *keyword)
{
    return word.form != WORD_QUOTED && word_is(word, keyword);
}

/* Returns true if words[0] is `keyword`, and not a key of that name.  It is a key if the next word
 * names something to compare, such as "value" or "revision". */
static bool is_keyword(int n, const struct word *words, const char *keyword)
{
    enum holdfast_aspect aspect;
    return is_unquoted(words[0], keyword) && (n == 1 || !read_aspect(words[1], &aspect));
}

/* Parses one comparison from the front of `words`, such as `KEY absent`, `KEY revision = 58` or
 * `each PREFIX value = x`.  Returns the number of words used, or 0 if they are invalid. */
static int read_comparison(int n, const struct word *words, const char *place, bool percent,
                           struct holdfast_comparison *out, struct error_text *why)
{
    /* Skip the optional "and" that joins two comparisons. */
    if (n > 1 && is_keyword(n, words, "and")) {
        int rest = read_comparison(n - 1, words + 1, place, percent, out, why);
        return rest > 0 ? rest + 1 : 0;
    }
    enum { KEY, ASPECT, RELATION, OPERAND };
    enum holdfast_aspect aspect;
    bool has_each = n > 2 && is_unquoted(words[0], "each") && read_aspect(words[2], &aspect);
    int skipped = has_each ? 1 : 0;
    const struct word *parts = words + skipped;
    int n_parts = n - skipped;
    memset(out, 0, sizeof *out);
    if (n_parts <= ASPECT || !read_aspect(parts[ASPECT], &out->aspect))
        return refuse_comparison(place, why);
    out->is_prefix = has_each || out->aspect == HOLDFAST_HAS_COUNT;
    int last_part = ASPECT;
    if (has_operand(out->aspect)) {
        last_part = OPERAND;
        if (n_parts <= OPERAND || !read_relation(parts[RELATION], &out->relation))
            return refuse_comparison(place, why);
        if (parts[OPERAND].form == WORD_BARE &&
            (word_is(parts[OPERAND], "then") || word_is(parts[OPERAND], "else")))
            return refuse_missing("the operand", "comparison", place, why);
        bool is_value = out->aspect == HOLDFAST_HAS_VALUE;
        if (is_value && !read_bytes(parts[OPERAND], false, &out->value, why))
            return 0;
        if (!is_value && !read_operand(parts[OPERAND], out->aspect, &out->number))
            return reject(why,
                          "the operand after %s is not a number and cannot be compared with a %s",
                          place, parts[ASPECT].text);
    }
    if (!read_bytes(parts[KEY], percent, &out->key, why))
        return 0;
    return skipped + last_part + 1;
}

/* ---- words */

/* A transaction has the sections "if", "then" and "else", in this order.  If words[0] names a
 * section after the current one, starts that section and returns true.  Returns false for any other
 * word, such as an "if" that follows "then". */
static bool take_section(struct operations *all, int n, const struct word *words)
{
    static const char *const sections[SECTIONS] = { "", "if", "then", "else" };
    for (enum section section = IF; section < SECTIONS; section++) {
        bool is_named = all->section == IF ? is_keyword(n, words, sections[section])
                                           : is_unquoted(words[0], sections[section]);
        if (section > all->section && is_named) {
            all->section = section;
            return true;
        }
    }
    return false;
}

static int add_one(struct operations *all, int n, const struct word *words, const char *place,
                   struct error_text *why)
{
    size_t n_ops = all->n[THEN] + all->n[ELSE];
    if (all->section == NONE)
        return reject(why, "a transaction begins with \"if\" or \"then\", not with \"%s\"",
                      text_unless_secret(words[0].text));
    if (all->n[IF] + n_ops == BATCH_OPS_MAX)
        return reject(why,
                      all->is_txn ? "a transaction has at most %d comparisons and operations"
                                  : "a batch has at most %d operations",
                      BATCH_OPS_MAX);
    int taken =
        all->section == IF
            ? read_comparison(n, words, place, all->percent, &all->comparisons[all->n[IF]], why)
            : read_operation(all, n, words, place, &all->ops[n_ops], &all->extras[n_ops], why);
    if (taken > 0)
        all->lines[all->section][all->n[all->section]++] = all->line;
    return taken;
}

bool operations_add(struct operations *all, int n, const struct word *words, bool is_line,
                    struct error_text *why)
{
    bool has_section = false, follows_operation = false;
    for (int i = 0, taken; i < n; i += taken) {
        char place[32];
        snprintf(place, sizeof place, "word %d", i + 1);
        bool lacks_comparison = all->section == IF && all->n[IF] == 0;
        bool is_section = all->is_txn && take_section(all, n - i, words + i);
        /* A comment or an unset variable has swallowed the condition. */
        if (is_section && lacks_comparison)
            return reject(why,
                          "no comparison follows \"if\"; without a condition, begin with \"then\"");
        if (is_line && follows_operation && !(is_section && has_section))
            return reject(
                why, "one operation per line: unexpected word %d; a value with spaces needs quotes",
                i + 1);
        taken = is_section ? 1 : add_one(all, n - i, words + i, place, why);
        if (taken == 0)
            return false;
        has_section |= is_section;
        follows_operation = !is_section && all->section != IF;
    }
    return true;
}
