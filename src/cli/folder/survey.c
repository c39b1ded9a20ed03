/* survey.c - notes the status of each file of a push, and names what the push leaves out. */
#include <cli/folder/survey.h>

#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <cli/folder/pull_record.h>

#include <stdint.h>
#include <stdio.h>
#include <string.h>

enum { NAMES_SHOWN_MAX = 20 };

void survey_init(struct survey *survey, const char *folder)
{
    listing_init(&survey->stamps, slice_text(folder));
    listing_init(&survey->hidden, slice_text(folder));
    listing_init(&survey->executables, slice_text(folder));
}

void survey_fini(struct survey *survey)
{
    listing_fini(&survey->stamps);
    listing_fini(&survey->hidden);
    listing_fini(&survey->executables);
}

void survey_add(struct survey *survey, struct slice name, const struct stat *status)
{
    /* Programs such as rsync set the time of modification back, but cannot set that of change. */
    const uint64_t stamp[] = { status->st_dev,
                               status->st_ino,
                               (uint64_t)status->st_size,
                               (uint64_t)status->st_ctim.tv_sec,
                               (uint64_t)status->st_ctim.tv_nsec,
                               (uint64_t)status->st_mtim.tv_sec,
                               (uint64_t)status->st_mtim.tv_nsec };
    /* A folder's size and times also change with its hidden files. */
    size_t size = S_ISDIR(status->st_mode) ? 2 * sizeof stamp[0] : sizeof stamp;
    listing_add(&survey->stamps, LISTED_PLAIN, name)->value = blob_copy(slice_of(stamp, size));
    if (S_ISREG(status->st_mode) && (status->st_mode & S_IXUSR) != 0)
        listing_add(&survey->executables, LISTED_PLAIN, name);
}

void survey_add_hidden(struct survey *survey, struct slice name)
{
    size_t start = listing_folder_of(name).size;
    struct slice part = slice_of((const char *)name.data + start, name.size - start);
    /* The record of a pull is ours, so nobody misses it among the keys. */
    if (!slice_equal(part, slice_text(PULL_RECORD_NAME)))
        listing_add(&survey->hidden, LISTED_HIDDEN, name);
}

/* Returns an item of `stamps` that `others` lacks, or has with another stamp; or NULL.  It searches
 * from the end, to name a file rather than its folder. */
static const struct listed *find_changed(const struct listing *stamps, const struct listing *others)
{
    for (size_t i = stamps->n; i > 0; i--) {
        const struct listed *item = &stamps->items[i - 1];
        const struct listed *other = listing_find(others, item->name);
        if (other == NULL || !slice_equal(blob_slice(item->value), blob_slice(other->value)))
            return item;
    }
    return NULL;
}

bool survey_agrees(struct survey *first, struct survey *second)
{
    listing_sort(&first->stamps);
    listing_sort(&second->stamps);
    const struct listed *changed = find_changed(&first->stamps, &second->stamps);
    if (changed == NULL && second->stamps.n > first->stamps.n)
        changed = find_changed(&second->stamps, &first->stamps);
    return changed == NULL ||
           print_failure("%s changed while the folder was being read; nothing was changed; push "
                         "again when no program writes to the folder",
                         QUOTED_PATH(&first->stamps, changed->name));
}

static void print_names(const char *verb, const char *noun, struct listing *names)
{
    if (names->n == 0)
        return;
    listing_sort(names);
    fprintf(stderr, "holdfast: %s %s", verb, COUNTED(names->n, noun));
    for (size_t i = 0; i < names->n && i < NAMES_SHOWN_MAX; i++)
        fprintf(stderr, "%s %s", i == 0 ? ":" : ",", QUOTED_PATH(names, names->items[i].name));
    if (names->n > NAMES_SHOWN_MAX)
        fprintf(stderr, " and %zu more", names->n - NAMES_SHOWN_MAX);
    fputc('\n', stderr);
}

void survey_print_omissions(struct survey *survey)
{
    print_names("a push leaves out", "hidden name", &survey->hidden);
    print_names("a push does not store the executable bit of", "file", &survey->executables);
}
