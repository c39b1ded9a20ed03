/* source_message.c - each refusal ends with flags that name exactly one state. */
#include <backup/source_message.h>

#include <backup/backup_listing.h>
#include <backup/backup_segment.h>
#include <base/encoding/text.h>
#include <base/error_text.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum { RUNS_OFFERED_MAX = 4 };

enum err source_message_add(struct backup_source *source, enum err err, const char *format, ...)
{
    struct error_text clause;
    va_list args;
    va_start(args, format);
    vsnprintf(clause.text, sizeof clause.text, format, args);
    va_end(args);
    text_append(source->file.message.text, sizeof source->file.message, "; ", clause.text);
    return err;
}

#define SAY(source, ...) source_message_add(source, ERR_BAD_REQUEST, __VA_ARGS__)

static void offer(struct backup_source *source, const char *what, const struct backup_run *run,
                  struct moment moment)
{
    SAY(source, "%s revision %s, with --run=%" PRIu64 " --at=%" PRIu64, what, MOMENT_TEXT(moment),
        run->name.number, moment.revision);
}

enum err source_message_offer(struct backup_source *source, enum err err, struct moment moment)
{
    offer(source, "the last moment that can be restored is", source->chosen, moment);
    return err;
}

static void offer_runs(struct backup_source *source)
{
    unsigned n_offered = 0;
    for (size_t i = source->listing.n_runs; i-- > 0 && n_offered < RUNS_OFFERED_MAX;) {
        const struct backup_run *run = &source->listing.runs[i];
        if (run->n_checkpoints == 0)
            continue;
        SAY(source, "--run=%" PRIu64 " begins at revision %s and ends at revision %s",
            run->name.number, MOMENT_TEXT(run->first), MOMENT_TEXT(run->last));
        n_offered++;
    }
}

/* Offers the state at the last covered time before the requested one.  Returns false if there is
 * none. */
static bool offer_earlier_time(struct backup_source *source)
{
    const struct backup_run *best_run = NULL;
    const struct segment *best = NULL;
    for (size_t r = 0; r < source->listing.n_runs; r++) {
        const struct backup_run *run = &source->listing.runs[r];
        if (run->n_checkpoints == 0 || (source->run != 0 && source->run != run->name.number))
            continue;
        for (size_t i = 0; i < run->n_segments; i++) {
            const uint64_t end_ms = run->segments[i].end_ms;
            if (end_ms < source->when.value && (best == NULL || end_ms >= best->end_ms)) {
                best = &run->segments[i];
                best_run = run;
            }
        }
    }
    if (best == NULL)
        return false;
    SAY(source, "the last covered time before it is %s", TIME_TEXT(best->end_ms));
    offer(source, "that is", best_run, best->last);
    return true;
}

static void offer_targets(struct backup_source *source, const struct backup_choice *choice)
{
    for (size_t i = 0; i < choice->n; i++) {
        const struct backup_target *target = &choice->targets[i];
        if (source->when.kind == WHEN_TIME)
            offer(source, "one is at or after", target->run, target->before);
        else
            SAY(source, "one is --run=%" PRIu64 " --at=%" PRIu64, target->run->name.number,
                source->when.value);
    }
}

enum err source_message_refuse(struct backup_source *source, const struct backup_choice *choice)
{
    char number[TEXT_NUMBER_MAX];
    const char *folder = source->folder;
    const bool is_time = source->when.kind == WHEN_TIME;
    const char *at =
        is_time ? TIME_TEXT(source->when.value) : text_number(source->when.value, number).data;
    bool has_offered = false;
    switch (choice->verdict) {
    case CHOICE_NO_SUCH_RUN:
        SAY(source, "%s has no %s", folder, source->run != 0 ? "such run" : "run");
        break;
    case CHOICE_MIXED:
        return SAY(source,
                   "%s mixes the runs of different backups; give --run with a number that only one "
                   "has, or move the head and the runs of one backup to a directory of their own",
                   folder);
    case CHOICE_AMBIGUOUS:
        SAY(source, "--at=%s names several states in %s, because %s", at, folder,
            choice->targets[0].run == choice->targets[1].run ? "the cluster's clock was set back"
                                                             : "runs overlap");
        offer_targets(source, choice);
        has_offered = true;
        break;
    case CHOICE_CONTESTED:
        SAY(source,
            "it is unclear which run of %s is the current one: two clusters were saved to it, or "
            "files are missing; choose a run",
            folder);
        break;
    case CHOICE_UNFINISHED:
        SAY(source,
            "the newest run of %s has no checkpoint: it is unfinished, or files are missing",
            folder);
        break;
    case CHOICE_UNRELATED:
        SAY(source,
            "the newest run of %s is unrelated to earlier ones: the cluster may have started empty "
            "after losing its data; choose a run, or remove those that are not needed",
            folder);
        break;
    default:
        SAY(source, "%s does not cover --at=%s", folder, at);
        has_offered = is_time && offer_earlier_time(source);
    }
    if (!has_offered)
        offer_runs(source);
    return SAY(source, "see what is covered: holdfast doctor --backup=%s", SHELL_WORD(folder));
}
