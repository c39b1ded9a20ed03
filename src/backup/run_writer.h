/* run_writer.h - adds entries, checkpoints and runs to the folder of a continuous backup.
 *
 * The caller must have locked the folder.  Times named now_ms are on the monotonic clock.
 * Functions that return an int return 0 or an errno value.  After an error, the folder is as after
 * a crash: close the writer, and open it again with a new listing. */
#ifndef BACKUP_RUN_WRITER_H
#define BACKUP_RUN_WRITER_H

#include <backup/backup_listing.h>
#include <backup/backup_segment.h>
#include <raft/raft.h>
#include <wire/entry_block.h>

struct run_writer {
    const char *folder;
    int fd; /* The head, or -1 if there is no run to continue. */
    struct segment head;
    uint64_t committed_size;
    uint64_t finish_ms; /* When the head is due to be finished, if it has entries. */
};

/* Continues the newest run, if the head is intact and is the end of that run.  Returns EBUSY if
 * another writer has the head. */
int run_writer_open(struct run_writer *writer, const struct backup_listing *listing);
void run_writer_close(struct run_writer *writer);

/* Ends the current run, if any, and closes the writer.  A reader then needs the number of a run,
 * until the next one begins. */
int run_writer_end_run(struct run_writer *writer);
/* Ends the current run, if any, and begins the next one at `start`, a block without entries. */
int run_writer_begin_run(struct run_writer *writer, const struct entry_block *start);
/* Appends `block`, which continues head.end.  A block without
 * entries only advances the time that the head covers. */
int run_writer_append(struct run_writer *writer, const struct entry_block *block, uint64_t now_ms);
/* Makes the appended entries durable, and visible to readers.  Returns EIDRM if someone has
 * deleted or replaced the head. */
int run_writer_commit(struct run_writer *writer);
/* Commits.  If the head has entries, moves it into its run and begins a new head. */
int run_writer_finish_segment(struct run_writer *writer);
/* Moves the verified and flushed file CHECKPOINT_PART_NAME into the run.  `index` is at most
 * head.end.index.  Returns EEXIST, and stays usable, if the run has that checkpoint already. */
int run_writer_add_checkpoint(struct run_writer *writer, raft_index index);

#endif
