/* watch.c - holdfast_watch, which continues on another node when a connection breaks.
 *
 * Each GET /watch asks for the changes after the last revision that was received completely.  The
 * response is an endless stream with one JSON object per line.  A large revision is split over
 * several lines, which are merged before the application sees them.  When the stream ends with a
 * transient error, the next request goes to another node. */
#include <base/encoding/json_tree.h>
#include <base/os/clock.h>
#include <client/buffer.h>
#include <client/fork.h>
#include <client/handle.h>
#include <client/nodes.h>
#include <client/outgoing_request.h>
#include <client/requests.h>
#include <client/response_parser.h>
#include <client/result_memory.h>
#include <client/retry.h>
#include <holdfast/client.h>

#include <cjson/cJSON.h>
#include <stdlib.h>
#include <string.h>

enum {
    PAUSE_MS = 20,
    HEARTBEAT_MS = 3 * 1000,
    HEARTBEAT_MAX_MS = 30 * 1000,
    /* The watch moves to another node after this many missing heartbeats, and the margin. */
    SILENT_HEARTBEATS = 3,
    SILENCE_MARGIN_MS = 1000,
};

struct watching {
    const struct holdfast_watch *watch;
    /* The revision at which the watch resumes: the first one that has not been received completely.
     * 0 means that the watch starts with the next change that the server makes. */
    uint64_t next_revision;
    /* The cluster's timeline, or 0 if the cluster has not sent it yet.  We send it when we resume
     * the watch, so that a cluster that has started again without its data refuses the watch
     * instead of sending unrelated changes. */
    uint64_t timeline;
    /* True once the initial listing of the existing keys has been delivered, or if the application
     * did not ask for that listing. */
    bool synced;
    bool received;  /* True if at least one line of the current response was understood. */
    bool stopped;   /* True if the application's callback has ended the watch. */
    bool malformed; /* True if a line of the current response could not be understood. */
    /* True if the events of a revision could not be understood.  A new request would get the same
     * events again, so the watch ends with HOLDFAST_BROKEN_ANSWER. */
    bool has_bad_event;
    /* True if the watch must end with HOLDFAST_NO_MEMORY. */
    bool failed;
    struct buffer line;
    /* The events of the current revision that were collected so far, or NULL. */
    cJSON *events;
    /* The error that the node sent as the last line of the response, or NULL. */
    struct result *end_error;
    bool is_transient; /* True if a new request may not get the error in `end_error`. */
};

/* ---- lines */

/* Moves the events of one parsed line, `json`, to the end of `w->events`, which collects the
 * revision's events. */
static void merge_events(struct watching *w, cJSON *json)
{
    cJSON *more = tree_get(json, "events");
    if (w->events == NULL) {
        w->events = cJSON_DetachItemViaPointer(json, more);
        return;
    }
    while (more != NULL && more->child != NULL)
        cJSON_AddItemToArray(w->events, cJSON_DetachItemViaPointer(more, more->child));
}

static void deliver(struct watching *w, cJSON *json, uint64_t revision)
{
    struct result *memory = result_new();
    const char *timeline = tree_text(json, "timeline");
    if (timeline != NULL)
        w->timeline = strtoull(timeline, NULL, 16);
    struct holdfast_change change = { .revision = revision,
                                      .timeline = w->timeline,
                                      .initial = tree_is_true(json, "initial"),
                                      .synced = tree_is_true(json, "synced") };
    char *text = NULL;
    /* If the revision's events arrived in several lines, merge them into one line of JSON for
     * `change.json`. */
    if (w->events != NULL) {
        merge_events(w, json);
        cJSON_DeleteItemFromObjectCaseSensitive(json, "events");
        cJSON_AddItemToObject(json, "events", w->events);
        w->events = NULL;
        text = cJSON_PrintUnformatted(json);
    }
    change.json = text != NULL ? holdfast_text(text) : holdfast_bytes(w->line.data, w->line.size);
    w->has_bad_event = memory != NULL && !response_read_events(memory, json, &change);
    w->failed = memory == NULL || memory->failed;
    if (!w->failed && !w->has_bad_event) {
        w->stopped = !w->watch->changed(w->watch->arg, &change);
        if (!change.initial)
            w->next_revision = revision + 1;
        w->synced = w->synced || change.synced;
    }
    free(text);
    if (memory != NULL)
        holdfast_result_free(&memory->public);
}

