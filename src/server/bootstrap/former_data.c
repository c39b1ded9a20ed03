/* former_data.c - before a node creates a new, empty cluster, searches the disk for existing data
 * that the node was probably meant to use.  former_data.h explains why.
 *
 * With --data-dir=DIR --id=NAME, the data directory is DIR/NAME.  These places are examined:
 *
 *   Place               What the search suspects
 *   DIR/NAME            a restore or join is unfinished, or old data was saved in a subfolder
 *   DIR/OTHER           the node had another name, or its directory was renamed
 *   DIR                 --data-dir was given a node's own directory instead of its parent
 *   DIR/../NAME         --data-dir should have been DIR/..
 *   DIR/OTHER/NAME      --data-dir should have been DIR/OTHER
 *   DIR.SUFFIX/NAME     all of DIR was renamed, for example to DIR.old
 *
 * Other nodes may share DIR.  Their directories are ignored if those nodes are running, or are
 * listed in --peers.
 *
 * With --storage=memory only DIR/NAME is examined.  Such a node is meant to start empty, but it
 * should not take the place of a node that has data on disk. */
#include <server/bootstrap/former_data.h>

#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/text_stream.h>
#include <server/directory/directory_advice.h>
#include <storage/datadir/data_directory.h>
#include <storage/datadir/directory_facts.h>
#include <storage/datadir/directory_scan.h>

#include <dirent.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Signs that this node has had data before, from weakest to strongest.  Only the strongest sign
 * found is reported. */
enum evidence {
    EVIDENCE_NONE,
    /* A directory in or near --data-dir has the data of a stopped node that is not in --peers.
     * Since no peer owns the data, it may be our own, from before a change of name and address. */
    EVIDENCE_UNKNOWN_NODE,
    EVIDENCE_ETCD,
    /* The node's own directory contains a state or a log under an unexpected name, such as
     * state.old. */
    EVIDENCE_LEFTOVER,
    /* A stopped node's directory was found, and it records the same name or raft address as this
     * node has. */
    EVIDENCE_FORMER_SELF,
    EVIDENCE_DATA_DIR_IS_NODE,
    EVIDENCE_UNFINISHED_JOIN,
    EVIDENCE_UNFINISHED_RESTORE,
    /* The node's own directory has data, which --storage=memory would ignore. */
    EVIDENCE_IGNORED_DIRECTORY,
};

/* What we could read about the node that owns a directory.  `name` and `raft_addr` are "" if they
 * could not be read from its log. */
struct stored_node {
    /* True if the directory contains a log or a state, even a damaged one, or if it contains an
     * unfinished restore. */
    bool has_data;
    bool is_running;
    bool is_witness;
    /* True if the directory was created empty, and its node has never seen an election. */
    bool is_unused;
    char name[NODE_NAME_MAX + 1], raft_addr[ADDRESS_MAX + 1];
};

struct search {
    const struct options *options;
    const struct node_config *config;
    char own_path[DATA_PATH_MAX];
    /* `evidence` is the strongest evidence found so far that this node has had data before.  `path`
     * is the directory in which it was found.  If that is a data directory, `node` has the name and
     * address recorded in it. */
    enum evidence evidence;
    char path[PATH_MAX];
    struct stored_node node;
};

/* ---- reading a directory */

static bool join_path(char out[PATH_MAX], const char *folder, const char *name)
{
    return snprintf(out, PATH_MAX, "%s/%s", folder, name) < PATH_MAX;
}

static bool has_file(const char *folder, const char *name)
{
    char path[PATH_MAX];
    return join_path(path, folder, name) && access(path, F_OK) == 0;
}

static bool has_log_or_state(const char *path)
{
    return has_file(path, "log/data.mdb") || has_file(path, "state/data.mdb");
}

static struct stored_node read_stored_node(const char *path)
{
    struct stored_node node = { .has_data =
                                    has_log_or_state(path) || has_file(path, RESTORING_FILE) };
    struct directory_scan scan;
    struct error_text ignored;
    if (!node.has_data)
        return node;
    if (directory_scan(path, &scan, &ignored) == OK) {
        node.is_running = scan.running;
        node.is_unused = scan.creating && !scan.log && !scan.restoring;
    }
    if (node.is_running)
        return node;
    struct stored_log log;
    directory_log_facts(path, &log);
    memcpy(node.name, log.name, sizeof node.name);
    memcpy(node.raft_addr, log.raft_addr, sizeof node.raft_addr);
    node.is_witness = log.is_witness;
    if (log.knows_term)
        node.is_unused = log.term == 0;
    return node;
}

/* ---- judging whether a directory may be this node's former data */

static bool is_first_member(const struct node_config *config, const char *raft_addr)
{
    for (uint32_t i = 0; i < config->n_members; i++)
        if (strcmp(config->members[i].raft_addr, raft_addr) == 0)
            return true;
    return false;
}

