/* configuration.c - keeps the Raft configuration as of the applied index, and the removed members.
 *
 * This file owns five rows of TABLE_META.  Snapshots include that table.  The rows are text, so
 * that operators can read them:
 *
 *     configuration           42 simple
 *                             0123456789abcdef voter,incarnation=5a0c6f1e2b3d4f59 localhost:9001
 *                             89abcdef01234567 learner,replaces=0123456789abcdef localhost:9004
 *     initial_configuration   (the cluster's first configuration, in the same form)
 *     cluster_version         2
 *     removed                 76543210fedcba98 fedcba9876543210,dead ...
 *     timeline                3f9d0c27a41be586
 *
 * A configuration begins with the index of its log entry and its kind, "simple" or "joint".  One
 * line for each member follows.  A new cluster's configuration is in no log entry yet, and has
 * index 0 and the kind "bootstrapping".
 *
 * `removed` lists the ids of removed members.  The cause of a removal follows the id, and the kind
 * of the configuration that makes it, after a comma.  REMOVAL_REQUESTED is left out.
 *
 * A cluster that is rebuilt from an empty store uses the same revision numbers again.  It gets a
 * different `timeline`, so that clients can detect the rebuild (statemachine_timeline).
 *
 * A restore keeps the timeline and the cluster version, and removes the other rows. */
#include <statemachine/configuration.h>

#include <base/blob.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/panic.h>
#include <statemachine/members.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine_members.h>
#include <statemachine/statemachine_private.h>
#include <storage/meta_table.h>
#include <storage/snapshot_store.h>
#include <wire/checksum.h>
#include <wire/cluster_version.h>
#include <wire/command/command.h>
#include <wire/configuration.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

static const char ROW[] = "configuration", ROW_FIRST[] = "initial_configuration",
                  ROW_REMOVED[] = "removed", ROW_TIMELINE[] = "timeline";

enum {
    ID_DIGITS = 16,
    CAUSE_TEXT_MAX = sizeof ",until-restart",
    REMOVED_WORD_MAX = ID_DIGITS + CAUSE_TEXT_MAX,
    REMOVED_TEXT_MAX = REMOVED_MAX * REMOVED_WORD_MAX,
};

/* ---- writing the rows */

static const char *role_name(const struct raft_member *member)
{
    if (member->leaving)
        return "leaving";
    return member->voter ? "voter" : "learner";
}

static const char *kind_name(const struct raft_members *members)
{
    if (members->joint)
        return "joint";
    return members->bootstrapping ? "bootstrapping" : "simple";
}

static const char *cause_suffix(enum removal cause, char out[CAUSE_TEXT_MAX])
{
    snprintf(out, CAUSE_TEXT_MAX, ",%s", removal_name(cause));
    return cause == REMOVAL_REQUESTED ? "" : out;
}

static int write_member(const struct configuration *configuration, uint32_t i, char *out,
                        size_t capacity)
{
    const struct raft_member *member = &configuration->members.at[i];
    char replaces[32] = "", incarnation[32] = "";
    if (member->incarnation != 0)
        snprintf(incarnation, sizeof incarnation, ",incarnation=%016" PRIx64, member->incarnation);
    if (configuration->replaces[i] != 0)
        snprintf(replaces, sizeof replaces, ",replaces=%016" PRIx64, configuration->replaces[i]);
    return snprintf(out, capacity, "%016" PRIx64 " %s%s%s%s%s%s %s\n", member->id,
                    role_name(member), member->witness ? ",witness" : "",
                    member->old_voter ? ",old" : "", configuration->stays[i] ? ",stays" : "",
                    replaces, incarnation, configuration->raft_addr[i]);
}

/* Formats `configuration` as text, and stores it in the meta row named `row`.  Returns the text,
 * which is in a static buffer and so is valid only until the next call. */
static struct slice put_row(struct statemachine *sm, const char *row, raft_index index,
                            const struct configuration *configuration)
{
    static char text[CONFIGURATION_TEXT_MAX];
    const struct raft_members *members = &configuration->members;
    char cause[CAUSE_TEXT_MAX];
    int size = snprintf(text, sizeof text, "%" PRIu64 " %s%s\n", index, kind_name(members),
                        cause_suffix(configuration->removal, cause));
    for (uint32_t i = 0; i < members->n; i++)
        size += write_member(configuration, i, text + size, sizeof text - (size_t)size);
    ASSERT(size > 0 && (size_t)size < sizeof text);
    tables_put_text(&sm->mvcc.tables, row, slice_of(text, (size_t)size));
    return slice_of(text, (size_t)size);
}

