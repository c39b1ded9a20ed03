/* options.c - loads and validates the server's options.
 *
 * options_load applies the sources from the weakest to the strongest, so that each overwrites the
 * one before: the defaults, the configuration file, the environment, the flags.  Each value is
 * checked when it is read (options_table.c).  check_together then rejects combinations that make no
 * sense. */
#include <server/options/options.h>

#include <base/blob.h>
#include <base/config/paths.h>
#include <base/config/settings.h>
#include <base/config/variables.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/os/cgroup.h>
#include <base/slice.h>
#include <server/options/etcd_settings.h>
#include <server/supervisor.h>
#include <tls/tls.h>
#include <trace/trace_settings.h>

#include <ctype.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_set(const char *text)
{
    return text[0] != '\0';
}

static bool is_list(const struct flag *flag)
{
    return flag->argument != NULL && strstr(flag->argument, ",...") != NULL;
}

static bool is_path(const struct flag *flag)
{
    return flag->argument != NULL && flags_list_has("FILE DIR", flag->argument);
}

/* Returns the option whose name differs from `name` at most in case, dashes and underscores, and in
 * the prefix of variables.  `name` ends at a '='.  Returns NULL if there is none. */
static const struct flag *find_in_any_spelling(const char *name)
{
    if (strncasecmp(name, VARIABLE_PREFIX, strlen(VARIABLE_PREFIX)) == 0)
        name += strlen(VARIABLE_PREFIX);
    for (const struct flag *flag = options_table; flag->name != NULL; flag++) {
        for (const char *ours = flag->name, *theirs = name;; ours++, theirs++) {
            ours += strspn(ours, "-");
            theirs += strspn(theirs, "-_");
            if (*ours == '\0' && (*theirs == '\0' || *theirs == '='))
                return flag;
            if (*ours == '\0' || *ours != tolower((unsigned char)*theirs))
                break;
        }
    }
    return NULL;
}

/* Sets the option `name` to the value `text`.  On failure, returns false with a message in `why`.
 * The message begins with `where`, which names the environment variable or the line of the file. */
static bool set_option(struct options *out, const char *where, const char *name, const char *text,
                       struct error_text *why)
{
    const struct flag *flag = find_in_any_spelling(name);
    if (flag == NULL || strcmp(flag->name, name) != 0) {
        const char *advice = etcd_settings_advice(name);
        if (advice != NULL)
            return reject(why, "%.200s: etcd's %.60s: %s", where, name, advice);
        const char *nearest = flag != NULL ? flag->name : flags_nearest(options_table, 0, name);
        if (nearest == NULL)
            return reject(why, "%.200s: there is no option %.60s", where, text_unless_secret(name));
        return reject(why, "%.200s: there is no option %.60s; did you mean %s?", where, name,
                      nearest);
    }
    /* As a setting, it would turn each start of a service into a successful exit. */
    if (strcmp(name, "check") == 0)
        return reject(why, "%.200s: check is only a flag: holdfast server --check", where);
    if (flag->read(flag, text, (char *)out + flag->at, why))
        return true;
    return reject(why, "%.200s: %s: %s", where, name, why->text);
}

/* ---- the configuration file, holdfast.conf(5) */

struct file_reading {
    struct options *out;
    char *lists[OPTIONS_MAX]; /* For each option that takes a list, the text of its last line. */
};

static bool has_entry(const char *list, struct slice wanted)
{
    struct slice entry;
    while (value_next_entry(&list, &entry))
        if (entry.size == wanted.size && strncasecmp(entry.data, wanted.data, entry.size) == 0)
            return true;
    return false;
}

static bool drops_entry(const char *earlier, const char *later)
{
    struct slice entry;
    while (value_next_entry(&earlier, &entry))
        if (entry.size > 0 && !has_entry(later, entry))
            return true;
    return false;
}