/* Handles the complete line in `w->line`.  Returns false if the rest of the response must not be
 * read. */
static bool on_line(struct watching *w)
{
    cJSON *json = cJSON_ParseWithLength(w->line.data, w->line.size);
    const cJSON *revision = tree_get(json, "revision");
    if (tree_get(json, "error") != NULL) {
        w->end_error = result_new();
        w->malformed =
            w->end_error == NULL || !response_read_error(w->end_error, json, &w->is_transient);
    } else if (!cJSON_IsNumber(revision)) {
        w->malformed = true;
    } else if (tree_is_true(json, "more")) {
        merge_events(w, json);
    } else {
        deliver(w, json, (uint64_t)revision->valuedouble);
    }
    cJSON_Delete(json);
    w->line.size = 0;
    w->received = w->received || !w->malformed;
    return !w->stopped && !w->malformed && !w->has_bad_event && !w->failed;
}

static bool on_begin(void *arg, const struct holdfast_snapshot *unused)
{
    (void)arg, (void)unused;
    return true;
}

static bool on_data(void *arg, const void *data, size_t size)
{
    struct watching *w = arg;
    const char *at = data, *end = at + size;
    unsigned generation = fork_generation();
    while (at < end && !fork_is_inherited(generation)) {
        const char *newline = memchr(at, '\n', (size_t)(end - at));
        const char *piece_end = newline != NULL ? newline : end;
        buffer_add(&w->line, at, (size_t)(piece_end - at));
        if (w->line.failed)
            w->failed = true;
        if (w->failed)
            return false;
        bool has_line = newline != NULL && w->line.size > 0;
        if (has_line && !on_line(w))
            return false;
        at = newline != NULL ? newline + 1 : end;
    }
    return true;
}

/* ---- requests */

static uint32_t heartbeat_ms_of(const struct holdfast_watch *watch)
{
    uint32_t ms = watch->heartbeat_ms == 0 ? HEARTBEAT_MS : watch->heartbeat_ms;
    return ms < HEARTBEAT_MAX_MS ? ms : HEARTBEAT_MAX_MS;
}

static void write_target(const struct watching *w, struct buffer *target)
{
    const struct holdfast_watch *watch = w->watch;
    buffer_format(target, "/watch?heartbeat=%ums", heartbeat_ms_of(watch));
    param_if_set(target, "key", watch->key);
    param_optional(target, "prefix", watch->prefix);
    param_optional(target, "start", watch->start);
    param_optional(target, "end", watch->end);
    param_if_set(target, "match", watch->match);
    if (watch->previous)
        buffer_text(target, "&previous");
    if (!w->synced)
        buffer_text(target, "&initial");
    else if (w->next_revision > 0)
        buffer_format(target, "&from_revision=%llu", (unsigned long long)w->next_revision);
    if (w->synced && w->next_revision > 0 && w->timeline != 0)
        buffer_format(target, "&timeline=%016llx", (unsigned long long)w->timeline);
}

/* Sends one GET /watch, and delivers its changes until the response ends.  Returns the result of
 * that request, or NULL if memory ran out. */