/* Updates the checksum of the cluster configuration.  It is part of the state's digest, so it
 * covers only a configuration that came from the log.  For a new cluster's initial configuration
 * (`configuration_index` is 0), it is 0. */
static void update_checksum(struct statemachine *sm, struct slice row)
{
    uint16_t version = sm->configuration.members.version;
    sm->configuration_checksum = sm->configuration_index != 0 ? checksum(version, row) : 0;
}

static void put_configuration(struct statemachine *sm)
{
    tables_put_number(&sm->mvcc.tables, META_CLUSTER_VERSION, sm->configuration.members.version);
    update_checksum(sm, put_row(sm, ROW, sm->configuration_index, &sm->configuration));
}

static void put_removed(struct statemachine *sm)
{
    char text[REMOVED_TEXT_MAX], cause[CAUSE_TEXT_MAX];
    int size = 0;
    for (uint32_t i = 0; i < sm->n_removed; i++)
        size += snprintf(text + size, sizeof text - (size_t)size, "%s%016" PRIx64 "%s",
                         i > 0 ? " " : "", sm->removed[i].id,
                         cause_suffix(sm->removed[i].cause, cause));
    tables_put_text(&sm->mvcc.tables, ROW_REMOVED, slice_of(text, (size_t)size));
}

/* Chooses the timeline.
 *
 * The id is a checksum of the log's first configuration entry.  That entry contains the random ids
 * of the members' data directories, so it differs even if the addresses are the same.  The lowest
 * bit is set because 0 means "no timeline yet". */
static void begin_timeline(struct statemachine *sm, struct slice first_entry)
{
    sm->timeline = checksum(0, first_entry) | 1;
    tables_put_id(&sm->mvcc.tables, ROW_TIMELINE, sm->timeline);
}

/* ---- parsing the rows */

/* Copies the text from *at up to the next occurrence of the delimiter `end` into `out`, as a C
 * string, and moves *at past the delimiter.  Returns false if the delimiter does not occur before
 * `stop`, or if `out` is too small. */
static bool take(const char **at, const char *stop, char end, char *out, size_t capacity)
{
    const char *found = memchr(*at, end, (size_t)(stop - *at));
    if (found == NULL || (size_t)(found - *at) >= capacity)
        return false;
    memcpy(out, *at, (size_t)(found - *at));
    out[found - *at] = '\0';
    *at = found + 1;
    return true;
}

/* Parses a word such as "replaces=0123456789abcdef", where `name` is "replaces=".  Returns false if
 * the word begins with another name, or if its id is malformed. */
static bool parse_named_id(const char *word, const char *name, uint64_t *id)
{
    size_t size = strlen(name);
    return strncmp(word, name, size) == 0 && text_read_id(slice_text(word + size), id);
}

/* Cuts the suffix with a cause off `word`.  Returns false if the suffix names no cause. */
static bool cut_cause(char *word, enum removal *out)
{
    char *comma = strchr(word, ',');
    *out = REMOVAL_REQUESTED;
    if (comma == NULL)
        return true;
    *comma = '\0';
    *out = removal_parse(comma + 1);
    return strcmp(comma + 1, removal_name(*out)) == 0;
}

static bool parse_roles(char *text, struct configuration *out, uint32_t i)
{
    struct raft_member *member = &out->members.at[i];
    char *save, *word = strtok_r(text, ",", &save);
    if (word == NULL)
        return false;
    member->voter = strcmp(word, "voter") == 0;
    member->leaving = strcmp(word, "leaving") == 0;
    if (!member->voter && !member->leaving && strcmp(word, "learner") != 0)
        return false;
    while ((word = strtok_r(NULL, ",", &save)) != NULL) {
        if (strcmp(word, "old") == 0)
            member->old_voter = true;
        else if (strcmp(word, "witness") == 0)
            member->witness = true;
        else if (strcmp(word, "stays") == 0)
            out->stays[i] = true;
        else if (!parse_named_id(word, "incarnation=", &member->incarnation) &&
                 !parse_named_id(word, "replaces=", &out->replaces[i]))
            return false;
    }
    return true;
}

/* Parses the line "ID ROLES ADDRESS" at *at into member `i` of `out`, and moves *at past the line.
 */
static bool parse_member(const char **at, const char *stop, struct configuration *out, uint32_t i)
{
    char id[20], roles[96];
    if (!take(at, stop, ' ', id, sizeof id) ||
        !text_read_id(slice_text(id), &out->members.at[i].id))
        return false;
    if (!take(at, stop, ' ', roles, sizeof roles) || !parse_roles(roles, out, i))
        return false;
    return take(at, stop, '\n', out->raft_addr[i], sizeof out->raft_addr[i]);
}