static bool set_from_file(void *arg, const char *where, size_t line, const char *name,
                          const char *value, struct error_text *why)
{
    if (strcmp(name, "config") == 0)
        return reject(why, "%s: a configuration file cannot load another", where);
    struct file_reading *reading = arg;
    if (!set_option(reading->out, where, name, value, why))
        return false;
    const struct flag *flag = find_in_any_spelling(name);
    ptrdiff_t row = flag - options_table;
    /* A second list may be meant to replace the first, or to add to it.  It is accepted if both
     * come to the same. */
    if (is_set(value) && drops_entry(reading->lists[row], value))
        return reject(why,
                      "%s: line %u already sets %s, with an entry that this line lacks: give it "
                      "once, with commas between its entries",
                      where, reading->out->lines[row], name);
    free(reading->lists[row]);
    reading->lists[row] = is_list(flag) ? memory_strdup(value) : NULL;
    reading->out->lines[row] = is_set(value) ? (uint32_t)line : 0;
    return true;
}

bool options_load_file(const char *path, struct options *out, struct error_text *why)
{
    struct file_reading reading = { .out = out };
    bool ok = settings_read(path, set_from_file, &reading, why);
    for (size_t i = 0; i < OPTIONS_MAX; i++)
        free(reading.lists[i]);
    return ok;
}

/* Returns true if `text` has `word`, and not as a part of a longer name. */
static bool mentions(const char *text, const char *word)
{
    for (const char *at = strstr(text, word); at != NULL; at = strstr(at + 1, word)) {
        const char *start = at - text >= 2 && strncmp(at - 2, "--", 2) == 0 ? at - 2 : at;
        bool begins = start == text || strchr(" (", start[-1]) != NULL;
        if (begins && strchr(" ,:;=)", at[strlen(word)]) != NULL)
            return true;
    }
    return false;
}

void options_add_lines(const struct options *options, struct error_text *why)
{
    struct error_text lines = { "" };
    for (const struct flag *flag = options_table; flag->name != NULL; flag++) {
        uint32_t line = options->lines[flag - options_table];
        const char *path = is_path(flag) ? (const char *)options + flag->at : NULL;
        if (line == 0 ||
            !(mentions(why->text, flag->name) || (path != NULL && mentions(why->text, path))))
            continue;
        if (is_set(lines.text))
            error_text_append(&lines, ", line %u (%s)", line, flag->name);
        else
            error_text_set(&lines, "%.200s:%u (%s)", options->config, line, flag->name);
    }
    if (is_set(lines.text))
        error_text_set(why, "%s: %s", lines.text, why->text);
}

int options_refuse(const struct options *options, struct error_text *why)
{
    options_add_lines(options, why);
    log_flush();
    return usage_error("%s", why->text);
}

/* ---- the environment */

/* Docker's --env-file passes quotes and comments on, and systemd's EnvironmentFile a comment at the
 * end of a line. */
static bool set_from_variable(struct options *out, const struct flag *flag, struct error_text *why)
{
    char variable[VARIABLE_MAX];
    variables_name_of(flag, variable);
    const char *text = getenv(variable);
    if (text == NULL)
        return true;
    out->lines[flag - options_table] = 0;
    if (text[0] != '"' && text[0] != '\'' && strstr(text, " #") == NULL)
        return set_option(out, variable, flag->name, text, why);
    error_text_set(why, "%s has quotes or a comment as part of its value: write the value alone",
                   variable);
    path_mention_existing(text, why);
    return false;
}

static bool set_from_environment(struct options *out, struct error_text *why)
{
    for (const struct flag *flag = options_table; flag->name != NULL; flag++)
        if (!set_from_variable(out, flag, why))
            return false;
    return variables_check_names(options_table, why);
}

/* ---- checking and merging the sources */

/* Checks that the options for creating or joining a cluster do not contradict each other. */
static bool check_bootstrap(const struct options *out, struct error_text *why)
{
    bool discovers = out->discover.kind != DISCOVER_NONE;
    bool may_join = out->join.n > 0 || discovers;
    bool must_join = out->learner || out->replace[0] != '\0';
    const char *join_option = out->learner ? "learner" : "replace";
    if (out->peers.n > 0 && out->join.n > 0)
        error_text_set(
            why, "--peers creates a cluster, --join joins an existing one: use only one of them");
    else if (discovers && out->peers.n + out->join.n > 0)
        error_text_set(why, "discover finds the other nodes itself: use it without %s",
                       out->peers.n > 0 ? "peers" : "join");
    else if (!discovers && (out->expect > 0 || out->dns_server[0] != '\0'))
        error_text_set(why, "%s requires discover", out->expect > 0 ? "expect" : "dns-server");
    else if (!discovers && out->bootstrap_marker[0] != '\0')
        error_text_set(why, "bootstrap-marker requires discover");
    else if (!may_join && must_join)
        error_text_set(why, "%s requires join or discover", join_option);
    else if (out->rejoin && out->storage == STORAGE_MEMORY)
        error_text_set(why, "rejoin requires a data directory");
    else if (out->expect > 0 && must_join)
        error_text_set(why, "a node with %s cannot create a cluster: remove expect", join_option);
    else if (out->witness && out->leader_priority > 1)
        error_text_set(why, "a witness never leads: remove leader-priority");
    else if (out->witness && out->expect == 1)
        error_text_set(why, "a witness cannot be a cluster by itself: raise expect");
    else if (out->witness && out->learner)
        error_text_set(why, "a witness only votes, and a learner does not: use only one of them");
    else if (may_join && out->storage == STORAGE_MEMORY && out->replace[0] != '\0')
        error_text_set(why, "a node with storage=memory cannot replace a member");
    else
        return true;
    return false;
}

