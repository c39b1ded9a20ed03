/* visits.c - asks the endpoints and the members for their status, and checks who has answered. */
#include <tools/visits.h>

#include <base/encoding/json_tree.h>
#include <base/os/address.h>
#include <base/os/clock.h>
#include <base/os/thread.h>
#include <tools/connect.h>

#include <cjson/cJSON.h>
#include <stdio.h>
#include <string.h>

/* A request that fails without a response, and only after this long, counts as timed out.  Its
 * error does not always show that, because a machine that is off is merely unreachable. */
enum { SILENCE_MS = 500 };

/* ---- Who has answered */

static bool differs(const struct holdfast_result *a, const struct holdfast_result *b,
                    const char *name)
{
    cJSON *json_a = cJSON_ParseWithLength(a->json.data, a->json.size);
    cJSON *json_b = cJSON_ParseWithLength(b->json.data, b->json.size);
    const char *text_a = tree_text(json_a, name), *text_b = tree_text(json_b, name);
    bool is_different = text_a != NULL && text_b != NULL && strcmp(text_a, text_b) != 0;
    cJSON_Delete(json_a);
    cJSON_Delete(json_b);
    return is_different;
}

bool visit_has_other_timeline(const struct visit *visit, const struct holdfast_result *info)
{
    return differs(visit->status, info, "timeline");
}

static bool has_found(const struct visit *visit, const struct holdfast_result *info,
                      const struct holdfast_member *member)
{
    const struct holdfast_result *status = visit->status;
    return status->error == HOLDFAST_OK && strcmp(status->status->id, member->id) == 0 &&
           !differs(status, info, "cluster_id") && !visit_has_other_timeline(visit, info);
}

bool visit_is_trusted(const struct visit *visit, const struct holdfast_result *info)
{
    for (size_t i = 0; i < info->n_members; i++)
        if (has_found(visit, info, &info->members[i]))
            return true;
    return visit->is_endpoint;
}

static const char *address_of(const char *url)
{
    return strstr(url, "://") + strlen("://");
}

const char *visit_address(const struct visit *visit)
{
    return address_of(visit->url);
}

const struct visit *visits_at(const struct visits *visits, const char *address)
{
    for (size_t i = 0; i < visits->n; i++)
        if (strcasecmp(visit_address(&visits->at[i]), address) == 0)
            return &visits->at[i];
    return NULL;
}

const struct visit *visits_find(const struct visits *visits, const struct holdfast_result *info,
                                const struct holdfast_member *member)
{
    const struct visit *advertised = visits_at(visits, member->http_addr);
    if (advertised != NULL && has_found(advertised, info, member))
        return advertised;
    for (size_t i = 0; i < visits->n; i++)
        if (has_found(&visits->at[i], info, member))
            return &visits->at[i];
    return NULL;
}

/* ---- Asking */

void visits_init(struct visits *visits, struct holdfast *db, const struct holdfast_call *call)
{
    visits->db = db;
    visits->call = call != NULL ? *call : (struct holdfast_call)HOLDFAST_CALL_INIT;
    visits->earlier = NULL;
    visits->n = 0;
}

void visits_fini(struct visits *visits)
{
    while (visits->n > 0)
        holdfast_result_free(visits->at[--visits->n].status);
}

static enum visit_outcome classify(const struct visit *visit)
{
    const struct holdfast_result *status = visit->status;
    if (status->error == HOLDFAST_OK)
        return VISIT_OK;
    if (status->http_status == 0 && visit->answered_ms >= visit->asked_ms + SILENCE_MS)
        return VISIT_SILENT;
    if (status->code[0] == '\0')
        return VISIT_UNREACHABLE;
    if (visit->phase != PHASE_NONE)
        return VISIT_STAND_IN;
    if (connect_is_refusal(status))
        return VISIT_DENIED;
    return strcmp(status->code, "witness") == 0 ? VISIT_WITNESS : VISIT_REFUSING;
}