static bool parse_configuration(struct slice text, uint16_t version, raft_index *index,
                                struct configuration *out)
{
    const char *at = text.data, *stop = at + text.size;
    char number[24], kind[24];
    memset(out, 0, sizeof *out);
    if (text.size == 0 || !take(&at, stop, ' ', number, sizeof number) ||
        !take(&at, stop, '\n', kind, sizeof kind) || sscanf(number, "%" SCNu64, index) != 1 ||
        !cut_cause(kind, &out->removal))
        return false;
    out->members.version = version;
    out->members.joint = strcmp(kind, "joint") == 0;
    out->members.bootstrapping = strcmp(kind, "bootstrapping") == 0;
    if (!out->members.joint && !out->members.bootstrapping && strcmp(kind, "simple") != 0)
        return false;
    for (uint32_t i = 0; at < stop; i++) {
        if (i == MEMBERS_MAX || !parse_member(&at, stop, out, i))
            return false;
        out->members.n = i + 1;
    }
    return configuration_valid(out);
}

static bool parse_removed(struct statemachine *sm, struct slice text)
{
    char list[REMOVED_TEXT_MAX], *rest = list;
    if (text.size >= sizeof list)
        return false;
    slice_copy(list, text);
    list[text.size] = '\0';
    while (rest != NULL && sm->n_removed < REMOVED_MAX) {
        char *word = strsep(&rest, " ");
        struct removed_member *member = &sm->removed[sm->n_removed++];
        if (!cut_cause(word, &member->cause) || !text_read_id(slice_text(word), &member->id))
            return false;
    }
    return rest == NULL;
}

/* Reads the stored cluster version.  Sets *out to 0 if the row is absent, or if this release does
 * not support the version. */
static enum err load_version(struct statemachine *sm, uint16_t *out)
{
    struct slice text;
    uint64_t version;
    enum err err = tables_get_text(&sm->mvcc.tables, META_CLUSTER_VERSION, &text);
    bool valid = err == OK && text_read_number(text, &version);
    *out = valid && version <= cluster_version_supported() ? (uint16_t)version : 0;
    return err == ERR_NOT_FOUND ? OK : err;
}

enum err configuration_load(struct statemachine *sm)
{
    struct slice text;
    uint16_t version;
    enum err err = load_version(sm, &version);
    /* Set the cluster version now, because this function returns early if the configuration row is
     * missing.  A state that was restored from a backup has no such row, but still needs its
     * cluster version. */
    sm->configuration.members.version = version;
    if (err == OK)
        err = tables_get_id(&sm->mvcc.tables, ROW_TIMELINE, &sm->timeline);
    if (err == OK || err == ERR_NOT_FOUND)
        err = tables_get_text(&sm->mvcc.tables, ROW, &text);
    if (err == ERR_NOT_FOUND)
        return OK;
    if (err == OK &&
        !parse_configuration(text, version, &sm->configuration_index, &sm->configuration))
        err = ERR_CORRUPT;
    if (err != OK)
        return err;
    sm->configured = true;
    update_checksum(sm, text);
    raft_index index;
    err = tables_get_text(&sm->mvcc.tables, ROW_FIRST, &text);
    sm->has_first = err == OK && parse_configuration(text, version, &index, &sm->first);
    if (err != ERR_NOT_FOUND && !sm->has_first)
        return err == OK ? ERR_CORRUPT : err;
    err = tables_get_text(&sm->mvcc.tables, ROW_REMOVED, &text);
    if (err == ERR_NOT_FOUND)
        return OK;
    return err == OK && !parse_removed(sm, text) ? ERR_CORRUPT : err;
}

/* ---- changing the configuration */

static void remember_removed(struct statemachine *sm, raft_id id, enum removal cause)
{
    if (sm->n_removed == REMOVED_MAX) {
        sm->n_removed--;
        memmove(sm->removed, sm->removed + 1, sm->n_removed * sizeof sm->removed[0]);
    }
    sm->removed[sm->n_removed++] = (struct removed_member){ id, cause };
}

/* Finds the members of `before` that are not in the current configuration.  Deletes their announced
 * addresses, and records their ids as removed. */
static void drop_departed(struct statemachine *sm, const struct configuration *before,
                          enum removal cause)
{
    bool any = false;
    for (uint32_t i = 0; i < before->members.n; i++) {
        raft_id id = before->members.at[i].id;
        if (configuration_slot(&sm->configuration, id) >= 0)
            continue;
        members_forget(sm, id);
        remember_removed(sm, id, cause);
        any = true;
    }
    if (any)
        put_removed(sm);
}