static bool check_tls(const struct options *out, struct error_text *why)
{
    bool peers = is_set(out->peer_cert) || is_set(out->peer_key) || is_set(out->peer_ca) ||
                 is_set(out->peer_crl);
    bool clients =
        is_set(out->tls_client_ca) || is_set(out->tls_client_crl) || out->tls_client_required;
    if (is_set(out->tls_cert) != is_set(out->tls_key))
        return reject(why, "tls-cert and tls-key go together: give both");
    if (clients && !is_set(out->tls_cert))
        return reject(why, "the options tls-client-ca, tls-client-crl and tls-client-required "
                           "require tls-cert and tls-key");
    if (!is_set(out->tls_client_ca) && (is_set(out->tls_client_crl) || out->tls_client_required))
        return reject(why, "tls-client-crl and tls-client-required need the CA of the clients' "
                           "certificates: add tls-client-ca");
    if (peers && is_set(out->cluster_key_file))
        return reject(why, "nodes authenticate with either cluster-key-file or peer-cert, "
                           "peer-key and peer-ca, not both");
    if (is_set(out->cluster_key_scope) && !is_set(out->cluster_key_file))
        return reject(why, "cluster-key-scope needs the key: add cluster-key-file");
    if (peers && !(is_set(out->peer_cert) && is_set(out->peer_key) && is_set(out->peer_ca)))
        return reject(why, "peer-cert, peer-key and peer-ca go together: give all three");
    return true;
}

enum { STATE_MAP_DEFAULT_GIB = 64 };

/* Rejects option values that would not take effect, because the node would silently change or
 * ignore them. */
static bool check_effect(const struct options *out, struct error_text *why)
{
    if (out->degraded_after_ms > 0 && out->degraded_after_ms < DEGRADED_AFTER_MIN_MS)
        return reject(why, "degraded-after must be at least %dms, or 0 for never",
                      DEGRADED_AFTER_MIN_MS);
    if (out->remove_dead_after_ms > 0 && out->remove_dead_after_ms < REMOVE_DEAD_AFTER_MIN_MS)
        return reject(why, "remove-dead-after must be at least %dms, or 0 for never",
                      REMOVE_DEAD_AFTER_MIN_MS);
    if (out->tls_min_version != TLS_MIN_SYSTEM && !is_set(out->tls_cert))
        return reject(why, "tls-min-version does not turn TLS on: add tls-cert and tls-key, or "
                           "remove tls-min-version");
    if (out->trace_per_million > 0 && out->trace_per_million != TRACE_RATE_UNSET &&
        !is_set(out->trace_url) && !trace_environment_has_collector())
        return reject(why, "trace-rate has no effect without trace-collector: add that, or remove "
                           "trace-rate");
    if (is_set(out->audit_reads) && !is_set(out->audit_log))
        return reject(why, "audit-reads has no effect without audit-log: add that, or remove "
                           "audit-reads");
    if (out->request_rate > 0 && out->identity_rate > out->request_rate)
        return reject(why, "an identity-rate above request-rate is never reached: lower it");
    if (out->request_bytes > 0 && out->identity_bytes > out->request_bytes)
        return reject(why, "an identity-bytes above request-bytes is never reached: lower it");
    if (out->state_map_bytes == 0 && out->quota > STATE_MAP_DEFAULT_GIB * (1ULL << 30))
        return reject(why,
                      "a quota above %dGiB, the default of state-map-size, is never reached: "
                      "make it smaller, or set state-map-size",
                      STATE_MAP_DEFAULT_GIB);
    for (uint32_t i = 0; i < out->join.n; i++)
        if (strcmp(out->join.at[i], out->http_addr) == 0)
            return reject(why,
                          "join names %s, this node's own http-addr: name the raft "
                          "addresses of the others",
                          out->http_addr);
    return true;
}