static enum evidence judge_node(const struct stored_node *node, const struct node_config *config)
{
    if (!node->has_data || node->is_running || node->is_witness || node->is_unused)
        return EVIDENCE_NONE;
    if (strcmp(node->name, config->identity.name) == 0 ||
        strcmp(node->raft_addr, config->identity.raft_addr) == 0)
        return EVIDENCE_FORMER_SELF;
    /* Several nodes may share one --data-dir.  If the directory that we found belongs to another
     * node in --peers, ignore it.  That is safe: a new, empty cluster cannot form without that
     * peer, and the peer will not create one when it finds its own data. */
    bool belongs_to_peer = is_first_member(config, node->raft_addr);
    return belongs_to_peer ? EVIDENCE_NONE : EVIDENCE_UNKNOWN_NODE;
}

/* ---- the search */

/* Records that `path` may hold this node's earlier data.  `evidence` says how strong the sign
 * is.  Returns false, and records nothing, if the search has already found evidence that is at
 * least as strong. */
static bool note_evidence(struct search *search, enum evidence evidence, const char *path)
{
    if (evidence <= search->evidence)
        return false;
    search->evidence = evidence;
    snprintf(search->path, sizeof search->path, "%s", path);
    return true;
}

static void examine_node(struct search *search, const char *path)
{
    struct stored_node node = read_stored_node(path);
    if (note_evidence(search, judge_node(&node, search->config), path))
        search->node = node;
}

static int may_be_examined(const struct dirent *entry)
{
    const char *last_dot = strrchr(entry->d_name, '.');
    return strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0 &&
           (last_dot == NULL || strcmp(last_dot, RETIRED_SUFFIX) != 0);
}

typedef void examine_fn(struct search *search, const char *path, const char *name);

static void examine_entries(struct search *search, const char *folder, examine_fn *examine)
{
    struct dirent **entries = NULL;
    int n = scandir(folder, &entries, may_be_examined, alphasort);
    for (int i = 0; i < n; i++) {
        char path[PATH_MAX];
        if (join_path(path, folder, entries[i]->d_name))
            examine(search, path, entries[i]->d_name);
        free(entries[i]);
    }
    free(entries);
}

/* Returns true if `name` is a folder that the storage code itself creates in the node's directory,
 * and deals with when it opens the directory.  Such a folder may hold an LMDB file, but must not be
 * reported as leftover data.
 *
 * "creating" is used while the node's files are first created.  "state.empty" is an empty state
 * that replaces a damaged one. */
static bool is_handled_by_storage(const char *name)
{
    return strcmp(name, "log") == 0 || strcmp(name, "state") == 0 ||
           strcmp(name, "creating") == 0 || strcmp(name, "state.empty") == 0;
}

/* Checks whether the file or folder `name`, in the node's own data directory, shows that the node
 * has had data before. */
static void examine_own_entry(struct search *search, const char *path, const char *name)
{
    if (strcmp(name, RESTORING_FILE) == 0)
        note_evidence(search, EVIDENCE_UNFINISHED_RESTORE, path);
    else if (strcmp(name, JOINING_FILE) == 0)
        note_evidence(search, EVIDENCE_UNFINISHED_JOIN, path);
    else if (!is_handled_by_storage(name) && (has_file(path, "data.mdb") || has_log_or_state(path)))
        note_evidence(search, EVIDENCE_LEFTOVER, path);
}

/* Searches `path`, the entry `name` of --data-dir, for this node's old data.  Examines `path`
 * itself, unless it is this node's current directory (the one named after --id).  Also examines the
 * subdirectory of `path` that is named after --id. */
static void examine_sibling(struct search *search, const char *path, const char *name)
{
    char deeper[PATH_MAX];
    if (strcmp(name, search->options->id) != 0)
        examine_node(search, path);
    if (join_path(deeper, path, search->options->id))
        examine_node(search, deeper);
}

/* Checks whether `name`, an entry in the parent directory of --data-dir, looks like a renamed copy
 * of --data-dir, such as data.old.  If so, examines this node's subdirectory in that copy. */
static void examine_renamed_data_dir(struct search *search, const char *path, const char *name)
{
    char copy[PATH_MAX], inside[PATH_MAX];
    snprintf(copy, sizeof copy, "%s", search->options->data_dir);
    const char *data_dir_name = basename(copy);
    size_t size = strlen(data_dir_name);
    bool has_added_suffix = strncmp(name, data_dir_name, size) == 0 && name[size] == '.';
    if (has_added_suffix && join_path(inside, path, search->options->id))
        examine_node(search, inside);
}

static void examine_for_etcd(struct search *search, const char *path)
{
    if (has_file(path, "member/snap/db"))
        note_evidence(search, EVIDENCE_ETCD, path);
}

