/* web_file.h - the files of a web page that scripts/embed-site compiles into the program. */
#ifndef API_WEB_FILE_H
#define API_WEB_FILE_H

#include <base/slice.h>

struct web_file {
    const char *path, *type; /* `path` is the URL's, and is null in the last row of a table. */
    struct slice content;
};

extern const struct web_file console_files[], console_gzipped_files[];

/* Returns null if the table has no file with this URL path. */
static inline const struct web_file *web_file_find(const struct web_file *table, struct slice path)
{
    for (; table->path != nullptr; table++)
        if (slice_equal(path, slice_text(table->path)))
            return table;
    return nullptr;
}

#endif
