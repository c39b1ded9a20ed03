/* import_dry_run.c - `holdfast etcd-import --dry-run` lists everything in an etcd cluster that an
 * import would not copy.
 *
 * Data that would make the import fail is listed on standard error.  Things that the import would
 * merely leave behind, such as passwords, are listed on standard output.  For some things, etcd
 * does not reveal whether they exist, and the list says so. */
#include <tools/etcd_import/import_dry_run.h>

#include <api/etcd/etcd.pb-c.h>
#include <base/blob.h>
#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <holdfast/client.h>
#include <http/grpc.h>
#include <tools/etcd_import/accounts.h>
#include <tools/etcd_import/etcd_channel.h>
#include <tools/etcd_import/import.h>
#include <tools/etcd_import/import_access.h>
#include <tools/etcd_import/import_survey.h>
#include <wire/kv.h>

#include <cjson/cJSON.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { DOCUMENT_BYTES_MAX = 4 * 1024 * 1024 };

static void print_name(const char *before, const char *name, const char *after)
{
    fputs(before, stdout);
    text_quote(stdout, slice_text(name != NULL ? name : ""), IMPORT_SHOWN_MAX);
    fputs(after, stdout);
}

/* ---- Listing what etcd reveals only over plain HTTP: v2 data, its quota and its flags */

/* Sends etcd an HTTP GET for `path`, and returns the response body, which the caller frees.
 * Returns NULL if the request fails or the body exceeds DOCUMENT_BYTES_MAX. */
static char *fetch(const struct etcd *etcd, const char *path)
{
    const struct channel_config *config = &etcd->config;
    const struct holdfast_call call = { .size = sizeof call, .node = etcd->url };
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct holdfast *http;
    options.timeout_ms = 1000 * (uint32_t)config->timeout_s;
    options.answer_max = DOCUMENT_BYTES_MAX;
    if (config->tls) {
        options.cacert = config->cacert;
        options.cert = config->cert;
        options.key = config->cert != NULL && config->key != NULL ? config->key : config->cert;
    }
    if (holdfast_open(etcd->url, &options, &http, NULL) != HOLDFAST_OK)
        return NULL;
    struct holdfast_result *result = holdfast_document(http, path, &call);
    char *text = result->error == HOLDFAST_OK ? memory_strdup(result->json.data) : NULL;
    holdfast_result_free(result);
    holdfast_close(http);
    return text;
}

static cJSON *fetch_json(const struct etcd *etcd, const char *path)
{
    char *text = fetch(etcd, path);
    cJSON *tree = cJSON_Parse(text);
    free(text);
    return tree;
}

static void list_v2(const struct etcd *etcd)
{
    cJSON *tree = fetch_json(etcd, "/v2/keys");
    const cJSON *nodes = cJSON_GetObjectItem(cJSON_GetObjectItem(tree, "node"), "nodes");
    puts(tree != NULL ? "- the v2 API, which this etcd serves, with its users and all its keys"
                      : "- data of the v2 API, if there is any: this etcd does not list it");
    for (const cJSON *node = nodes != NULL ? nodes->child : NULL; node != NULL; node = node->next)
        print_name("- the v2 data at ", cJSON_GetStringValue(cJSON_GetObjectItem(node, "key")),
                   "\n");
    cJSON_Delete(tree);
}

static void list_quota(const struct etcd *etcd)
{
    static const char name[] = "\netcd_server_quota_backend_bytes ";
    char *metrics = fetch(etcd, "/metrics");
    const char *line = metrics != NULL ? strstr(metrics, name) : NULL;
    double mib = line != NULL ? strtod(line + strlen(name), NULL) / (1024 * 1024) : 0;
    if (mib >= 1)
        printf("- the quota; start the nodes with --quota=%.0fMiB, which counts only live data\n",
               mib);
    else
        puts("- the quota, if there is one; see --quota");
    free(metrics);
}

/* These flags of etcd have an effect that clients can notice.  If etcd was started with one, the
 * dry run prints its `advice`, which says what Holdfast offers instead. */
static const struct {
    const char *name, *advice;
} settings[] = {
    { "auto-compaction-retention", "see --history-age and --history-size" },
    { "max-request-bytes", "see --max-request-size" },
    { "max-txn-ops", "a transaction may have 10240 operations" },
    { "max-concurrent-streams", "a connection may have 4096 calls" },
    { "auth-token", "login tokens have one format, which is not JWT" },
    { "auth-token-ttl", "the nodes have the same flag" },
    { "client-crl-file", "see --tls-client-crl" },
    { "client-cert-allowed-hostname", "use an authority that signs only for these clients" },
    { "cipher-suites", "the nodes have no such flag" },
    { "tls-min-version", "the nodes have the same flag" },
    { "tls-max-version", "the nodes have no such flag" },
    { "cors", "see --allow-origin" },
    { "host-whitelist", "see --allow-host" },
    { "listen-metrics-urls", "see --http-plain" },
    { "watch-progress-notify-interval", "see --watch-progress-interval" },
    { "experimental-watch-progress-notify-interval", "see --watch-progress-interval" },
};

static void list_setting(const char *argument)
{
    const char *name = argument + strspn(argument, "-");
    for (size_t i = 0; name != argument && i < sizeof settings / sizeof settings[0]; i++)
        if (slice_equal(slice_of(name, strcspn(name, "=")), slice_text(settings[i].name)))
            printf("- the setting --%s; %s\n", settings[i].name, settings[i].advice);
}

