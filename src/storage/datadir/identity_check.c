/* identity_check.c - compares the identity stored in a data directory with the node's flags.  The
 * directory holds the node's votes, so another node, or the same node in another cluster, must
 * never use it. */
#include <storage/datadir/identity_check.h>

#include <base/encoding/text.h>
#include <base/panic.h>
#include <base/slice.h>
#include <storage/datadir/create.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/files.h>
#include <storage/format_version.h>
#include <storage/lmdb/lmdb_env.h>
#include <storage/lmdb/meta_read.h>
#include <storage/lmdb_version_check.h>
#include <storage/meta_rows.h>
#include <storage/meta_table.h>
#include <wire/formats.h>
#include <wire/node_identity.h>

#include <errno.h>
#include <string.h>

/* The node's identity is stored as metadata rows, such as its name and its cluster's id.  These are
 * the indexes of those rows in the array that meta_of_identity fills. */
enum { FORMAT, CLUSTER, ID, NAME, RAFT_ADDR, MEMBERS, INCARNATION };
/* The indexes of the optional rows.  meta_of_identity does not fill these; read_identity adds them
 * to the same array. */
enum {
    RESTORED_FROM = IDENTITY_ROWS,
    RECOVERED_FROM,
    RECOVERED_AT,
    WITNESS,
    LINEAGE,
    PURPOSE,
    ALL_ROWS
};

static enum err compare(const char *path, const struct meta_put *found, const struct meta_put *ours,
                        struct error_text *why)
{
    static const struct {
        unsigned row;
        const char *what, *advice;
    } checks[] = {
        /* Only the first failed check is reported, so the values that an operator recognizes most
         * easily, such as the node's name, are checked first. */
        { NAME, "the node named", "give each node its own --data-dir" },
        { RAFT_ADDR, "a node with the raft address",
          "start it with its old --raft-addr, or choose another --data-dir" },
        { MEMBERS, "the cluster of",
          "start it with its old --peers, or choose another --data-dir" },
        { CLUSTER, "cluster", "start it with its old --peers, or choose another --data-dir" },
        { ID, "node id", "start it with its old --raft-addr, or choose another --data-dir" },
    };
    for (size_t i = 0; i < sizeof checks / sizeof *checks; i++) {
        const char *theirs = found[checks[i].row].text, *mine = ours[checks[i].row].text;
        if (strcmp(theirs, mine) != 0)
            return storage_fail(why, ERR_FOREIGN,
                                "the data directory %.100s belongs to %s %.120s, not to %.120s; %s",
                                path, checks[i].what, theirs, mine, checks[i].advice);
    }
    return OK;
}

/* Reads the `meta` rows of the log that describe the node, and checks the log's format.  An absent
 * row gets an empty text. */
static enum err read_identity(const char *path, struct meta_put rows[ALL_ROWS],
                              struct error_text *why)
{
    meta_of_identity(&(struct identity){ 0 }, rows);
    for (unsigned i = 0; i < IDENTITY_ROWS; i++)
        rows[i].text[0] = '\0';
    meta_put_text(&rows[RESTORED_FROM], META_RESTORED_FROM, "");
    meta_put_text(&rows[RECOVERED_FROM], META_RECOVERED_FROM, "");
    meta_put_text(&rows[RECOVERED_AT], META_RECOVERED_AT, "");
    meta_put_text(&rows[WITNESS], META_WITNESS, "");
    meta_put_text(&rows[LINEAGE], META_LINEAGE, "");
    meta_put_text(&rows[PURPOSE], META_PURPOSE, "");
    enum err err = meta_read(path, "log", rows, ALL_ROWS, why);
    if (err == OK && rows[FORMAT].text[0] == '\0')
        return meta_fail_foreign(path, why);
    return err == OK ? format_check(path, LOG_FORMAT, rows[FORMAT].text, "", why) : err;
}

static bool is_absent(const char *path, const char *name)
{
    return !files_exist(path, name) && errno == ENOENT;
}

static bool read_recovery(const struct meta_put *rows, struct identity *out)
{
    return rows[RECOVERED_FROM].text[0] == '\0' ||
           (text_read_id(slice_text(rows[RECOVERED_FROM].text), &out->recovered_from) &&
            text_read_number(slice_text(rows[RECOVERED_AT].text), &out->recovered_at));
}

