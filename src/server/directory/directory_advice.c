/* directory_advice.c - builds the shell commands that the server, `holdfast doctor` and `holdfast
 * recover` suggest when a node cannot use its data directory.
 *
 * The directory may hold the last copy of the data, and only the operator can know whether it does.
 * So none of the commands deletes anything.  A command that moves data fails if its target already
 * exists, so running it twice is safe. */
#include <server/directory/directory_advice.h>

#include <base/clock.h>
#include <base/config/values.h>
#include <base/encoding/text.h>
#include <base/panic.h>
#include <base/slice.h>
#include <server/directory/mount_check.h>
#include <storage/datadir/directory_scan.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>

#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

void server_print_word(FILE *out, const char *word)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
                                "-_=.,:/@%+[]";
    fputc(' ', out);
    if (word[0] != '\0' && word[strspn(word, plain)] == '\0') {
        fputs(word, out);
        return;
    }
    fputc('\'', out);
    for (; *word != '\0'; word++) {
        if (*word == '\'')
            fputs("'\\''", out);
        else
            fputc(*word, out);
    }
    fputc('\'', out);
}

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
    static const char *const parts[] = { "log", "state", "state.old", "snapshot.incoming" };
    char inner[DATA_PATH_MAX], aside[ASIDE_PATH_MAX], *text;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    require_memory(out != NULL);
    if (server_is_movable(path)) {
        choose_target(path, aside);
        fputs("mv -T", out);
        server_print_word(out, path);
    } else {
        snprintf(inner, sizeof inner, "%s/node", path);
        choose_target(inner, aside);
        fputs("mkdir", out);
        server_print_word(out, aside);
        fputs(" && mv", out);
        for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
            snprintf(inner, sizeof inner, "%s/%s", path, parts[i]);
            if (access(inner, F_OK) == 0)
                server_print_word(out, inner);
        }
    }
    server_print_word(out, aside);
    fclose(out);
    return text;
}

char *server_aside_command(const char *path)
{
    return move_command(path, aside_path);
}

char *server_retire_command(const char *path)
{
    return move_command(path, retired_path);
}

/* Returns a shell command that renames the data directory `path` on another machine.  We cannot
 * check which names are unused there.  So the new name includes the current time, which makes a
 * clash with an earlier rename unlikely. */
char *server_remote_aside_command(const char *path)
{
    char aside[ASIDE_PATH_MAX], *text;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    require_memory(out != NULL);
    snprintf(aside, sizeof aside, "%s.old%" PRIu64, path, clock_wall_ms() / 1000);
    fputs("mv -T", out);
    server_print_word(out, path);
    server_print_word(out, aside);
    fclose(out);
    return text;
}

char *server_tool_command(const char *tool, const char *path)
{
    char parent[DATA_PATH_MAX], name[DATA_PATH_MAX], *text;
    size_t size;
    FILE *out = open_memstream(&text, &size);
    require_memory(out != NULL);
    snprintf(parent, sizeof parent, "%s", path);
    snprintf(name, sizeof name, "%s", path);
    fprintf(out, "holdfast %s --data-dir", tool);
    server_print_word(out, dirname(parent));
    fputs(" --id", out);
    server_print_word(out, basename(name));
    fclose(out);
    return text;
}

/* ---- reading the other members' addresses from a data directory */

struct stored_members {
    struct address_list list;
    /* True if enough of the files could be read to trust `list`.  An empty list then really means
     * that there are no other members. */
    bool is_known;
    /* This node's own raft address, or "" if the log is unreadable. */
    char own_addr[ADDRESS_MAX + 1];
    /* peer_rows[N] holds the log's metadata row "peer.N", which describes one other member.  The
     * rows are collected here because a scan returns them out of order: "peer.10" before
     * "peer.2". */
    struct peer_row {
        char text[META_TEXT_MAX];
        /* True if the row is empty.  Any later rows are left over from an older, longer list. */
        bool ends_list;
    } peer_rows[MEMBERS_MAX];
};

/* Adds the address at the end of `line` to the list, unless it is there already.  Skips an invalid
 * address: the line comes from a file that may be damaged, and the list goes into a shell command
 * that is suggested to the operator. */