static void list_settings(const struct etcd *etcd)
{
    cJSON *tree = fetch_json(etcd, "/debug/vars");
    const cJSON *words = cJSON_GetObjectItem(tree, "cmdline");
    for (const cJSON *word = words != NULL ? words->child : NULL; word != NULL; word = word->next)
        if (cJSON_IsString(word))
            list_setting(word->valuestring);
    cJSON_Delete(tree);
    puts("- all other settings; compare etcd's flags, environment and configuration file with: "
         "holdfast help server");
}

/* ---- Listing what etcd reveals over gRPC */

static void list_access(struct etcd *etcd, const struct accounts *accounts,
                        struct protection protection)
{
    for (size_t i = 0; i < accounts->n_users; i++)
        if (etcd_user_has_password(etcd, accounts->users[i].name))
            print_name("- the password of the user ", accounts->users[i].name,
                       "; it needs a new one\n");
    if (protection.user)
        puts("- login tokens; clients have to log in again\n"
             "- that authentication is enabled; enable it in the cluster before the import");
    if (etcd->config.tls)
        puts("- TLS; start the nodes with --tls-cert and --tls-key");
    if (protection.certificate)
        puts("- that clients need a certificate; start the nodes with --tls-client-ca and "
             "--tls-client-required");
}

static bool list_history(struct etcd *etcd)
{
    uint64_t oldest, latest;
    if (!etcd_revision(etcd, &latest) || !etcd_oldest_revision(etcd, latest, &oldest))
        return false;
    if (latest > 1)
        printf("- the history of revisions %" PRIu64 " to %" PRIu64
               "; only the changes that --follow copies can be watched later\n",
               oldest, latest);
    return true;
}

static bool list_members(struct etcd *etcd)
{
    Etcd__MembersResponse *list = etcd_members(etcd);
    if (list == NULL)
        return false;
    printf("- the cluster id %" PRIx64 "\n", etcd->cluster);
    for (size_t i = 0; i < list->n_members; i++) {
        const Etcd__Member *member = list->members[i];
        print_name(member->islearner ? "- the learner " : "- the member ", member->name, "");
        printf(", its id %" PRIx64 " and its URLs\n", member->id);
    }
    etcd_free(list);
    return true;
}

static bool list_alarms(struct etcd *etcd)
{
    const Etcd__AlarmRequest request = ETCD__ALARM_REQUEST__INIT;
    Etcd__AlarmResponse *list =
        etcd_call(etcd, "Maintenance/Alarm", &request, &etcd__alarm_response__descriptor);
    if (list == NULL) {
        puts("- alarms, if there are any: this etcd does not list them");
        return etcd->error.code == GRPC_PERMISSION_DENIED;
    }
    for (size_t i = 0; i < list->n_alarms; i++) {
        bool is_full = list->alarms[i]->alarm == ETCD__ALARM_TYPE__NOSPACE;
        printf("- the alarm %s of the member %" PRIx64 "; %s\n", is_full ? "NOSPACE" : "CORRUPT",
               list->alarms[i]->memberid,
               is_full ? "the cluster will accept writes" : "import from a member that is intact");
    }
    etcd_free(list);
    return true;
}

static void list_large_value(const struct kv_item *item)
{
    if (item->value.size <= REQUEST_SIZE_DEFAULT || item->value.size > VALUE_SIZE_MAX)
        return;
    fputs("- the value of ", stdout);
    text_quote(stdout, item->key, IMPORT_SHOWN_MAX);
    puts(", unless the nodes have --max-request-size=10MiB");
}

static int list_all(struct etcd *etcd, const struct accounts *accounts, bool has_accounts,
                    struct survey *survey)
{
    struct protection protection;
    int status = import_read_protection(etcd, &protection);
    if (status != COMMAND_OK)
        return status;
    puts("this will not arrive:");
    if (!has_accounts)
        puts("- users, their passwords, roles and permissions");
    list_access(etcd, accounts, protection);
    if (!list_alarms(etcd) || !list_history(etcd) || !list_members(etcd) ||
        !import_survey(etcd, survey))
        return import_fail_etcd(etcd);
    if (survey->leases.n > 0)
        puts("- the remaining time of leases; each has its full time to live after the cut-over");
    list_v2(etcd);
    list_quota(etcd);
    list_settings(etcd);
    return COMMAND_OK;
}

static int summarize(const struct accounts *accounts, const struct survey *survey)
{
    printf("etcd has %s (%s), %s, %s and %s to copy\n", COUNTED(survey->scan.keys, "key"),
           SIZE_TEXT(survey->scan.bytes), COUNTED(survey->leases.n, "lease"),
           COUNTED(accounts->n_users, "user"), COUNTED(accounts->n_roles, "role"));
    bool fits = accounts_fit(accounts);
    fits &= import_is_within("etcd", slice_text(""), survey->leases.n, "leases", LEASES_MAX);
    if (!fits || survey->exceeds_limit)
        return import_refuse_data();
    puts("all of that is within Holdfast's limits");
    return COMMAND_OK;
}

int import_dry_run(struct etcd *etcd, bool skips_users)
{
    struct accounts accounts = { 0 };
    struct survey survey = { .visit = list_large_value };
    int accounts_status = skips_users ? COMMAND_OK : accounts_read(etcd, &accounts);
    if (accounts_status == COMMAND_NO_CLUSTER)
        return accounts_status;
    int status = list_all(etcd, &accounts, !skips_users && accounts_status == COMMAND_OK, &survey);
    if (status == COMMAND_OK)
        status = summarize(&accounts, &survey);
    free(survey.leases.at);
    accounts_clear(&accounts);
    return status != COMMAND_OK ? status : accounts_status;
}
