/* backup_writer.h - writes a full backup with its label to a file or a pipe.  The state comes from
 * a node's snapshot, or from one moment of a folder.
 *
 * Readers refuse a backup without its trailer.  The writer adds the trailer only after all checks,
 * so even a pipe never receives a complete backup from a command that fails. */
#ifndef BACKUP_BACKUP_WRITER_H
#define BACKUP_BACKUP_WRITER_H

#include <backup/backup_checksums.h>
#include <backup/backup_label.h>
#include <backup/backup_source.h>
#include <base/err.h>
#include <wire/row_stream.h>
#include <wire/snapshot_info.h>

struct backup_writer {
    struct checksums *sums; /* The checksums and the number of the bytes written so far. */
    uint64_t size;
    int write_errno; /* The errno of a failed write, or 0. */
    /* To copy a node's snapshot, feed its bytes to this decoder, and call backup_writer_end. */
    struct row_decoder decoder;

    int fd; /* The remaining fields are private. */
    struct backup_label label;
    bool has_written_label;
    struct row_encoder encoder;
};

/* `current_ms` goes into the label of a snapshot's copy. */
void backup_writer_init(struct backup_writer *writer, int fd, uint64_t current_ms);
void backup_writer_fini(struct backup_writer *writer); /* Also accepts a zeroed writer. */

/* Completes the copy of a snapshot.  After ERR_CORRUPT, writer->decoder.fault says why. */
MUST_CHECK enum err backup_writer_end(struct backup_writer *writer);

/* Writes the state that the opened `source` selects as a complete backup, and describes that state
 * in *info.  Writes nothing until the replay has succeeded.  After an error, writer->write_errno or
 * else source->file.message says why. */
MUST_CHECK enum err backup_writer_copy_source(struct backup_writer *writer,
                                              struct backup_source *source,
                                              struct snapshot_info *info);

#endif
