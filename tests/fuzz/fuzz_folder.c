/* fuzz_folder.c - the folder of a continuous backup, with any names, and with any headers that have
 * a valid checksum.  It is listed, searched, read and continued.  fuzz_entries.c has the blocks. */
#include "tests/fuzz/fuzz.h"

#include <backup/backup_choice.h>
#include <backup/backup_retention.h>
#include <backup/run_reader.h>
#include <backup/run_writer.h>
#include <base/error_text.h>
#include <storage/datadir/directory_remove.h>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

enum { FILES_MAX = 12 };

/* From -2 to 5, so that numbers often match and sometimes overflow. */
static uint64_t draw(struct fuzz_input *in)
{
    return (uint64_t)fuzz_below(in, 8) - 2;
}

static struct segment draw_header(struct fuzz_input *in)
{
    struct segment segment;
    uint64_t fields[sizeof segment / 8];
    for (size_t i = 0; i < sizeof segment / 8; i++)
        fields[i] = draw(in);
    memcpy(&segment, fields, sizeof segment);
    /* Keep it valid, because a reader pauses and tries again at an invalid header. */
    segment.run = (struct run_name){ 1 + segment.run.number % 2, segment.run.id == 0 };
    segment.size = SEGMENT_HEADER_SIZE + segment.size % 256;
    segment.highest.revision %= 256;
    return segment;
}

static void add_file(const char *folder, struct fuzz_input *in)
{
    enum { HEAD, SEGMENT, MISPLACED, CHECKPOINT, KINDS };
    char path[SUMS_PATH_MAX];
    unsigned char bytes[SEGMENT_HEADER_SIZE];
    const uint32_t kind = fuzz_below(in, KINDS);
    struct segment segment = draw_header(in);
    segment_encode(&segment, bytes);
    if (kind == MISPLACED)
        segment.run.number = draw(in);
    backup_listing_path(folder, HEAD_NAME, path);
    if (kind != HEAD) {
        (void)mkdir(backup_listing_run_path(folder, segment.run, path), 0700);
        backup_listing_file_path(folder, segment.run, segment.number,
                                 kind == CHECKPOINT ? CHECKPOINT_SUFFIX : SEGMENT_SUFFIX, path);
    }
    int fd = creat(path, 0600);
    FUZZ_MUST(write(fd, bytes, sizeof bytes) == (ssize_t)sizeof bytes);
    close(fd);
}

static void search(const struct backup_listing *listing, struct when when, uint64_t run)
{
    struct error_text fault;
    const struct backup_choice choice = backup_choice_find(listing, when, run);
    const struct backup_target *target = choice.targets;
    if (choice.verdict != CHOICE_FOUND)
        return;
    FUZZ_MUST(choice.n == 1 && (run == 0 || target->run->name.number == run));
    /* No file has a block, whatever its header says. */
    FUZZ_MUST(run_reader_entries(listing->folder, target->run, 0, target->high, NULL, NULL,
                                 &fault) == (target->high == 0));
}

static bool is_even(const struct backup_listing *listing, const struct backup_run *run,
                    const struct checkpoint *checkpoint)
{
    (void)listing;
    (void)run;
    return checkpoint->index % 2 == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char folder[] = "/tmp/holdfast-fuzz-XXXXXX";
    struct fuzz_input in = { data, size };
    struct backup_listing listing;
    struct run_writer writer;
    const uint64_t value = draw(&in), run = fuzz_below(&in, 3);
    FUZZ_MUST(mkdtemp(folder) != NULL);
    for (int i = 0; i < FILES_MAX && in.left > 0; i++)
        add_file(folder, &in);
    FUZZ_MUST(backup_listing_read(folder, &listing) == 0);
    search(&listing, (struct when){ WHEN_NOW, 0 }, run);
    search(&listing, (struct when){ WHEN_TIME, value }, run);
    search(&listing, (struct when){ WHEN_REVISION, value }, run);
    FUZZ_MUST(backup_retention_decide(&listing, value, is_even).index % 2 == 0);
    if (run_writer_open(&writer, &listing) == 0 && writer.fd >= 0)
        FUZZ_MUST(writer.head.run.number == listing.runs[listing.n_runs - 1].name.number);
    run_writer_close(&writer);
    backup_listing_fini(&listing);
    FUZZ_MUST(temporary_directory_remove(folder) == 0);
    return 0;
}
