/* beneath.h - reaches the files beneath an open folder, `root`, by their names in a listing.
 *
 * Each name is opened one part at a time, without following links.  So another user who can write
 * to the folder cannot direct a pull to a file outside it.  A function that fails leaves the reason
 * in errno. */
#ifndef CLI_FOLDER_BENEATH_H
#define CLI_FOLDER_BENEATH_H

#include <base/slice.h>
#include <cli/folder/listing.h>

#include <sys/types.h>

/* The argument `permissions` is the mode of the files for which missing folders are created, or
 * this value, to create none. */
enum { BENEATH_CREATES_NOTHING = 0 };

/* Closes `fd` if it is valid, keeps errno, and returns `ok`. */
bool beneath_close(int fd, bool ok);

/* Opens a file of the open `folder` for reading, or returns -1.  Does not wait if a FIFO has taken
 * the file's place. */
int beneath_open_file(int folder, const char *part);

/* Makes the entries of an open folder durable, if its file system can do that. */
bool beneath_sync(int folder);

/* Whoever may read files with these permissions may enter the new folder, whatever the umask is. */
bool beneath_make_folder(int parent, const char *name, mode_t permissions);

/* Opens the last folder that exists on the way to `name`, or returns -1.  Sets *size to the number
 * of bytes of `name` that it has followed. */
int beneath_open_nearest(int root, struct slice name, mode_t permissions, size_t *size);
/* Opens the folder that contains `name`, or returns -1.  Copies the name's last part to `part`.  In
 * this function and the next, a folder's name may end with its slash. */
int beneath_open_parent(int root, struct slice name, mode_t permissions,
                        char part[LISTING_PART_MAX + 1]);
/* Removes a file, or an empty folder if the name ends with a slash. */
bool beneath_remove(int root, struct slice name);

/* Returns why `name` could not be removed or replaced, or NULL if it could.  If it does not
 * `exist`, returns why no file could be renamed to it.  Changes nothing. */
const char *beneath_obstacle(int root, struct slice name, bool exists);

#endif
