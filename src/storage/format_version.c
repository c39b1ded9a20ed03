/* format_version.c - compares the versions in a file with those of this program (wire.h), and
 * explains how to recover data that this program cannot read. */
#include "format_version.h"
#include "lmdb/lmdb_env.h"

#include <holdfast/text.h>

#include <inttypes.h>
#include <string.h>

static bool is_older(const char *format)
{
    const char *space = strchr(format, ' ');
    uint64_t version;
    return space != NULL && text_read_number(slice_text(space + 1), &version) &&
           version < FORMAT_VERSION;
}

enum err format_check(const char *path, const char *expected, const char *format,
                      const char *cluster_version, char *message)
{
    uint64_t version;
    if (strcmp(format, expected) != 0)
        return storage_fail(message, ERR_FOREIGN,
                            "%.200s is in format \"%.30s\", this program reads \"%s\"; %s", path,
                            format, expected,
                            is_older(format) ? "serve it with the program that wrote it, and "
                                               "restore a backup of it; or, " FORMAT_ADVICE
                                             : "use the version of the program that wrote it");
    if (text_read_number(slice_text(cluster_version), &version) &&
        version > cluster_version_supported())
        return storage_fail(message, ERR_FOREIGN,
                            "%.200s has cluster version %" PRIu64 ", and this program supports "
                            "only %u; use the version of the program that wrote it",
                            path, version, cluster_version_supported());
    return OK;
}
