/* pull_record.h - the hidden file in which a folder records what pulls have put into it.  A pull
 * deletes nothing else.
 *
 *     prefix app/
 *     file db/host 98191a2b3c4d5e6f
 *     folder db
 *
 * A name belongs to the prefix above it, which was the last to pull it.  Spaces, '%' and bytes
 * outside printable ASCII are written as %XX.  A file has one or two stamps (listing.h). */
#ifndef CLI_FOLDER_PULL_RECORD_H
#define CLI_FOLDER_PULL_RECORD_H

#include <base/blob.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <cli/folder/listing.h>

#define PULL_RECORD_NAME ".holdfast-pulled"

struct pull_record {
    /* The names that our prefix, which is this listing's root, had when the record was read. */
    struct listing own;
    struct listing others; /* The value of each is its prefix. */
    struct blob *text;     /* The file's content, as we would write it. */
    bool exists, was_saved;
    bool is_foreign; /* We may not read it, or must not trust it.  So we never replace it. */
};

void pull_record_init(struct pull_record *record, struct slice prefix);
void pull_record_fini(struct pull_record *record);

/* Reads the record of the open folder `root`, if it has one. */
bool pull_record_read(struct pull_record *record, int root, struct error_text *why);
/* Makes `names` those of our prefix, atomically and durably.  Leaves out the foreign ones, and
 * files without a stamp.  Writes nothing if the record is right already, and removes an empty one.
 * On failure, the reason is in errno. */
bool pull_record_save(struct pull_record *record, int root, const struct listing *names);

#endif
