/* directory_advice.c - builds the shell commands that the server, `holdfast doctor` and `holdfast
 * recover` suggest when a node cannot use its data directory.
 *
 * The directory may hold the last copy of the data, and only the operator can know whether it does.
 * So none of the commands deletes anything.  A command that moves data fails if its target already
 * exists, so running it twice is safe. */
#include <server/directory/directory_advice.h>

#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/slice.h>
#include <base/text_stream.h>
#include <server/directory/mount_check.h>
#include <storage/datadir/directory_access.h>
#include <storage/datadir/directory_facts.h>

#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* ---- commands */

void server_data_path(const struct options *options, char *out, size_t size)
{
    snprintf(out, size, "%s/%s", options->data_dir, options->id);
}

static void aside_path(const char *path, char out[ASIDE_PATH_MAX])
{
    snprintf(out, ASIDE_PATH_MAX, "%s.old", path);
    for (unsigned n = 2; access(out, F_OK) == 0; n++)
        snprintf(out, ASIDE_PATH_MAX, "%s.old%u", path, n);
}

static void retired_path(const char *path, char out[ASIDE_PATH_MAX])
{
    snprintf(out, ASIDE_PATH_MAX, "%s" RETIRED_SUFFIX, path);
    for (unsigned n = 2; access(out, F_OK) == 0; n++)
        snprintf(out, ASIDE_PATH_MAX, "%s.%u" RETIRED_SUFFIX, path, n);
}

/* Returns a shell command that moves the data directory `path` out of the way, to an unused name
 * that `choose_target` finds.  If the directory itself cannot be renamed, as with a mount point,
 * the command moves its contents into a new subdirectory. */
static char *move_command(const char *path,
                          void (*choose_target)(const char *path, char out[ASIDE_PATH_MAX]))
{
    char inner[DATA_PATH_MAX], aside[ASIDE_PATH_MAX];
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    if (server_is_movable(path)) {
        choose_target(path, aside);
        fputs("mv -T", out);
        text_shell_path(out, " ", path);
    } else {
        snprintf(inner, sizeof inner, "%s/node", path);
        choose_target(inner, aside);
        fputs("mkdir", out);
        text_shell_path(out, " ", aside);
        fputs(" && mv", out);
        for (const char *const *name = directory_data_names; *name != NULL; name++) {
            snprintf(inner, sizeof inner, "%s/%s", path, *name);
            if (access(inner, F_OK) == 0)
                text_shell_path(out, " ", inner);
        }
    }
    text_shell_path(out, " ", aside);
    return text_stream_close(&stream);
}

char *server_aside_command(const char *path)
{
    return move_command(path, aside_path);
}

char *server_retire_command(const char *path)
{
    return move_command(path, retired_path);
}

/* The new name includes the current time, which makes a clash with an earlier rename unlikely. */
char *server_remote_aside_command(const char *path)
{
    char aside[ASIDE_PATH_MAX];
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    snprintf(aside, sizeof aside, "%s.old%" PRIu64, path, clock_wall_ms() / 1000);
    fputs("mv -T", out);
    text_shell_path(out, " ", path);
    text_shell_path(out, " ", aside);
    return text_stream_close(&stream);
}

char *server_tool_command(const char *tool, const char *path)
{
    char parent[DATA_PATH_MAX], name[DATA_PATH_MAX];
    struct text_stream stream;
    FILE *out = text_stream_open(&stream);
    snprintf(parent, sizeof parent, "%s", path);
    snprintf(name, sizeof name, "%s", path);
    fprintf(out, "holdfast %s --data-dir", tool);
    text_shell_path(out, " ", dirname(parent));
    fputs(" --id", out);
    text_shell_word(out, " ", slice_text(basename(name)), false);
    return text_stream_close(&stream);
}

/* ---- reading the other members' addresses from a data directory */

static void add_new_addresses(struct address_list *list, const struct address_list *more)
{
    for (uint32_t m = 0; m < more->n && list->n < MEMBERS_MAX; m++) {
        uint32_t i = 0;
        while (i < list->n && strcmp(list->at[i], more->at[m]) != 0)
            i++;
        if (i == list->n)
            memcpy(list->at[list->n++], more->at[m], sizeof more->at[m]);
    }
}

/* Reads the members' addresses from the data directory `path`.  Writes them to `out`, without the
 * address of the node that owns the directory, as a comma-separated value for --join.  Writes the
 * placeholder "ADDRESS" if the directory has no readable list of members.
 *
 * The log's database and the state machine's database each store such a list.  The state machine's
 * list is read only if the log's list is empty, or if `from_both` is set. */
static void list_stored(const char *path, bool from_both, char out[PEER_LIST_MAX])
{
    struct stored_log log;
    struct stored_state state = { 0 };
    struct address_list list = { 0 };
    directory_log_facts(path, &log);
    bool reads_state = log.peers.n == 0 || from_both;
    if (reads_state)
        directory_state_facts(path, &state);
    add_new_addresses(&list, &log.peers);
    add_new_addresses(&list, &state.members);
    /* If the files could be read, an empty list really means that there are no other members. */
    strcpy(out, log.knows_raft_addr || state.knows_members || list.n > 0 ? "" : "ADDRESS");
    bool knows_own_addr = log.raft_addr[0] != '\0';
    /* The state lists every member, including this node.  So a single address must be our own. */
    bool is_only_member = reads_state && list.n == 1;
    if (is_only_member && !knows_own_addr)
        return;
    /* If our own address is unknown, it may end up in `out`.  That is harmless, because a node
     * ignores its own address in --join. */
    for (uint32_t i = 0; i < list.n; i++)
        if (strcmp(list.at[i], log.raft_addr) != 0)
            text_append(out, PEER_LIST_MAX, ",", list.at[i]);
}

void server_stored_peers(const char *path, char out[PEER_LIST_MAX])
{
    list_stored(path, false, out);
}

void server_stored_members(const char *path, char out[PEER_LIST_MAX])
{
    list_stored(path, true, out);
}
