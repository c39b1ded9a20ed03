/* reload.c - reloads the options of a running node, on SIGHUP or POST /admin/reload.
 *
 * The options are read from the same flags, environment and file as at the start, so only changes
 * in the file matter.  Options that are marked OPTION_LIVE take effect at once.  Other changed
 * options are reported as needing a restart.
 *
 * A node survives a wrong file only until its next start.  So each reload also asks whether a start
 * would succeed and work, and raises the alarm reload_refused if not. */
#include <server/reload.h>

#include <base/blob.h>
#include <base/config/flags.h>
#include <base/encoding/text.h>
#include <base/log.h>
#include <node/node.h>
#include <server/bootstrap/first_start.h>
#include <server/directory/protections.h>
#include <server/loop.h>
#include <server/process.h>
#include <server/tls_files.h>
#include <tls/tls.h>

#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { TLS_CHECK_MS = 5000 };

static bool is_same(const struct flag *flag, const struct options *a, const struct options *b)
{
    return memcmp((const char *)a + flag->at, (const char *)b + flag->at, option_size(flag)) == 0;
}

void server_live_api_settings(const struct options *options, struct api_config *config)
{
    config->default_timeout_ms = (uint32_t)options->timeout_ms;
    config->max_timeout_ms = (uint32_t)options->timeout_max_ms;
    config->idempotency_window_ms = (uint32_t)options->idempotency_window_ms;
    config->watch_progress_ms = (uint32_t)options->watch_progress_ms;
    config->slow_ms = (uint32_t)options->slow_ms;
}

struct admission_config server_admission_config(const struct options *options)
{
    return (struct admission_config){ .auth = options->auth,
                                      .root_token_file = options->root_token_file,
                                      .login_ttl_ms = options->auth_token_ttl_ms,
                                      .audit_log = options->audit_log,
                                      .audit_reads = options->audit_reads,
                                      .request_rate = options->request_rate,
                                      .request_bytes = options->request_bytes,
                                      .identity_rate = options->identity_rate,
                                      .identity_bytes = options->identity_bytes };
}

static bool has_expired(const struct tls *tls)
{
    return tls != NULL && tls_expires(tls) != 0 && tls_expires(tls) <= time(NULL);
}

bool server_check_files(const struct options *options, const char **expired, struct error_text *why)
{
    const struct admission_config admission = server_admission_config(options);
    struct tls *client_tls = NULL, *peer_tls = NULL;
    bool good = protections_check_flags(options, why) &&
                server_open_tls(options, &client_tls, &peer_tls, why);
    *expired = has_expired(peer_tls) ? options->peer_cert : NULL;
    if (has_expired(client_tls))
        *expired = options->tls_cert;
    tls_free(client_tls);
    tls_free(peer_tls);
    return good && admission_check(&admission, why);
}

static void apply(struct process *process)
{
    const struct options *options = &process->options;
    server_live_settings(options, &process->config);
    log_set_level((enum log_level)options->log_level);
    node_reconfigure(process->node, &process->config);
    struct api_config api = { 0 };
    server_live_api_settings(options, &api);
    api_reconfigure(process->api, &api);
    const struct admission_config admission = server_admission_config(options);
    admission_set_limits(process->admission, &admission);
    admission_set_audited_prefixes(process->admission, &admission);
}

/* Compares the newly read options, `fresh`, with process->options, and lists the names of the
 * changed options in `out`.  Updates process->options with the changes that need no restart
 * (OPTION_LIVE). */
static void copy_live_options(struct process *process, const struct options *fresh,
                              struct reloaded *out)
{
    for (const struct flag *flag = options_table; flag->name != NULL; flag++) {
        bool live = (flag->groups & OPTION_LIVE) != 0;
        /* Skip the options for creating or joining a cluster.  They can differ although the user
         * has changed nothing, because startup overwrites them: --discover sets --join. */
        if ((flag->groups & OPTION_BOOTSTRAP) != 0 || is_same(flag, &process->options, fresh))
            continue;
        text_append(live ? out->changed : out->needs_restart, sizeof out->changed, ",", flag->name);
        if (live)
            memcpy((char *)&process->options + flag->at, (const char *)fresh + flag->at,
                   option_size(flag));
    }
}

/* Raises or ends the alarm.  Adds the reason to `out`, unless that has a refusal already. */
static void check_next_start(struct process *process, struct reloaded *out)
{
    struct error_text why;
    const struct options *next = &process->next_options;
    bool would_fail =
        !process->are_next_options_invalid &&
        (!server_check_files(next, &(const char *){ NULL }, &why) ||
         !protections_check(next, protections_of_node(process->node, process->log), &why));
    bool holds_back =
        tls_holds_files_back(process->client_tls) || tls_holds_files_back(process->peer_tls);
    api_set_reload_refused(process->api,
                           process->are_next_options_invalid || would_fail || holds_back);
    if (would_fail && out->refused[0] == '\0') {
        options_add_lines(next, &why);
        log_error("this node could not start again", "why=\"%s\"", why.text);
        reloaded_add_refusal(out, "the next start would fail", &why);
    }
}

bool server_reload(void *arg, struct reloaded *out, struct error_text *why)
{
    struct process *process = arg;
    int argc = process->argc;
    char **argv = memory_new_array((size_t)argc + 1, sizeof *argv);
    memcpy(argv, process->argv, (size_t)argc * sizeof *argv);
    *out = (struct reloaded){ 0 };
    bool good = options_load(&argc, argv, &process->next_options, why) == FLAGS_READ;
    process->are_next_options_invalid = !good;
    if (good) {
        copy_live_options(process, &process->next_options, out);
        apply(process);
        log_info("reloaded the options", "changed=%s needs_restart=%s", out->changed,
                 out->needs_restart);
    } else {
        log_error("the options were not reloaded", "why=\"%s\"", why->text);
    }
    server_reload_tls(process, true, out);
    struct error_text refused;
    if (!admission_reload(process->admission, &refused))
        reloaded_add_refusal(out, "root-token-file", &refused);
    check_next_start(process, out);
    free(argv);
    return good;
}

static void on_tls_timer(int fd, short what, void *arg)
{
    struct process *process = arg;
    struct reloaded reloaded = { 0 };
    (void)fd, (void)what;
    server_reload_tls(process, false, &reloaded);
    if (reloaded.files[0] != '\0' || reloaded.refused[0] != '\0')
        check_next_start(process, &reloaded);
    server_warn_of_expiry(process);
    loop_event_add_ms(process->tls_watch.timer, TLS_CHECK_MS);
}

void server_watch_tls(struct process *process)
{
    if (process->client_tls == NULL && process->peer_tls == NULL)
        return;
    process->tls_watch.timer =
        loop_event_new(&process->loop, -1, 0, LOOP_PRIORITY_CLIENTS, on_tls_timer, process);
    loop_event_add_ms(process->tls_watch.timer, 0);
}
