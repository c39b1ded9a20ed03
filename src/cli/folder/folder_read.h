/* folder_read.h - lists the files of a folder and of its subfolders.  Both functions print an error
 * and return false on failure. */
#ifndef CLI_FOLDER_FOLDER_READ_H
#define CLI_FOLDER_FOLDER_READ_H

#include <cli/folder/listing.h>
#include <cli/folder/survey.h>

#include <inttypes.h>

/* For a push: reads every file that is not hidden.  Follows the links that stay in the folder, and
 * fails for anything else that cannot become a key.  If `out` is NULL, it only fills `survey`. */
bool folder_read_source(const char *path, struct listing *out, struct survey *survey);

/* The name of a file that a pull has not renamed yet, from a random number and a counter. */
#define FOLDER_TEMPORARY_FORMAT ".holdfast-%016" PRIx64 "-%zu"
enum { FOLDER_TEMPORARY_MAX = 64 };
/* For a pull of `keys` into the open folder `root`: follows no link, and reads only what the pull
 * can affect, which is the keys' places and the `recorded` names.  It lists no temporary files.  If
 * `is_locked`, they are those of a pull that was killed, and it deletes them. */
bool folder_read_target(int root, bool is_locked, const struct listing *keys,
                        const struct listing *recorded, struct listing *out);

#endif
