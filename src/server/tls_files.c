/* tls_files.c - loads the node's certificates and keys, and keeps them up to date. */
#include <server/tls_files.h>

#include <base/encoding/text.h>
#include <base/limits.h>
#include <base/log.h>
#include <base/os/address.h>
#include <base/os/clock.h>
#include <server/options/options.h>
#include <server/process.h>
#include <tls/tls.h>

#include <time.h>

enum { WARN_AGAIN_MS = 24 * 60 * 60 * 1000, DAY_S = 24 * 60 * 60 };

/* ---- at the start */

const char *server_host_of(const char *address, char host[256])
{
    struct error_text ignored;
    uint16_t port;
    if (!address_parse(address, true, host, &port, &ignored))
        host[0] = '\0';
    return host;
}

bool server_open_tls(const struct options *options, struct tls **client_tls, struct tls **peer_tls,
                     struct error_text *why)
{
    char host[256];
    const struct tls_files clients = { .certificate = options->tls_cert,
                                       .key = options->tls_key,
                                       .ca = options->tls_client_ca,
                                       .crl = options->tls_client_crl,
                                       .required = options->tls_client_required,
                                       .optional = options->optional.client_tls,
                                       .min_version =
                                           (enum tls_min_version)options->tls_min_version };
    const struct tls_files peers = { .certificate = options->peer_cert,
                                     .key = options->peer_key,
                                     .ca = options->peer_ca,
                                     .crl = options->peer_crl,
                                     .cluster_key = options->cluster_key_file,
                                     .key_scope = options->cluster_key_scope,
                                     .own_host = server_host_of(options->raft_addr, host),
                                     .own_id = options->id,
                                     .is_peer_link = true,
                                     .optional = options->optional.peer_tls };
    if (options->tls_cert[0] != '\0') {
        *client_tls = tls_new(&clients, why);
        if (*client_tls == NULL)
            return false;
    }
    if (options->cluster_key_file[0] != '\0' || options->peer_cert[0] != '\0') {
        *peer_tls = tls_new(&peers, why);
        if (*peer_tls == NULL || !tls_check_own_certificate(*peer_tls, why))
            return false;
    }
    return true;
}

/* ---- while the node runs */

/* Reloads the files of `tls` if they have changed, or unconditionally if `force` is set.  Returns
 * true if they were reloaded.  Logs the outcome, and records it in `out`.  `option` is the
 * command-line flag by which the log message and `out` refer to these files. */
static bool reload(struct tls *tls, const char *option, bool force, struct reloaded *out)
{
    struct error_text why;
    enum tls_reload end = tls != NULL ? tls_reload(tls, force, &why) : TLS_UNCHANGED;
    if (end == TLS_RELOADED) {
        log_info("reloaded certificates and keys", "for=%s", option);
        text_append(out->files, sizeof out->files, ",", option);
    } else if (end == TLS_RELOAD_FAILED) {
        log_error("the new certificates or keys cannot be used; the old ones stay in use",
                  "for=%s why=\"%s\"", option, why.text);
        reloaded_add_refusal(out, option, &why);
    }
    return end == TLS_RELOADED;
}

void server_reload_tls(struct process *process, bool force, struct reloaded *out)
{
    bool by_key = process->options.cluster_key_file[0] != '\0';
    bool clients = reload(process->client_tls, "tls-cert", force, out);
    bool peers = reload(process->peer_tls, by_key ? "cluster-key-file" : "peer-cert", force, out);
    if (clients || peers)
        process->tls_watch.expiry_checked_ms = 0;
}

/* Logs if the certificate of `tls` has expired or expires soon.  *is_logged remembers such a
 * warning between calls, so that we can also log when the certificate has been renewed. */
static void warn_of_expiry(const struct tls *tls, const char *option, const char *path,
                           bool *is_logged)
{
    bool can_expire = tls != NULL && tls_expires(tls) != 0;
    int64_t left_s = can_expire ? tls_expires(tls) - time(NULL) : INT64_MAX;
    bool is_soon = left_s < (int64_t)CERTIFICATE_WARN_DAYS * DAY_S;
    if (left_s <= 0)
        log_error("a certificate has expired", "for=%s file=%s", option, path);
    else if (is_soon)
        log_warn("a certificate expires soon", "for=%s file=%s days_left=%lld", option, path,
                 (long long)(left_s / DAY_S));
    else if (*is_logged)
        log_info("a certificate has been renewed", "for=%s file=%s", option, path);
    *is_logged = is_soon;
}

void server_warn_of_expiry(struct process *process)
{
    struct tls_watch *watch = &process->tls_watch;
    uint64_t now_ms = clock_monotonic_ms();
    if (watch->expiry_checked_ms != 0 && now_ms - watch->expiry_checked_ms <= WARN_AGAIN_MS)
        return;
    watch->expiry_checked_ms = now_ms;
    warn_of_expiry(process->client_tls, "tls-cert", process->options.tls_cert,
                   &watch->client_expiry_is_logged);
    warn_of_expiry(process->peer_tls, "peer-cert", process->options.peer_cert,
                   &watch->peer_expiry_is_logged);
}
