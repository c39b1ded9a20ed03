/* format_version.c - checks whether this program can read a file's format, such as "holdfast-log
 * 9".  If not, the error message says which program can.  formats.h lists the supported formats. */
#include <storage/format_version.h>

#include <base/encoding/text.h>
#include <base/slice.h>
#include <storage/lmdb/lmdb_env.h>
#include <wire/cluster_version.h>
#include <wire/formats.h>

#include <inttypes.h>
#include <string.h>

struct range {
    uint64_t oldest, newest;
};

static struct range range_of(const char *expected)
{
    if (strcmp(expected, LOG_FORMAT) == 0)
        return (struct range){ LOG_VERSION_OLDEST, LOG_VERSION_NEWEST };
    return (struct range){ STATE_VERSION_OLDEST, STATE_VERSION_NEWEST };
}

/* Returns the number in a `format` such as "holdfast-log 9".  Returns 0 if `format` does not begin
 * with the same word as `expected`. */
static uint64_t version_of(const char *expected, const char *format)
{
    size_t name_size = strcspn(expected, " ") + 1;
    uint64_t version;
    bool valid = strncmp(format, expected, name_size) == 0 &&
                 text_read_number(slice_text(format + name_size), &version);
    return valid ? version : 0;
}

bool format_is_readable(const char *expected, const char *format)
{
    uint64_t version = version_of(expected, format);
    return version >= range_of(expected).oldest && version <= range_of(expected).newest;
}

enum err format_check(const char *path, const char *expected, const char *format,
                      const char *cluster_version, struct error_text *why)
{
    struct range range = range_of(expected);
    uint64_t version = version_of(expected, format);
    if (version > range.newest)
        return storage_fail(why, ERR_FOREIGN,
                            "%.200s is in format \"%.30s\", and this program reads up to %" PRIu64
                            "; " NEWER_FORMAT_ADVICE,
                            path, format, range.newest);
    if (version < range.oldest)
        return storage_fail(why, ERR_FOREIGN,
                            "%.200s is in format \"%.30s\", and this program reads \"%s\"; serve "
                            "it with the program that wrote it, and restore a backup of it",
                            path, format, expected);
    if (!text_read_number(slice_text(cluster_version), &version))
        return OK;
    if (version < CLUSTER_VERSION_FIRST || version > cluster_version_supported())
        return storage_fail(why, ERR_FOREIGN,
                            "%.200s has cluster version %" PRIu64 ", and this program supports "
                            "only %u; use the version of the program that wrote it",
                            path, version, cluster_version_supported());
    return OK;
}
