/* listing.h - the content of a folder or of a prefix, in one form, so that either can be compared
 * with the other.  The file config/db/host and the key app/db/host both have the name "db/host". */
#ifndef CLI_FOLDER_LISTING_H
#define CLI_FOLDER_LISTING_H

#include <base/blob.h>
#include <base/slice.h>

#include <limits.h>
#include <sys/stat.h>
#include <sys/types.h>

enum { LISTING_NAME_MAX = PATH_MAX - 1, LISTING_PART_MAX = NAME_MAX };

/* The last three kinds occur only in the folder that a pull writes to. */
enum listed_kind {
    LISTED_PLAIN,     /* A regular file, or a key without a lease. */
    LISTED_PROTECTED, /* Never replaced or deleted: a link, a special file, or a leased key. */
    LISTED_FOLDER,    /* Its name ends with a slash. */
    LISTED_HIDDEN,
    LISTED_FOREIGN, /* Anything that has no key, and that no pull of this prefix has written. */
};

struct listed {
    enum listed_kind kind;
    struct slice name;  /* A NUL follows it. */
    struct blob *value; /* NULL if it was not read. */
    mode_t permissions; /* Of a file. */
    /* For a pull, these tell a file from a later one of the same name.  The record has both while
     * it is open whether the file has been replaced.  0 stands for no file. */
    uint64_t stamp, former_stamp;
};

struct listing {
    /* The folder or the prefix, with a final slash.  The listing owns it. */
    struct blob *root;
    struct listed *items; /* Ordered by name. */
    size_t n, capacity;
    uint64_t hidden;   /* The number of hidden names, whose content is not listed. */
    uint64_t revision; /* The revision at which the keys were read. */
};

/* Adds a slash to `root` if it has none, so that the prefix "app" does not select "apple/". */
void listing_init(struct listing *listing, struct slice root);
void listing_fini(struct listing *listing);
/* Copies `name`.  The result is valid until the next call. */
struct listed *listing_add(struct listing *listing, enum listed_kind kind, struct slice name);
void listing_sort(struct listing *listing);

/* Returns the index of the first item whose name is not less than `name`. */
size_t listing_seek(const struct listing *listing, struct slice name);
const struct listed *listing_find(const struct listing *listing, struct slice name);
/* Returns true if there is an item at `index`, and its name begins with `prefix`. */
bool listing_has_prefix_at(const struct listing *listing, size_t index, struct slice prefix);

/* Returns a number above 0 that changes with the file's size and time of modification. */
uint64_t listing_stamp(const struct stat *status);
/* Returns true if `listing` has `name` with this stamp, or with it as the former one. */
bool listing_has_stamp(const struct listing *listing, struct slice name, uint64_t stamp);

/* Returns the key or the path of `name`.  The caller releases it. */
struct blob *listing_path(const struct listing *listing, struct slice name);
/* The same in quotes and shortened, for a message.  The macro's text is valid until the end of the
 * enclosing block. */
enum { LISTING_QUOTED_MAX = 1300 };
const char *listing_quote(const struct listing *listing, struct slice name,
                          char out[LISTING_QUOTED_MAX]);
#define QUOTED_PATH(listing, name) listing_quote(listing, name, (char[LISTING_QUOTED_MAX]){ 0 })
#define QUOTED_ROOT(listing) QUOTED_PATH(listing, slice_text(""))

/* Returns the folder that contains `name`, with its slash.  It is empty at the top. */
struct slice listing_folder_of(struct slice name);
/* Returns true if `name` ends with a slash. */
bool listing_is_folder(struct slice name);
/* Returns true if a part of `name` begins with a dot.  "." and ".." are invalid, not hidden. */
bool listing_is_hidden(struct slice name);
/* Returns why no file in a folder can have this name, or NULL if one can. */
const char *listing_name_problem(struct slice name);

#endif