static void search_all(struct search *search)
{
    const char *data_dir = search->options->data_dir;
    char parent[PATH_MAX], higher[PATH_MAX];
    examine_entries(search, search->own_path, examine_own_entry);
    examine_entries(search, data_dir, examine_sibling);
    examine_for_etcd(search, data_dir);
    examine_for_etcd(search, search->own_path);
    if (has_log_or_state(data_dir) || has_file(data_dir, RESTORING_FILE))
        note_evidence(search, EVIDENCE_DATA_DIR_IS_NODE, data_dir);
    /* Find the parent with dirname.  Appending "/.." would fail if --data-dir does not exist
     * yet. */
    snprintf(parent, sizeof parent, "%s", data_dir);
    const char *above = dirname(parent);
    if (join_path(higher, above, search->options->id) && strcmp(higher, search->own_path) != 0)
        examine_node(search, higher);
    examine_entries(search, above, examine_renamed_data_dir);
}

/* ---- the advice */

static bool is_marker(enum evidence evidence)
{
    return evidence == EVIDENCE_UNFINISHED_RESTORE || evidence == EVIDENCE_UNFINISHED_JOIN;
}

static char *remove_command(const char *path)
{
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    fputs("rm", out);
    text_shell_path(out, " ", path);
    return text_stream_close(&stream);
}

/* `search` has found traces of earlier data, which keep the node from creating an empty cluster.
 * Returns the shell command that gets those traces out of the way.  Returns NULL if the operator
 * has to choose another --data-dir instead. */
static char *command_to_start_empty(const struct search *search)
{
    if (search->evidence == EVIDENCE_ETCD || search->evidence == EVIDENCE_DATA_DIR_IS_NODE)
        return NULL;
    return is_marker(search->evidence) ? remove_command(search->path)
                                       : server_retire_command(search->path);
}

#define REFUSAL "this node does not create a new, empty cluster, because "
#define OR_JOIN "; to get the data from a running cluster, start with --join"

/* The text before and after the name of the directory. */
static const struct {
    const char *before, *after;
} reasons[] = {
    [EVIDENCE_ETCD] = { "", " holds the data of etcd, which Holdfast cannot open; choose another "
                            "--data-dir, and copy the keys with holdfast etcd-import" },
    [EVIDENCE_LEFTOVER] = { "", " holds data of a node that was here before; put that data back, "
                                "or restore a backup" OR_JOIN },
    [EVIDENCE_DATA_DIR_IS_NODE] = { "", " is itself the directory of a node; give its parent as "
                                        "--data-dir, and its name as --id" },
    [EVIDENCE_UNFINISHED_JOIN] = { "it was interrupted while it joined one in ", OR_JOIN },
    [EVIDENCE_UNFINISHED_RESTORE] = { "a restore into ", " has not finished; wait for it, or run "
                                                         "holdfast restore again" OR_JOIN },
    [EVIDENCE_IGNORED_DIRECTORY] = { "", " holds the data of a node with this name, which "
                                         "--storage=memory would ignore; leave out that flag, or "
                                         "choose another --id or --data-dir" },
};

static void explain(const struct search *search, struct error_text *why)
{
    const struct stored_node *node = &search->node;
    const enum evidence evidence = search->evidence;

    if (evidence == EVIDENCE_FORMER_SELF || evidence == EVIDENCE_UNKNOWN_NODE)
        error_text_set(why,
                       REFUSAL
                       "%.200s may be its former data directory (name %s, raft address %.80s); if "
                       "so, correct --data-dir and --id, or move it back to %.150s; if it is "
                       "another node's, choose another --data-dir" OR_JOIN
                       "; to get it from a backup, run holdfast restore",
                       search->path, node->name[0] != '\0' ? node->name : "unknown",
                       node->raft_addr[0] != '\0' ? node->raft_addr : "unknown", search->own_path);
    else
        error_text_set(why, REFUSAL "%s%.300s%s", reasons[evidence].before,
                       is_marker(evidence) ? search->own_path : search->path,
                       reasons[evidence].after);
}

enum err former_data_check(const struct options *options, const struct node_config *config,
                           struct error_text *why, char **give_up)
{
    struct search search = { .options = options, .config = config };
    server_data_path(options, search.own_path, sizeof search.own_path);
    if (options->storage == STORAGE_LMDB)
        search_all(&search);
    else if (read_stored_node(search.own_path).has_data)
        note_evidence(&search, EVIDENCE_IGNORED_DIRECTORY, search.own_path);
    if (search.evidence == EVIDENCE_NONE)
        return OK;
    explain(&search, why);
    *give_up = command_to_start_empty(&search);
    return search.evidence == EVIDENCE_UNFINISHED_RESTORE ? ERR_LOCKED : ERR_FOREIGN;
}
