/* doctor_meta.c - checks the metadata of the log and the state for `holdfast doctor --data-dir`. */
#include <tools/doctor/directory/doctor_meta.h>

#include <base/encoding/text.h>
#include <base/err.h>
#include <raft/raft.h>
#include <storage/mark_row.h>
#include <storage/meta_table.h>
#include <storage/readonly.h>
#include <tools/doctor/doctor_report.h>

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

/* ---- Checking that the log and the state belong to the same node */

/* Looks up `key` in the LMDB table `meta`, and copies the row's text to `out`.  If the row is
 * absent or cannot be read, sets `out` to "" and returns false. */
static bool get_text(struct readonly *readonly, const char *key, char out[META_TEXT_MAX])
{
    out[0] = '\0';
    if (readonly == NULL || readonly_begin(readonly) != OK)
        return false;
    if (!readonly_row(readonly, key, out, META_TEXT_MAX))
        out[0] = '\0';
    readonly_end(readonly);
    return out[0] != '\0';
}

static void check_pair(struct directory_check *check, const char *key, bool may_be_absent)
{
    char log[META_TEXT_MAX], state[META_TEXT_MAX];
    get_text(check->log, key, log);
    get_text(check->state, key, state);
    if ((may_be_absent && state[0] == '\0') || (log[0] != '\0' && strcmp(log, state) == 0))
        return;
    problem(check->report, "identity", directory_check_advice(check),
            "log and state belong to different %ss: %.64s and %.64s", key,
            log[0] != '\0' ? log : "none", state[0] != '\0' ? state : "none");
}

static void check_identity(struct directory_check *check)
{
    char name[META_TEXT_MAX], id[META_TEXT_MAX], cluster[META_TEXT_MAX];
    unsigned problems = check->report->n[FINDING_PROBLEM];
    if (check->log == NULL)
        return;
    if (check->state != NULL) {
        check_pair(check, "incarnation", false);
        check_pair(check, "cluster", true);
    }
    get_text(check->log, "name", name);
    get_text(check->log, "node_id", id);
    get_text(check->log, "cluster", cluster);
    if (name[0] == '\0' || strlen(id) != 16 || strlen(cluster) != 16)
        problem(check->report, "identity", directory_check_advice(check),
                "the log has no node identity");
    else if (check->report->n[FINDING_PROBLEM] == problems)
        passed(check->report, "identity", "node %s, id %s, cluster %s", name, id, cluster);
}

/* Checks a witness's mark.  The witness refuses to vote for a node whose log ends before the
 * mark. */
static void check_mark(struct directory_check *check)
{
    char text[META_TEXT_MAX];
    struct raft_position mark;
    if (!check->is_witness || check->log == NULL)
        return;
    get_text(check->log, META_MARK, text);
    if (!meta_parse_mark(text, &mark))
        problem(check->report, "witness", directory_check_advice(check), "its mark is damaged");
    else
        passed(check->report, "witness",
               "it has no data, and votes only for a log that reaches entry %" PRIu64
               " of term %" PRIu64,
               mark.index, mark.term);
}

/* ---- Reporting the faults that the node has recorded in its `meta` rows */

static void check_fault_flags(struct directory_check *check)
{
    char text[META_TEXT_MAX];
    if (get_text(check->log, "removed", text))
        problem(check->report, "membership",
                "to rejoin, start it and run the command that it prints; if its cluster is "
                "lost, run holdfast recover with its flags",
                "this node was removed from the cluster: %s", text);
    if (get_text(check->log, SUPERSEDED_ROW, text))
        problem(check->report, "membership",
                "start it: it logs the command that joins the newer cluster, and the one "
                "that resumes the old",
                "this node is fenced, because a cluster that was recovered or restored from "
                "its own ran at %s",
                text);
    if (get_text(check->log, "lost_writes", text))
        problem(check->report, "log", directory_check_advice(check),
                "this node has lost data that it acknowledged: %s", text);
    get_text(check->state, "divergence", text);
    if (strncmp(text, "differs", 7) == 0)
        problem(check->report, "state", directory_check_advice(check),
                "a majority of the members agree on different data (%s)", text);
    else if (text[0] != '\0')
        problem(check->report, "state",
                "start all members, so that a majority can decide; if there are only two, decide "
                "which one is right and run holdfast recover on it",
                "the members hold different data and none has a majority (%s)", text);
}