static struct result *run_once(struct watching *w, struct holdfast *db,
                               const struct holdfast_call *call)
{
    const struct holdfast_sink sink = { sizeof(sink), on_begin, on_data, w };
    struct result *result = result_new();
    struct buffer target = { 0 };
    struct request request = {
        .method = "GET",
        .takes_timeout = true,
        .is_stream = true,
        .sink = &sink,
        .silence_ms = SILENT_HEARTBEATS * heartbeat_ms_of(w->watch) + SILENCE_MARGIN_MS,
    };
    unsigned token_version = handle_token_version(db);
    w->received = w->malformed = false;
    w->line.size = 0;
    cJSON_Delete(w->events);
    w->events = NULL;
    write_target(w, &target);
    if (result == NULL || target.failed) {
        w->failed = true;
    } else {
        request.target = target.data;
        call_run(db, &request, call, result);
    }
    /* If the node ended the stream with a transient error, record the node as failed, so that the
     * watch's next request goes to another node. */
    if (result != NULL && w->end_error != NULL && w->is_transient) {
        pthread_mutex_lock(&db->lock);
        nodes_on_failure(&db->nodes, result->public.node, clock_boot_ms());
        pthread_mutex_unlock(&db->lock);
    }
    if (w->end_error != NULL && handle_renew_token(db, &w->end_error->public, token_version))
        w->is_transient = true;
    buffer_free(&target);
    return result;
}

static bool is_transient(enum holdfast_error error)
{
    return error == HOLDFAST_OVERLOADED || error == HOLDFAST_NO_LEADER ||
           error == HOLDFAST_TOO_STALE || error == HOLDFAST_SHUTTING_DOWN ||
           error == HOLDFAST_STATE_DIFFERS || error == HOLDFAST_TIMEOUT ||
           error == HOLDFAST_UNREACHABLE || error == HOLDFAST_BROKEN_ANSWER;
}

/* Called when a response has ended.  Returns true if the watch should continue with a new request.
 * Otherwise *result is what holdfast_watch returns. */
static bool should_reconnect(struct watching *w, struct result **result)
{
    struct result *end = w->end_error;
    w->end_error = NULL;
    if (w->failed)
        return false;
    if (w->stopped) {
        result_error(*result, HOLDFAST_OK, "%s", "");
        (*result)->public.code = (*result)->public.hint = "";
        (*result)->public.outcome = HOLDFAST_APPLIED;
    }
    if (w->malformed || w->has_bad_event)
        result_error(*result, HOLDFAST_BROKEN_ANSWER,
                     "%s answered a watch with a line that is not Holdfast's",
                     (*result)->public.node);
    bool again = !w->stopped && !w->has_bad_event && w->received;
    if (end != NULL && !w->malformed) {
        again = again && w->is_transient;
        holdfast_result_free(&(*result)->public);
        *result = end;
    } else if (end != NULL) {
        holdfast_result_free(&end->public);
    } else {
        enum holdfast_error error = (*result)->public.error;
        again = again && (error == HOLDFAST_OK || is_transient(error));
    }
    if (again) { /* Pause briefly, to avoid a busy loop if every response ends at once. */
        const struct timespec pause = { .tv_nsec = PAUSE_MS * 1000000 };
        clock_nanosleep(CLOCK_MONOTONIC, 0, &pause, NULL);
    }
    return again;
}

struct holdfast_result *holdfast_watch(struct holdfast *db, const struct holdfast_watch *watch,
                                       const struct holdfast_call *call)
{
    struct holdfast_watch copy = HOLDFAST_WATCH_INIT;
    struct holdfast_call c = request_call_with_defaults(call);
    memcpy(&copy, watch, watch->size < sizeof(copy) ? watch->size : sizeof(copy));
    struct watching w = { .watch = &copy,
                          .next_revision = copy.from_revision,
                          .timeline = copy.timeline,
                          .synced = !copy.initial };
    if (copy.changed == NULL)
        return result_failure(HOLDFAST_BAD_ARGUMENT, "a watch needs a callback");
    struct result *result = run_once(&w, db, &c);
    while (should_reconnect(&w, &result)) {
        holdfast_result_free(&result->public);
        result = run_once(&w, db, &c);
    }
    buffer_free(&w.line);
    cJSON_Delete(w.events);
    if (result == NULL || w.failed) {
        if (result != NULL)
            holdfast_result_free(&result->public);
        return result_no_memory(HOLDFAST_NOT_APPLIED);
    }
    result->public.revision = w.next_revision > 0 ? w.next_revision - 1 : 0;
    return result_finish(result);
}
