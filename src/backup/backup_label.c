/* backup_label.c - stores each field of a label as a row with a decimal number. */
#include <backup/backup_label.h>

#include <base/encoding/text.h>
#include <base/slice.h>
#include <storage/snapshot/state_stream.h>

enum { LABEL_ROWS = 3 };
/* A stream needs its rows in ascending order. */
static const char *const row_names[LABEL_ROWS] = {
    META_LABEL_PREFIX "current_ms",
    META_LABEL_PREFIX "highest_revision",
    META_LABEL_PREFIX "highest_time_ms",
};

bool backup_label_precedes(const struct stream_row *row)
{
    return row->table != TABLE_META || slice_compare(row->key, slice_text(META_LABEL_PREFIX)) > 0;
}

enum err backup_label_encode(const struct backup_label *label, struct row_encoder *encoder)
{
    const uint64_t values[LABEL_ROWS] = { label->current_ms, label->highest.revision,
                                          label->highest.time_ms };
    enum err err = OK;
    for (size_t i = 0; i < LABEL_ROWS && err == OK; i++) {
        char digits[TEXT_NUMBER_MAX];
        const struct stream_row row = { TABLE_META, slice_text(row_names[i]),
                                        text_number(values[i], digits) };
        if (values[i] != 0)
            err = row_encoder_add(encoder, &row);
    }
    return err;
}

static enum err read_number(struct state_store *store, const char *name, uint64_t *out)
{
    struct slice text;
    enum err err = store->ops->get(store, TABLE_META, slice_text(name), &text);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    /* A restored cluster counts on from the highest revision. */
    return text_read_number(text, out) && *out <= INT64_MAX / 2 ? OK : ERR_CORRUPT;
}

enum err backup_label_read(struct state_store *store, struct backup_label *out)
{
    uint64_t values[LABEL_ROWS] = { 0 };
    enum err err = store->ops->read_begin(store);
    if (err != OK)
        return err;
    for (size_t i = 0; i < LABEL_ROWS && err == OK; i++)
        err = read_number(store, row_names[i], &values[i]);
    store->ops->read_end(store);
    *out = (struct backup_label){ values[0], { values[1], values[2] } };
    return err;
}