/* `is_next` is false if configurations before `payload` may have been skipped. */
static enum err adopt(struct statemachine *sm, raft_index index, struct slice payload, bool is_next)
{
    struct configuration before = sm->configuration;
    if (configuration_decode(payload, &sm->configuration) != OK) {
        sm->configuration = before;
        return ERR_FOREIGN;
    }
    sm->configuration_index = index;
    if (sm->timeline == 0)
        begin_timeline(sm, payload);
    if (sm->configured && !sm->configuration.members.joint)
        drop_departed(sm, &before, is_next ? sm->configuration.removal : REMOVAL_UNKNOWN);
    sm->configured = true;
    put_configuration(sm);
    return OK;
}

enum err configuration_apply(struct statemachine *sm, raft_index index, struct slice payload)
{
    return adopt(sm, index, payload, true);
}

enum err configuration_set_address(struct statemachine *sm, raft_id id, struct slice raft_addr)
{
    if (!sm->configured)
        return OK;
    int i = configuration_slot(&sm->configuration, id);
    if (i < 0)
        return ERR_BAD_REQUEST;
    if (slice_equal(slice_text(sm->configuration.raft_addr[i]), raft_addr))
        return OK;
    slice_copy(sm->configuration.raft_addr[i], raft_addr);
    sm->configuration.raft_addr[i][raft_addr.size] = '\0';
    put_configuration(sm);
    return OK;
}

void statemachine_bootstrap(struct statemachine *sm, const struct configuration *configuration)
{
    ASSERT(!sm->configured && configuration_valid(configuration));
    sm->configuration = sm->first = *configuration;
    sm->configured = sm->has_first = true;
    /* A restored state still has the names and addresses of the old cluster's members.  Delete the
     * records of the nodes that are not members of the new cluster. */
    for (uint32_t i = sm->n_members; i-- > 0;)
        if (configuration_slot(configuration, sm->members[i].id) < 0)
            members_forget(sm, sm->members[i].id);
    put_configuration(sm);
    put_row(sm, ROW_FIRST, 0, &sm->first);
}

/* ---- the list of members for a witness, which applies no entries */

struct blob *statemachine_roster(const struct statemachine *sm)
{
    if (sm->configuration_index == 0 || sm->configuration.members.joint)
        return NULL;
    struct blob *configuration = configuration_encode(&sm->configuration);
    struct roster roster = { sm->configuration_index, blob_slice(configuration),
                             .n = sm->n_members };
    for (uint32_t i = 0; i < roster.n; i++)
        roster.announcements[i] = blob_slice(sm->members[i].announcement);
    struct blob *bytes = roster_encode(&roster);
    blob_unref(configuration);
    return bytes;
}

bool statemachine_adopt_roster(struct statemachine *sm, struct slice bytes)
{
    struct roster roster;
    struct command command;
    if (!roster_decode(bytes, &roster) || roster.index < sm->configuration_index ||
        adopt(sm, roster.index, roster.configuration, false) != OK)
        return false;
    for (uint32_t i = 0; i < roster.n; i++)
        if (command_decode(roster.announcements[i], sm->ops, &command) != OK ||
            command.type != COMMAND_ANNOUNCE ||
            configuration_slot(&sm->configuration, command.member.id) < 0 ||
            members_announce(sm, &command.member, roster.announcements[i]) != OK)
            break;
    return true;
}

/* ---- queries */

bool statemachine_configuration(const struct statemachine *sm, struct configuration *out,
                                raft_index *index)
{
    if (!sm->configured)
        return false;
    *out = sm->configuration;
    *index = sm->configuration_index;
    return true;
}

bool statemachine_first_configuration(const struct statemachine *sm, struct configuration *out)
{
    if (sm->has_first)
        *out = sm->first;
    return sm->has_first;
}

uint16_t statemachine_version(const struct statemachine *sm)
{
    uint16_t version = sm->configuration.members.version;
    /* The version is 0 only in a state that has never belonged to a cluster. */
    return version != 0 ? version : cluster_version_supported();
}

uint64_t statemachine_timeline(const struct statemachine *sm)
{
    return sm->timeline;
}

enum removal statemachine_removal(const struct statemachine *sm, raft_id id)
{
    for (uint32_t i = 0; i < sm->n_removed; i++)
        if (sm->removed[i].id == id)
            return sm->removed[i].cause;
    return REMOVAL_FORGOTTEN;
}

bool statemachine_was_removed(const struct statemachine *sm, raft_id id)
{
    return statemachine_removal(sm, id) != REMOVAL_FORGOTTEN;
}

bool statemachine_forgets_removals(const struct statemachine *sm)
{
    return sm->n_removed == REMOVED_MAX;
}