static bool remove_self_from_peers(struct options *out, struct error_text *why)
{
    struct address_list *peers = &out->peers;
    uint32_t i = 0;
    while (i < peers->n) {
        if (strcmp(peers->at[i], out->http_addr) == 0)
            return reject(why,
                          "peers names %s, this node's own http-addr: name the raft "
                          "addresses of the others",
                          out->http_addr);
        if (strcmp(peers->at[i], out->raft_addr) != 0) {
            i++;
            continue;
        }
        memmove(peers->at[i], peers->at[i + 1], (peers->n - i - 1) * sizeof peers->at[0]);
        peers->n--;
        out->is_in_peers = true;
    }
    if (peers->n + 1 > VOTERS_MAX)
        return reject(why,
                      "peers names %u other nodes, but a cluster has at most %d voters: start the "
                      "rest with --join and --learner",
                      peers->n, VOTERS_MAX);
    return true;
}

/* Returns true if a listener on `wide` leaves no room for one on `other`.  Looks up no name. */
static bool covers(const char *wide, const char *other)
{
    if (strcmp(strrchr(wide, ':'), strrchr(other, ':')) != 0)
        return false;
    bool has_family = wide[0] == '[' || other[0] != '[';
    return strcasecmp(wide, other) == 0 || (has_family && address_is_any(wide));
}

static bool check_listeners(const struct options *out, struct error_text *why)
{
    struct {
        const char *option;
        char address[ADDRESS_ENTRY_MAX];
    } all[ADDRESS_SOCKETS_MAX + 2];
    const char *const lists[][2] = { { "http-listen", out->http_listen },
                                     { "raft-listen", out->raft_listen },
                                     { "http-plain", out->http_plain } };
    size_t n = 0;
    for (size_t k = 0; k < sizeof lists / sizeof lists[0]; k++) {
        char address[ADDRESS_ENTRY_MAX];
        const char *option = lists[k][0], *list = is_set(lists[k][1]) ? lists[k][1] : NULL;
        for (; address_next(&list, address); n++) {
            if (k == 0 && n == ADDRESS_SOCKETS_MAX)
                return reject(why, "http-listen has more than %d addresses; [::]%s stands for all",
                              ADDRESS_SOCKETS_MAX, strrchr(address, ':'));
            for (size_t i = 0; i < n; i++)
                if (covers(all[i].address, address) || covers(address, all[i].address))
                    return reject(why,
                                  "%s: %s overlaps an earlier address, %s of %s: remove one, "
                                  "or give them different ports",
                                  option, address, all[i].address, all[i].option);
            all[n].option = option;
            memcpy(all[n].address, address, sizeof address);
        }
    }
    return true;
}

/* Runs the checks that involve several options, and fills in the default listen addresses.  Also
 * removes this node's own address from --peers, so that all nodes can be given the same list. */
static bool check_together(struct options *out, struct error_text *why)
{
    if (out->heartbeat_ms * 2 > out->election.min_ms)
        return reject(
            why,
            "a heartbeat-interval of %llums is too close to the election-timeout of %llums: one "
            "lost heartbeat would cause an election; use at most half of the latter",
            (unsigned long long)out->heartbeat_ms, (unsigned long long)out->election.min_ms);
    if (out->timeout_ms > out->timeout_max_ms)
        return reject(why, "timeout (%llums) is above max-timeout (%llums)",
                      (unsigned long long)out->timeout_ms, (unsigned long long)out->timeout_max_ms);
    if (out->state_map_bytes > 0 && out->quota > out->state_map_bytes)
        return reject(why, "a quota above state-map-size is never reached: make it smaller, or the "
                           "map larger");
    if (out->memory_bytes > 0 && out->write_buffer_bytes > out->memory_bytes)
        return reject(why,
                      "write-buffer is above memory, of which it is a part: make it smaller, or "
                      "leave it out");
    if (strcmp(out->http_addr, out->raft_addr) == 0)
        return reject(why, "http-addr and raft-addr are both %s: give each its own port",
                      out->http_addr);
    if (out->http_listen[0] == '\0')
        memcpy(out->http_listen, out->http_addr, sizeof out->http_addr);
    if (out->raft_listen[0] == '\0')
        memcpy(out->raft_listen, out->raft_addr, sizeof out->raft_listen);
    if (!check_listeners(out, why) || !check_bootstrap(out, why) || !check_tls(out, why) ||
        !check_effect(out, why))
        return false;
    return remove_self_from_peers(out, why);
}

