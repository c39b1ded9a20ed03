/* directory_facts.c - parses the rows that docs/internals/STORAGE_FORMATS.md lists. */
#include <storage/datadir/directory_facts.h>

#include <base/encoding/text.h>
#include <base/error_text.h>
#include <base/slice.h>
#include <storage/datadir/directory_scan.h>
#include <storage/datadir/fence_file.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static bool is(struct slice key, const char *name)
{
    return slice_equal(key, slice_text(name));
}

/* Adds the last word of `line` to the list.  Skips an invalid address, because the list may go into
 * a shell command for the operator. */
static void add_address(struct address_list *list, struct slice line)
{
    char text[ADDRESS_MAX + 2];
    struct error_text why;
    const char *space = memrchr(line.data, ' ', line.size);
    const char *end = (const char *)line.data + line.size;
    if (space == NULL || list->n == MEMBERS_MAX)
        return;
    text_copy(text, sizeof text, slice_of(space + 1, (size_t)(end - space - 1)));
    if (value_address(text, list->at[list->n], &why))
        list->n++;
}

/* ---- the log */

struct log_rows {
    struct stored_log *facts;
    char cluster[20], backup_end[64];
    /* The rows "peer.N", which a scan returns out of order: "peer.10" before "peer.2". */
    struct peer_row {
        char text[META_TEXT_MAX];
        /* True if the row is empty.  Any later rows are left over from an older, longer list. */
        bool ends_list;
    } peers[MEMBERS_MAX];
};

static void on_peer_row(struct log_rows *rows, struct slice number, struct slice text)
{
    uint64_t i;
    if (!text_read_number(number, &i) || i >= MEMBERS_MAX)
        return;
    rows->peers[i].ends_list = text.size == 0;
    text_copy(rows->peers[i].text, META_TEXT_MAX, text);
}

static bool on_log_row(void *arg, struct slice key, struct slice text)
{
    struct log_rows *rows = arg;
    struct stored_log *facts = rows->facts;
    const struct slice peer = slice_text(PEER_ROW_PREFIX);
    if (is(key, "name")) {
        text_copy(facts->name, sizeof facts->name, text);
    } else if (is(key, "raft_addr")) {
        facts->knows_raft_addr = true;
        text_copy(facts->raft_addr, sizeof facts->raft_addr, text);
    } else if (is(key, "term")) {
        facts->knows_term = text_read_number(text, &facts->term);
    } else if (is(key, "witness") || is(key, "mark")) {
        facts->is_witness = true; /* Either row is enough, because the other may be damaged. */
    } else if (is(key, "removed")) {
        char cause[META_TEXT_MAX];
        text_copy(cause, sizeof cause, text);
        facts->was_removed = true;
        facts->removal = removal_parse(cause);
    } else if (is(key, SUPERSEDED_ROW)) {
        text_copy(facts->fenced_by, sizeof facts->fenced_by, text);
    } else if (is(key, REVISION_FLOOR_ROW)) {
        if (!text_read_number(text, &facts->revision_floor) ||
            facts->revision_floor > JUMP_REVISION_MAX)
            facts->revision_floor = 0;
    } else if (is(key, "cluster")) {
        text_copy(rows->cluster, sizeof rows->cluster, text);
    } else if (is(key, BACKUP_END_ROW)) {
        text_copy(rows->backup_end, sizeof rows->backup_end, text);
    } else if (slice_has_prefix(key, peer)) {
        on_peer_row(rows, slice_of((const char *)key.data + peer.size, key.size - peer.size), text);
    }
    return true;
}

void directory_log_facts(const char *path, struct stored_log *out)
{
    struct log_rows rows = { .facts = out };
    struct raft_position end;
    char cluster[sizeof rows.cluster];
    *out = (struct stored_log){ 0 };
    directory_scan_rows(path, READONLY_LOG, on_log_row, &rows);
    fence_file_read(path, out->fenced_by);
    for (uint32_t i = 0; i < MEMBERS_MAX && !rows.peers[i].ends_list; i++)
        add_address(&out->peers, slice_text(rows.peers[i].text));
    if (sscanf(rows.backup_end, "%16s %" SCNu64 " %" SCNu64, cluster, &end.term, &end.index) == 3 &&
        strcmp(cluster, rows.cluster) == 0)
        out->backup_end = end;
}

/* ---- the state */

/* The row has a line for each member (statemachine/configuration.c). */
static void read_configuration(struct slice text, struct stored_state *facts)
{
    const char *at = text.data, *end = at + text.size, *newline;
    facts->knows_members = true;
    facts->has_witness = memmem(text.data, text.size, ",witness", strlen(",witness")) != NULL;
    for (; (newline = memchr(at, '\n', (size_t)(end - at))) != NULL; at = newline + 1)
        add_address(&facts->members, slice_of(at, (size_t)(newline - at)));
}

static bool on_state_row(void *arg, struct slice key, struct slice text)
{
    struct stored_state *facts = arg;
    if (is(key, "timeline") && !text_read_id(text, &facts->timeline))
        facts->timeline = 0;
    else if (is(key, "revision") && !text_read_number(text, &facts->revision))
        facts->revision = UINT64_MAX;
    else if (is(key, "revision_time_ms") && !text_read_number(text, &facts->revision_ms))
        facts->revision_ms = 0;
    else if (is(key, "configuration"))
        read_configuration(text, facts);
    return true;
}

void directory_state_facts(const char *path, struct stored_state *out)
{
    *out = (struct stored_state){ 0 };
    directory_scan_rows(path, READONLY_STATE, on_state_row, out);
}

struct learner_search {
    char field[sizeof ",incarnation=0123456789abcdef"];
    bool is_found;
};

static bool find_learner(void *arg, struct slice key, struct slice text)
{
    struct learner_search *search = arg;
    if (!is(key, "configuration"))
        return true;
    const char *field = memmem(text.data, text.size, search->field, strlen(search->field));
    const char *space =
        field != NULL ? memrchr(text.data, ' ', (size_t)(field - (const char *)text.data)) : NULL;
    if (space == NULL)
        return true;
    /* The field ends a word such as "learner,stays".  With ",old", the member still votes. */
    const struct slice role = slice_of(space, (size_t)(field - space));
    search->is_found = slice_has_prefix(role, slice_text(" learner")) &&
                       !slice_has_prefix(role, slice_text(" learner,old"));
    return true;
}

bool directory_state_has_learner(const char *path, raft_incarnation incarnation)
{
    struct learner_search search = { 0 };
    snprintf(search.field, sizeof search.field, ",incarnation=%016" PRIx64, incarnation);
    directory_scan_rows(path, READONLY_STATE, find_learner, &search);
    return search.is_found;
}