/* ---- Checking how full each LMDB map is */

/* Returns the statistics of the LMDB file that `readonly` has open, or all zeros if they cannot be
 * read. */
static struct readonly_stats stats_of(struct readonly *readonly)
{
    struct readonly_stats stats;
    if (readonly == NULL || readonly_begin(readonly) != OK)
        return (struct readonly_stats){ 0 };
    enum err err = readonly_stats(readonly, &stats);
    readonly_end(readonly);
    return err == OK ? stats : (struct readonly_stats){ 0 };
}

static void check_space(struct directory_check *check, struct readonly *readonly, const char *name,
                        const char *flag)
{
    enum { WARN_AT_PERCENT = 80 };
    struct readonly_stats stats = stats_of(readonly);
    char advice[128];
    snprintf(advice, sizeof advice, "delete keys, or start the node with a larger %s", flag);
    uint64_t used_percent = stats.used_bytes / (stats.map_bytes / 100 + 1);
    if (stats.map_bytes > 0 && used_percent >= WARN_AT_PERCENT)
        warning(check->report, name, advice,
                "%s of the map's %s are in use: writes that do not fit are refused",
                SIZE_TEXT(stats.used_bytes), SIZE_TEXT(stats.map_bytes));
}

/* ---- Finding processes that keep a read transaction open, which makes the file grow */

enum { READERS_MAX = 128, RESAMPLE_MS = 300 };

struct readers {
    size_t n;
    struct readonly_reader at[READERS_MAX];
};

static void note_reader(void *arg, const struct readonly_reader *reader)
{
    struct readers *readers = arg;
    if (readers->n < READERS_MAX)
        readers->at[readers->n++] = *reader;
}

static bool has_reader(const struct readers *readers, const struct readonly_reader *reader)
{
    for (size_t i = 0; i < readers->n; i++)
        if (readers->at[i].id == reader->id && readers->at[i].reads &&
            readers->at[i].transaction == reader->transaction)
            return true;
    return false;
}

/* Short read transactions are normal.  So a reader is reported only if its transaction is older
 * than the last commit, and is still open after a pause. */
static void check_readers(struct directory_check *check, struct readonly *readonly,
                          const char *name)
{
    struct readers before = { 0 }, after = { 0 };
    bool suspect = false;
    if (readonly == NULL)
        return;
    readonly_readers(readonly, note_reader, &before);
    uint64_t last = stats_of(readonly).transaction;
    for (size_t i = 0; i < before.n; i++) {
        const struct readonly_reader *reader = &before.at[i];
        if (!reader->alive)
            noted(check->report, name, "",
                  "a process has exited but is still registered as a reader; the node "
                  "clears that");
        else
            suspect = suspect || (reader->reads && reader->transaction < last);
    }
    if (!suspect)
        return;
    poll(NULL, 0, RESAMPLE_MS);
    readonly_readers(readonly, note_reader, &after);
    for (size_t i = 0; i < before.n; i++) {
        const struct readonly_reader *reader = &before.at[i];
        char process[48] = "a process in another container";
        if (reader->pid != 0)
            snprintf(process, sizeof process, "process %ld", reader->pid);
        if (reader->alive && reader->reads && reader->transaction < last &&
            has_reader(&after, reader))
            warning(check->report, name, "stop that process if it hangs",
                    "%s has been reading since transaction %" PRIu64 " of %" PRIu64
                    ": the file grows meanwhile",
                    process, reader->transaction, last);
    }
}

void doctor_check_meta(struct directory_check *check)
{
    check_identity(check);
    check_mark(check);
    check_fault_flags(check);
    check_space(check, check->log, "log", "--log-map-size");
    check_space(check, check->state, "state", "--state-map-size");
    check_readers(check, check->log, "log");
    check_readers(check, check->state, "state");
}