/* Finds the path of the configuration file in the flags or in HOLDFAST_CONFIG, and stores it in
 * out->config.  Parsing the flags rearranges `argv`, so this function works on a copy: options_load
 * must parse the original again after it has read the file. */
static enum flags_end find_config(int argc, char **argv, struct options *out,
                                  struct error_text *why)
{
    const char *variable = getenv("HOLDFAST_CONFIG");
    char **copy = memory_new_array((size_t)argc + 1, sizeof *copy);
    memcpy(copy, argv, (size_t)argc * sizeof *copy);
    enum flags_end end = flags_read(options_table, 0, &argc, copy, out, why);
    free(copy);
    bool uses_variable = !is_set(out->config) && variable != NULL && is_set(variable);
    if (end == FLAGS_READ && uses_variable &&
        !set_from_variable(out, find_in_any_spelling("config"), why))
        end = FLAGS_INVALID;
    return end;
}

/* Returns true if the flag `name`, which takes a list, is given twice with a non-empty value.  The
 * second list would silently replace the first.  An empty value in between clears the first list on
 * purpose, so that case returns false. */
static bool is_list_replaced(int argc, char **argv, const char *name)
{
    bool has_entries = false;
    for (int i = 1; i < argc; i++) {
        const char *value;
        const struct flag *flag = flags_find(options_table, 0, argv[i], &value);
        if (argv[i][0] != '-' || flag == NULL || strcmp(flag->name, name) != 0)
            continue;
        if (value == NULL)
            value = i + 1 < argc ? argv[i + 1] : "";
        if (has_entries && is_set(value))
            return true;
        has_entries = is_set(value);
    }
    return false;
}

/* Rejects a repeated flag that takes a list.  Normally the last value of a flag wins, but an
 * operator who writes --peers=A --peers=B means both.  Using only the last value could silently
 * create a cluster without A. */
static bool check_repeated_lists(int argc, char **argv, struct error_text *why)
{
    for (const struct flag *flag = options_table; flag->name != NULL; flag++)
        if (is_list(flag) && is_list_replaced(argc, argv, flag->name))
            return reject(why, "--%s is repeated: give it once, with commas between its entries",
                          flag->name);
    return true;
}

/* Clears --peers, --discover and their related options.  This is called when --join comes from a
 * source with higher precedence, for example when --join is a flag and --peers is in the
 * configuration file.  A new node can thus reuse the initial members' configuration file, and only
 * add --join to its flags. */
static void unset_bootstrap(struct options *out)
{
    out->peers.n = 0;
    out->discover.kind = DISCOVER_NONE;
    out->expect = 0;
    out->dns_server[0] = '\0';
    out->bootstrap_marker[0] = '\0';
}

/* Returns the default number of HTTP threads: half of the processors, which leaves the other half
 * for the main thread and the threads that write to disk.  With one or two processors, returns 0,
 * which means that the main thread handles HTTP itself.
 *
 * The result is at most four.  HTTP threads do at most four times as much work per request as the
 * main thread, so four of them already keep the main thread fully busy. */
uint64_t options_default_http_threads(uint64_t processors)
{
    return processors <= 2 ? 0 : MIN(processors / 2, 4);
}

static uint64_t usable_processors(void)
{
    cpu_set_t set;
    uint64_t quota = cgroup_processors("/proc/self");
    int allowed = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set) : CPU_SETSIZE;
    return MIN(quota, (uint64_t)allowed);
}

/* The operator's shell has another working directory than a service, so the paths in the node's
 * advice must be absolute. */
static void make_data_dir_absolute(struct options *out)
{
    char path[OPTION_PATH_MAX - NODE_NAME_MAX - 1];
    if (out->data_dir[0] == '/' || getcwd(path, sizeof path) == NULL ||
        strlen(path) + strlen(out->data_dir) + 1 >= sizeof path)
        return;
    text_append(path, sizeof path, "/", out->data_dir);
    strcpy(out->data_dir, path);
}

