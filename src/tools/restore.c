/* restore.c - holdfast restore: a data directory for one node of a new cluster, out of a backup.
 *
 * All nodes compute the same cluster id, from their addresses and the backup's checksum, so that
 * no node of the old cluster, nor of another restore, is mistaken for one of them. */
#include <holdfast/command_line.h>
#include <holdfast/server.h>
#include <holdfast/backup_checksums.h>
#include <holdfast/text.h>
#include <holdfast/tools.h>
#include <holdfast/verify.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int fail(const char *file, const char *sentence)
{
    fprintf(stderr, "holdfast: %s%s%s; nothing was changed\n", file, file[0] != '\0' ? " " : "",
            sentence);
    return EXIT_STATUS_CORRUPT;
}

/* ---- verifying the backup */

static int check_trailer(const char *file)
{
    int code = sums_check_trailer(file);
    if (code == EINVAL)
        return fail(file, "is damaged: it does not match the SHA-256 at its end");
    if (code == ENOENT)
        fprintf(stderr,
                "holdfast: there is no %s.sha256; verifying only the checksums inside the file\n",
                file);
    else if (code != 0)
        return usage_error("cannot read %s: %s", file, strerror(code));
    return EXIT_STATUS_OK;
}

static int check_sum(const char *file)
{
    char wanted[SHA256_TEXT_MAX], found[SHA256_TEXT_MAX];
    int code = sums_read(file, wanted);
    if (code == ENOENT)
        return check_trailer(file);
    if (code == EINVAL)
        return fail(file, "has a .sha256 file that does not begin with a checksum");
    if (code == 0)
        code = sums_of_file(file, found);
    if (code != 0)
        return usage_error("cannot read %s and its .sha256: %s", file, strerror(code));
    return strcmp(wanted, found) == 0
               ? EXIT_STATUS_OK
               : fail(file, "is damaged: it does not match its .sha256 file");
}

static bool is_from_etcd(const char *file)
{
    enum { MAGIC_AT = 16, MAGIC_SIZE = 4 }; /* in a file of bbolt, etcd's database */
    unsigned char magic[MAGIC_SIZE];
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool whole = pread(fd, magic, MAGIC_SIZE, MAGIC_AT) == MAGIC_SIZE;
    close(fd);
    return whole && little_endian_get(magic, MAGIC_SIZE) == 0xED0CDAED;
}

static int check_contents(const char *file, struct verifier *verifier)
{
    char message[STORAGE_MESSAGE_MAX];
    verifier_init(verifier, &node_state_checks);
    if (verify_snapshot(verifier, file) == OK)
        return EXIT_STATUS_OK;
    verify_explain(verifier, file, message);
    return verifier->unsupported ? usage_error("%s", message) : fail("", message);
}

/* ---- the directory */

static uint64_t new_cluster(uint64_t of_members, uint64_t of_file)
{
    unsigned char bytes[8];
    little_endian_put(bytes, of_members, sizeof bytes);
    uint64_t cluster = checksum(of_file, slice_of(bytes, sizeof bytes));
    return cluster != 0 ? cluster : 1;
}

static int make(const struct options *options, struct node_config *config, const char *file,
                const struct snapshot_info *seen)
{
    char path[OPTION_PATH_MAX + NODE_NAME_MAX + 2], message[STORAGE_MESSAGE_MAX];
    struct identity *identity = &config->identity;
    struct snapshot_info info;
    server_data_path(options, path, sizeof path);
    identity->cluster = new_cluster(identity->cluster, seen->checksum);
    enum err err = data_directory_restore(path, identity, file, true, &info, message);
    if (err != OK) {
        usage_error("%s", message);
        return err == ERR_CORRUPT ? EXIT_STATUS_CORRUPT : EXIT_STATUS_USAGE;
    }
    if (info.checksum != seen->checksum)
        return usage_error("%s changed while it was being read; remove %s and try again",
                           file, path);
    char size[TEXT_SIZE_MAX];
    text_size(info.size, size);
    printf("restored %s into %s\n"
           "  %" PRIu64 " keys at revision %" PRIu64 ", %s, digest %016" PRIx64 "\n"
           "  new cluster %016" PRIx64 " of %u: %s\n"
           "Restore the same file for each of these nodes, then start each with its flags.\n",
           file, path, info.keys, info.revision, size, info.digest, identity->cluster,
           config->n_members, identity->members);
    return EXIT_STATUS_OK;
}

/* ---- the command */

static int check_options(const struct options *options)
{
    if (options->join.n > 0 || options->discover.kind != DISCOVER_NONE)
        return usage_error(
            "restore creates a new cluster: name its nodes with --peers; others --join "
            "or --discover it later, without restore");
    if (options->storage != STORAGE_LMDB)
        return usage_error("restore creates a data directory, and --storage=memory has none");
    return EXIT_STATUS_OK;
}

static int run(struct options *options, struct node_config *config, const char *file)
{
    struct verifier verifier;
    char why[WHY_MAX];
    int status = check_options(options);
    if (status == EXIT_STATUS_OK && !server_first_members(options, config, why))
        status = usage_error("%s", why);
    if (status == EXIT_STATUS_OK && is_from_etcd(file))
        status = usage_error("%s is a snapshot of etcd; restore it with etcdctl, start etcd, and "
                             "copy its data: holdfast etcd-import http://localhost:2379", file);
    if (status == EXIT_STATUS_OK)
        status = access(file, R_OK) == 0
                     ? check_sum(file)
                     : usage_error("cannot read %s: %s; give the path of a backup", file,
                                   strerror(errno));
    if (status == EXIT_STATUS_OK)
        status = check_contents(file, &verifier);
    return status == EXIT_STATUS_OK ? make(options, config, file, &verifier.info) : status;
}

int restore_command(int argc, char **argv)
{
    static const struct usage usage = {
        .arguments = "FILE",
        .summary = "creates the data directory of one node of a new cluster from a backup\n\n"
                   "Use the flags with which the node will be started.  Run it for each node, with "
                   "the same\n"
                   "file.  See holdfast(1).",
        .flags = options_table,
        .groups = OPTION_RESTORE,
        .arguments_min = 1,
        .arguments_max = 1,
    };
    struct options *options = memory_new(sizeof *options);
    struct node_config *config = memory_new(sizeof *config);
    int status = options_read(&usage, &argc, argv, options);
    if (status == COMMAND_CONTINUE)
        status = run(options, config, argv[0]);
    free(config);
    free(options);
    return status;
}
