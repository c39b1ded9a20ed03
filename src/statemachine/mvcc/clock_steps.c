/* clock_steps.c - keeps the list of steps in one row of TABLE_META, as decimal numbers. */
#include <statemachine/mvcc/clock_steps.h>

#include <base/arithmetic.h>
#include <base/encoding/text.h>
#include <base/slice.h>
#include <wire/checksum.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char STEPS_ROW[] = "clock_steps";
enum { STEP_TEXT_MAX = 64 };

void clock_steps_add(struct clock_steps *steps, struct clock_step step)
{
    if (steps->n == CLOCK_STEPS_MAX) {
        steps->forgotten_ms += steps->at[0].to_ms - steps->at[0].from_ms;
        steps->n--;
        memmove(steps->at, steps->at + 1, steps->n * sizeof *steps->at);
    }
    steps->at[steps->n++] = step;
    steps->is_unsaved = true;
}

void clock_steps_clear(struct clock_steps *steps)
{
    steps->is_unsaved |= steps->n > 0;
    steps->forgotten_ms = clock_steps_sum_ms(steps);
    steps->n = 0;
}

void clock_steps_save(struct clock_steps *steps, struct tables *tables)
{
    char text[(CLOCK_STEPS_MAX + 1) * STEP_TEXT_MAX];
    size_t size = 0;
    for (const struct clock_step *step = steps->at; step < steps->at + steps->n; step++)
        size += (size_t)snprintf(text + size, STEP_TEXT_MAX, "%" PRIu64 " %" PRIu64 " %" PRIu64 ";",
                                 step->revision, step->from_ms, step->to_ms);
    if (steps->forgotten_ms != 0)
        size += (size_t)snprintf(text + size, STEP_TEXT_MAX, "%" PRIu64 ".", steps->forgotten_ms);
    const struct slice row = size > 0 ? slice_of(text, size) : NO_ROW;
    tables_put_text(tables, STEPS_ROW, row);
    steps->checksum = size > 0 ? checksum(0, row) : 0;
    steps->is_unsaved = false;
}

static bool take_number(struct slice *text, char separator, uint64_t *number)
{
    const char *begin = text->data, *end = memchr(begin, separator, text->size);
    if (end == NULL)
        return false;
    size_t size = (size_t)(end - begin);
    *text = slice_of(end + 1, text->size - size - 1);
    return text_read_number(slice_of(begin, size), number);
}

enum err clock_steps_load(struct clock_steps *steps, struct tables *tables)
{
    struct slice text;
    enum err err = tables_get_text(tables, STEPS_ROW, &text);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    steps->checksum = checksum(0, text);
    for (uint64_t previous = 1; memchr(text.data, ';', text.size) != NULL;) {
        if (steps->n == CLOCK_STEPS_MAX)
            return ERR_CORRUPT;
        struct clock_step *step = &steps->at[steps->n++];
        if (!take_number(&text, ' ', &step->revision) || !take_number(&text, ' ', &step->from_ms) ||
            !take_number(&text, ';', &step->to_ms) || step->revision < previous)
            return ERR_CORRUPT;
        previous = step->revision;
    }
    if (text.size > 0 && !take_number(&text, '.', &steps->forgotten_ms))
        return ERR_CORRUPT;
    return text.size == 0 ? OK : ERR_CORRUPT;
}

uint64_t clock_steps_sum_ms(const struct clock_steps *steps)
{
    uint64_t sum_ms = steps->forgotten_ms;
    for (uint32_t i = 0; i < steps->n; i++)
        sum_ms += steps->at[i].to_ms - steps->at[i].from_ms;
    return sum_ms;
}

uint32_t clock_steps_span_of(const struct clock_steps *steps, uint64_t revision)
{
    uint32_t span = steps->n;
    while (span > 0 && steps->at[span - 1].revision >= revision)
        span--;
    return span;
}

bool clock_steps_is_ordered(const struct clock_steps *steps, uint32_t span)
{
    return span > 0 || steps->n < CLOCK_STEPS_MAX;
}

uint32_t clock_steps_go_back(const struct clock_steps *steps, uint64_t age_ms, uint64_t *time_ms)
{
    uint32_t span = steps->n;
    for (; span > 0 && steps->at[span - 1].to_ms + age_ms > *time_ms; span--) {
        age_ms = steps->at[span - 1].to_ms + age_ms - *time_ms;
        *time_ms = steps->at[span - 1].from_ms;
    }
    *time_ms = saturating_sub(*time_ms, age_ms);
    return span;
}