enum err data_directory_identity(const char *path, struct identity *out, struct error_text *why)
{
    struct meta_put rows[ALL_ROWS];
    memset(out, 0, sizeof *out);
    enum err err = lmdb_version_check_directory(path, why);
    if (err != OK)
        return err;
    if (is_absent(path, "log/data.mdb") && files_has_environment(path, "state") &&
        is_absent(path, CREATING_DIRECTORY))
        return storage_fail(why, ERR_CORRUPT, "%.300s/log/data.mdb is missing; " DAMAGE_ADVICE,
                            path);
    if (!files_has_environment(path, "log"))
        return ERR_NOT_FOUND;
    err = read_identity(path, rows, why);
    if (err != OK)
        return err;
    if (!text_read_id(slice_text(rows[CLUSTER].text), &out->cluster) ||
        !text_read_id(slice_text(rows[ID].text), &out->id) ||
        !meta_parse_incarnation(rows[INCARNATION].text, out->incarnation) ||
        (rows[LINEAGE].text[0] != '\0' && !lineage_parse(rows[LINEAGE].text, &out->lineage)) ||
        !read_recovery(rows, out))
        return storage_fail(why, ERR_CORRUPT, "the identity in %.300s/log is damaged", path);
    text_copy(out->name, sizeof out->name, slice_text(rows[NAME].text));
    text_copy(out->raft_addr, sizeof out->raft_addr, slice_text(rows[RAFT_ADDR].text));
    text_copy(out->members, sizeof out->members, slice_text(rows[MEMBERS].text));
    out->lineage.purpose = recovery_purpose_of(rows[PURPOSE].text);
    out->witness = rows[WITNESS].text[0] != '\0';
    return OK;
}

enum err identity_check_log(const char *path, struct identity *identity, struct error_text *why)
{
    struct meta_put ours[IDENTITY_ROWS], found[ALL_ROWS];
    meta_of_identity(identity, ours);
    enum err err = read_identity(path, found, why);
    bool has_own_id = found[RESTORED_FROM].text[0] != '\0' || found[RECOVERED_FROM].text[0] != '\0';
    if (err == OK && has_own_id &&
        text_read_id(slice_text(found[CLUSTER].text), &identity->cluster))
        meta_put_text(&ours[CLUSTER], ours[CLUSTER].key, found[CLUSTER].text);
    if (err == OK)
        err = compare(path, found, ours, why);
    if (err == OK && !meta_parse_incarnation(found[INCARNATION].text, identity->incarnation))
        err = storage_fail(
            why, ERR_CORRUPT,
            "the incarnation in %.300s/log is not 32 hexadecimal digits; " DAMAGE_ADVICE, path);
    return err;
}

enum err identity_check_state(const char *path, const struct identity *identity,
                              struct error_text *why)
{
    enum { FORMAT_ROW, INCARNATION_ROW, CLUSTER_ROW, VERSION_ROW, N_ROWS };
    struct meta_put state[N_ROWS] = {
        { "format", "" }, { "incarnation", "" }, { "cluster", "" }, { META_CLUSTER_VERSION, "" }
    };
    struct meta_put cluster;
    char incarnation[INCARNATION_TEXT];
    meta_incarnation_text(identity->incarnation, incarnation);
    meta_of_cluster(identity->cluster, &cluster);
    /* `holdfast recover` deletes the state's row `cluster`, and a missing row must not count as a
     * mismatch.  So use the log's cluster id as the default, which meta_read overwrites only if the
     * row exists. */
    state[CLUSTER_ROW] = cluster;
    enum err err = meta_read(path, "state", state, N_ROWS, why);
    if (err == OK && state[FORMAT_ROW].text[0] == '\0')
        err = meta_fail_foreign(path, why);
    if (err == OK)
        err =
            format_check(path, STATE_FORMAT, state[FORMAT_ROW].text, state[VERSION_ROW].text, why);
    if (err == OK && (strcmp(state[INCARNATION_ROW].text, incarnation) != 0 ||
                      strcmp(state[CLUSTER_ROW].text, cluster.text) != 0))
        err = storage_fail(
            why, ERR_CORRUPT,
            "%.200s/state belongs to a different log than %.200s/log; " DAMAGE_ADVICE, path, path);
    return err;
}
