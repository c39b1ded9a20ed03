/* data_end.c - compares the end of a backup with that of a surviving node. */
#include <tools/doctor/data_end.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <statemachine/statemachine.h>
#include <statemachine/statemachine_members.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct data_end data_end_of_backup(uint64_t cluster, const struct statemachine *sm)
{
    const raft_index applied = statemachine_applied(sm);
    return (struct data_end){ .cluster = cluster,
                              .timeline = statemachine_timeline(sm),
                              .last = { .index = applied, .term = statemachine_applied_term(sm) },
                              .applied = applied,
                              .revision = statemachine_applied_revision(sm) };
}

/* The ids come last: they have a fixed length, so a text that is cut off is noticed. */
void data_end_text(const struct data_end *end, char out[DATA_END_TEXT_MAX])
{
    snprintf(out, DATA_END_TEXT_MAX,
             "%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%" PRIu64 "-%d-%016" PRIx64 "-%016" PRIx64,
             end->last.term, end->last.index, end->applied, end->revision, end->is_restored,
             end->cluster, end->timeline);
}

/* Returns the text before the next dash, and moves *rest behind that dash. */
static struct slice next_field(const char **rest)
{
    struct slice field = slice_of(*rest, strcspn(*rest, "-"));
    *rest += field.size + ((*rest)[field.size] == '-');
    return field;
}

bool data_end_parse(const char *text, struct data_end *out)
{
    uint64_t is_restored = 0;
    bool is_whole = text_read_number(next_field(&text), &out->last.term) &&
                    text_read_number(next_field(&text), &out->last.index) &&
                    text_read_number(next_field(&text), &out->applied) &&
                    text_read_number(next_field(&text), &out->revision) &&
                    text_read_number(next_field(&text), &is_restored) &&
                    text_read_id(next_field(&text), &out->cluster) &&
                    text_read_id(slice_text(text), &out->timeline);
    out->is_restored = is_restored != 0;
    return is_whole;
}

static bool are_known_to_differ(uint64_t a, uint64_t b)
{
    return a != 0 && b != 0 && a != b;
}

/* An entry raises the revision by at most one, unless it is a restore's jump or an import. */
static bool has_jumped(const struct data_end *from, const struct data_end *to)
{
    return saturating_sub(to->revision, from->revision) >
           saturating_sub(to->applied, from->applied);
}

enum backup_verdict data_end_judge(const struct data_end *backup, const struct data_end *survivor)
{
    /* A restore or recovery keeps the timeline, and changes the cluster's id. */
    if (are_known_to_differ(backup->timeline, survivor->timeline))
        return VERDICT_UNRELATED;
    if (are_known_to_differ(backup->cluster, survivor->cluster))
        return VERDICT_RELATED;
    /* Two restores of one backup get the same id, but jump to revisions that are far apart. */
    if (survivor->is_restored && survivor->applied != 0 && survivor->revision == 0)
        return VERDICT_NEEDS_REVISION;
    if (survivor->is_restored && (has_jumped(survivor, backup) || has_jumped(backup, survivor)))
        return VERDICT_RELATED;
    /* The term counts first: a former leader can have many entries that were never committed
     * (the Raft paper, section 5.4.1). */
    if (!raft_is_before(survivor->last, backup->last))
        return VERDICT_NOT_LATER;
    bool knows_ids = survivor->cluster != 0 && survivor->timeline != 0 && backup->timeline != 0;
    return knows_ids ? VERDICT_LATER : VERDICT_RELATED;
}