static void add(struct visits *visits, const char url[HOLDFAST_URL_MAX], bool is_endpoint)
{
    if (visits->n == HOLDFAST_NODES_MAX)
        return;
    struct visit *visit = &visits->at[visits->n++];
    *visit = (struct visit){ .is_endpoint = is_endpoint };
    memcpy(visit->url, url, sizeof visit->url);
    for (size_t i = 0; visits->earlier != NULL && i < visits->earlier->n; i++) {
        struct visit *before = &visits->earlier->at[i];
        if (strcmp(before->url, url) == 0 && before->status != NULL &&
            before->outcome == VISIT_SILENT) {
            *visit = *before;
            before->status = NULL;
        }
    }
}

struct asker {
    const struct visits *visits;
    struct visit *visit;
    pthread_t thread;
};

static void *ask(void *arg)
{
    const struct asker *asker = arg;
    struct visit *visit = asker->visit;
    struct holdfast_call call = asker->visits->call;
    call.node = visit->url;
    visit->asked_ms = clock_wall_ms();
    visit->status = holdfast_status(asker->visits->db, &call);
    visit->answered_ms = clock_wall_ms();
    cJSON *json = cJSON_ParseWithLength(visit->status->json.data, visit->status->json.size);
    visit->phase = stand_in_phase_of(tree_text(tree_get(json, "error"), "phase"));
    cJSON_Delete(json);
    visit->outcome = classify(visit);
    return NULL;
}

/* Gets the statuses that are missing, each on a thread of its own if possible. */
static void ask_all(struct visits *visits)
{
    struct asker askers[HOLDFAST_NODES_MAX];
    size_t n = 0;
    for (size_t i = 0; i < visits->n; i++) {
        if (visits->at[i].status != NULL)
            continue;
        askers[n] = (struct asker){ .visits = visits, .visit = &visits->at[i] };
        if (thread_start(&askers[n].thread, "visit", ask, &askers[n]))
            n++;
        else
            ask(&askers[n]);
    }
    while (n > 0)
        pthread_join(askers[--n].thread, NULL);
}

bool visit_is_allowed(const char *source_url, const char *http_addr)
{
    return http_addr[0] != '\0' && (address_is_loopback(address_of(source_url), false) ||
                                    !address_is_loopback(http_addr, false));
}

void visit_url(const char *source_url, const char *http_addr, char url[HOLDFAST_URL_MAX])
{
    int scheme_size = (int)(address_of(source_url) - source_url);
    snprintf(url, HOLDFAST_URL_MAX, "%.*s%s", scheme_size, source_url, http_addr);
}

static bool is_needed(const struct visits *visits, const struct holdfast_result *info,
                      const struct visit *visit)
{
    for (size_t i = 0; i < info->n_members; i++)
        if (visits_at(visits, info->members[i].http_addr) == visit &&
            visits_find(visits, info, &info->members[i]) == NULL)
            return true;
    return visit_is_trusted(visit, info);
}

void visits_ask(struct visits *visits, const struct holdfast_result *info, bool only_endpoints)
{
    char urls[HOLDFAST_ENDPOINTS_MAX][HOLDFAST_URL_MAX], url[HOLDFAST_URL_MAX];
    size_t first = visits->n;
    size_t n = first == 0 ? holdfast_nodes(visits->db, urls, HOLDFAST_ENDPOINTS_MAX) : 0;
    for (size_t i = 0; i < n; i++)
        add(visits, urls[i], true);
    for (size_t i = 0; !only_endpoints && i < info->n_members; i++) {
        const char *http_addr = info->members[i].http_addr;
        visit_url(info->node, http_addr, url);
        if (visits_at(visits, http_addr) == NULL && visit_is_allowed(info->node, http_addr))
            add(visits, url, false);
    }
    ask_all(visits);
    for (size_t i = visits->n; i-- > first;) {
        if (is_needed(visits, info, &visits->at[i]))
            continue;
        holdfast_result_free(visits->at[i].status);
        memmove(&visits->at[i], &visits->at[i + 1], (--visits->n - i) * sizeof visits->at[i]);
    }
}