static void add_address(struct stored_members *members, struct slice line)
{
    struct address_list *list = &members->list;
    char text[ADDRESS_MAX + 2], why[WHY_MAX];
    const char *space = memrchr(line.data, ' ', line.size);
    const char *end = (const char *)line.data + line.size;
    if (space == NULL || list->n == MEMBERS_MAX)
        return;
    snprintf(text, sizeof text, "%.*s", (int)(end - space - 1), space + 1);
    for (uint32_t i = 0; i < list->n; i++)
        if (strcmp(list->at[i], text) == 0)
            return;
    if (value_address(text, list->at[list->n], why))
        list->n++;
}

static void add_address_of_each_line(struct stored_members *members, struct slice text)
{
    const char *at = text.data;
    const char *text_end = at + text.size;
    while (at < text_end) {
        const char *newline = memchr(at, '\n', (size_t)(text_end - at));
        if (newline == NULL)
            return;
        add_address(members, slice_of(at, (size_t)(newline - at)));
        at = newline + 1;
    }
}

/* Collects addresses from one metadata row.  The log has a row "peer.N" for each other member
 * (written by src/node/health/repair.c).  The state has a row "configuration" with a line for each
 * member (src/statemachine/configuration.c). */
static bool on_row(void *arg, struct slice key, struct slice text)
{
    struct stored_members *members = arg;
    struct slice prefix = slice_text("peer.");
    if (slice_has_prefix(key, prefix)) {
        struct slice number =
            slice_of((const char *)key.data + prefix.size, key.size - prefix.size);
        uint64_t i;
        if (!text_read_number(number, &i) || i >= MEMBERS_MAX)
            return true;
        struct peer_row *row = &members->peer_rows[i];
        row->ends_list = text.size == 0;
        if (!row->ends_list)
            snprintf(row->text, sizeof row->text, "%.*s", (int)text.size, (const char *)text.data);
    } else if (slice_equal(key, slice_text("raft_addr"))) {
        members->is_known = true;
        snprintf(members->own_addr, sizeof members->own_addr, "%.*s", (int)text.size,
                 (const char *)text.data);
    } else if (slice_equal(key, slice_text("configuration"))) {
        members->is_known = true;
        add_address_of_each_line(members, text);
    }
    return true;
}

/* Reads the members' addresses from the data directory `path`.  Writes them to `out`, without the
 * address of the node that owns the directory, as a comma-separated value for --join.  Writes the
 * placeholder "ADDRESS" if the directory has no readable list of members.
 *
 * The log's database and the state machine's database each store such a list.  The state machine's
 * list is read only if the log's list is empty, or if `from_both` is set. */
static void list_stored(const char *path, bool from_both, char out[PEER_LIST_MAX])
{
    struct stored_members members = { 0 };
    directory_scan_rows(path, READONLY_LOG, on_row, &members);
    for (uint32_t i = 0; i < MEMBERS_MAX && !members.peer_rows[i].ends_list; i++)
        add_address(&members, slice_text(members.peer_rows[i].text));
    bool reads_state = members.list.n == 0 || from_both;
    if (reads_state)
        directory_scan_rows(path, READONLY_STATE, on_row, &members);
    strcpy(out, members.is_known || members.list.n > 0 ? "" : "ADDRESS");
    bool knows_own_addr = members.own_addr[0] != '\0';
    /* The state lists every member, including this node.  So a single address must be our own. */
    bool is_only_member = reads_state && members.list.n == 1;
    if (is_only_member && !knows_own_addr)
        return;
    /* If our own address is unknown, it may end up in `out`.  That is harmless, because a node
     * ignores its own address in --join. */
    for (uint32_t i = 0; i < members.list.n; i++)
        if (strcmp(members.list.at[i], members.own_addr) != 0)
            text_append(out, PEER_LIST_MAX, ",", members.list.at[i]);
}

void server_stored_peers(const char *path, char out[PEER_LIST_MAX])
{
    list_stored(path, false, out);
}

void server_stored_members(const char *path, char out[PEER_LIST_MAX])
{
    list_stored(path, true, out);
}
