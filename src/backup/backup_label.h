/* backup_label.h - the facts about a backup that its state cannot show.  `holdfast backup` adds
 * them to the file as rows of the table `meta`. */
#ifndef BACKUP_BACKUP_LABEL_H
#define BACKUP_BACKUP_LABEL_H

#include <base/config/when.h>
#include <base/err.h>
#include <storage/state_store.h>
#include <wire/row_stream.h>

/* A field is 0 if it is unknown, and then has no row. */
struct backup_label {
    /* The state has all writes that were acknowledged before this time.  In an idle cluster, that
     * is long after the last write. */
    uint64_t current_ms;
    /* The highest revision in the folder from which the backup was made. */
    struct moment highest;
};

/* Returns true if the label's rows sort before `row`, a row of the state. */
bool backup_label_precedes(const struct stream_row *row);
MUST_CHECK enum err backup_label_encode(const struct backup_label *label,
                                        struct row_encoder *encoder);
/* Returns ERR_CORRUPT if the label in `store` is malformed. */
MUST_CHECK enum err backup_label_read(struct state_store *store, struct backup_label *out);

#endif