/* Returns the last value that the arguments give to the flag `name`, or `otherwise` if they give
 * none. */
static const char *find_flag_value(int argc, char **argv, const char *name, const char *otherwise)
{
    for (int i = 1; i < argc; i++) {
        const char *value;
        const struct flag *flag = flags_find(options_table, 0, argv[i], &value);
        if (argv[i][0] != '-' || flag == NULL || strcmp(flag->name, name) != 0)
            continue;
        if (value != NULL || i + 1 < argc)
            otherwise = value != NULL ? value : argv[i + 1];
    }
    return otherwise;
}

enum flags_end options_load(int *argc, char **argv, struct options *out, struct error_text *why)
{
    char config[OPTION_PATH_MAX];
    memset(out, 0, sizeof *out);
    enum flags_end end = find_config(*argc, argv, out, why);
    if (end != FLAGS_READ)
        return end;
    memcpy(config, out->config, sizeof config);
    bool flag_joins = out->join.n > 0;
    const char *join_variable = getenv("HOLDFAST_JOIN");
    memset(out, 0, sizeof *out);
    flags_set_defaults(options_table, 0, out);
    out->http_threads = options_default_http_threads(usable_processors());
    out->trace_per_million = TRACE_RATE_UNSET;
    if (config[0] != '\0' && !options_load_file(config, out, why))
        return FLAGS_INVALID;
    if (join_variable != NULL && is_set(join_variable))
        unset_bootstrap(out);
    if (!set_from_environment(out, why) || !check_repeated_lists(*argc, argv, why))
        return FLAGS_INVALID;
    if (flag_joins)
        unset_bootstrap(out);
    for (const struct flag *flag = options_table; flag->name != NULL; flag++)
        if (out->lines[flag - options_table] != 0 &&
            find_flag_value(*argc, argv, flag->name, NULL) != NULL)
            out->lines[flag - options_table] = 0;
    end = flags_read(options_table, 0, argc, argv, out, why);
    memcpy(out->config, config, sizeof config);
    if (systemd_unit() != NULL)
        make_data_dir_absolute(out);
    /* A witness stores no data and answers only monitoring requests, so it needs no HTTP
     * threads. */
    if (out->witness)
        out->http_threads = 0;
    if (end != FLAGS_READ || check_together(out, why))
        return end;
    options_add_lines(out, why);
    return FLAGS_INVALID;
}

/* ---- the format of the log, which is needed to report a mistake in the other options */

static bool set_only_log_format(void *arg, const char *where, size_t line, const char *name,
                                const char *value, struct error_text *why)
{
    (void)line;
    if (strcmp(name, "log-format") == 0)
        (void)set_option(arg, where, name, value, why);
    return true;
}

int options_find_log_format(int argc, char **argv)
{
    struct options *options = memory_new(sizeof *options);
    const char *config = find_flag_value(argc, argv, "config", getenv("HOLDFAST_CONFIG"));
    const char *given = find_flag_value(argc, argv, "log-format", getenv("HOLDFAST_LOG_FORMAT"));
    struct error_text ignored;
    struct stat file;
    /* Read the configuration only if it is a regular file.  A pipe can be read only once, and
     * options_load still has to read it. */
    if (config != NULL && stat(config, &file) == 0 && S_ISREG(file.st_mode))
        (void)settings_read(config, set_only_log_format, options, &ignored);
    if (given != NULL)
        set_only_log_format(options, "", 0, "log-format", given, &ignored);
    int format = (int)options->log_format;
    free(options);
    return format;
}

int options_read(const struct usage *usage, int *argc, char **argv, struct options *out)
{
    const char *name = argv[0];
    struct error_text why;
    if (etcd_settings_explain_flags(*argc, argv))
        return COMMAND_USAGE;
    enum flags_end end = options_load(argc, argv, out, &why);
    /* The tools accept the server's flags.  They must not change data if asked only to check. */
    if (end == FLAGS_READ && out->check && usage->groups != 0)
        return usage_error("%s has no flag --check; to check the options: holdfast server --check",
                           name);
    return command_check(usage, name, end, why.text, *argc, argv);
}
