/* tls_errors.c - sets libcurl's TLS options, and explains TLS failures.
 *
 * libcurl passes on OpenSSL's messages, which do not say what to do.  This file recognizes them by
 * their wording, and replaces them with a plain message and a hint. */
#include <client/tls_errors.h>

#include <base/encoding/pem.h>
#include <client/buffer.h>
#include <client/curl_handles.h>
#include <client/fork.h>
#include <client/handle.h>
#include <client/nodes.h>

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

enum {
    PROBE_MS = 500, /* The timeout of the handshake that tests whether a port speaks TLS. */
};

bool token_is_valid(const char *token)
{
    size_t size = strlen(token);
    for (size_t i = 0; i < size; i++) {
        if (token[i] <= ' ' || token[i] >= 0x7f)
            return false;
    }
    return size <= TOKEN_MAX;
}

/* OpenSSL would skip a block whose first line it does not see.  It ends lines only at LF, and
 * ignores a byte-order mark only at the start of the file or right after another block. */
static bool check_first_lines(const char *path, const char *text, struct error_text *why)
{
    static const char mark[] = "\xef\xbb\xbf";
    bool may_have_mark = true;
    for (size_t number = 1; *text != '\0'; number++) {
        size_t size = strcspn(text, "\n");
        bool has_mark = strncmp(text, mark, strlen(mark)) == 0;
        const char *start = has_mark ? text + strlen(mark) : text, *cr = memchr(text, '\r', size);
        if (cr != NULL && cr + strspn(cr, "\r \t") < text + size)
            return reject(why, "%.300s:%zu: libcurl needs lines that end with LF or CRLF", path,
                          number);
        if (has_mark && !may_have_mark && *start == '-')
            return reject(
                why, "%.300s:%zu: remove the byte-order mark, which hides this block from libcurl",
                path, number);
        may_have_mark = strncmp(start, "-----END ", strlen("-----END ")) == 0;
        text += size + (text[size] == '\n');
    }
    return true;
}

/* libcurl gets only the path, because it copies and compares a blob for every request. */
static bool check_file(const char *path, enum pem_kind kind, struct error_text *why)
{
    struct stat status;
    size_t size;
    /* A pipe can be read only once. */
    if (path == NULL || (stat(path, &status) == 0 && S_ISFIFO(status.st_mode)))
        return true;
    char *text = pem_read_bytes(path, &size, why);
    if (text == NULL)
        return false;
    text[size] = '\0';
    struct error_text hidden;
    bool is_visible = check_first_lines(path, text, &hidden);
    bool ok =
        pem_select(path, kind, text, &size, why) && (is_visible || reject(why, "%s", hidden.text));
    wipe_secret(text, size);
    free(text);
    return ok;
}

bool tls_check_files(const struct holdfast *db, struct error_text *why)
{
    const char *const files[] = { db->cacert, db->cert, db->key };
    const char *const options[] = { "cacert", "cert", "key" };
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        /* The message for a missing file would print the "name", and so a private key. */
        if (files[i] != NULL && strstr(files[i], "-----BEGIN") != NULL)
            return reject(why, "%s must be the name of a file, not the PEM text in it", options[i]);
    }
    if (!check_file(db->cacert, PEM_CERTIFICATES, why) ||
        !check_file(db->cert, PEM_CERTIFICATES, why) || !check_file(db->key, PEM_KEY, why))
        return false;
    return (db->cert == NULL) == (db->key == NULL) ||
           reject(why, "a client certificate needs its key, and a key its certificate: give both "
                       "cert and key");
}

/* CURLOPT_SSLVERSION is deliberately not set.  Any value would override the system's minimum TLS
 * version, even if the system demands a higher one.  Leaving it unset is safe, because a Holdfast
 * node never accepts less than TLS 1.2. */
void tls_set_curl_options(CURL *curl, const struct holdfast *db)
{
    if (db->cacert != NULL) {
        curl_easy_setopt(curl, CURLOPT_CAINFO, db->cacert);
        /* Clear the default directory of certificates, or the system's authorities would be trusted
         * in addition to `cacert`. */
        curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
        /* Do not cache the authorities, because the file may be replaced while the program runs. */
        curl_easy_setopt(curl, CURLOPT_CA_CACHE_TIMEOUT, 0L);
    }
    if (db->cert != NULL) {
        curl_easy_setopt(curl, CURLOPT_SSLCERT, db->cert);
        curl_easy_setopt(curl, CURLOPT_SSLKEY, db->key);
    }
}

__attribute__((format(printf, 3, 4))) static bool set_error(struct exchange *out, const char *hint,
                                                            const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(out->error, sizeof(out->error), format, args);
    va_end(args);
    snprintf(out->hint, sizeof(out->hint), "%s", hint);
    return true;
}

/* ---- the node's certificate */

static bool explain_untrusted(const char *node, struct exchange *out)
{
    return set_error(out, "name the cluster's authority: --cacert=ca.crt, or HOLDFAST_CACERT",
                     "no authority that this machine trusts has signed the certificate of %s",
                     node);
}

static bool explain_certificate(const struct holdfast *db, const char *node, struct exchange *out)
{
    const char *address = strstr(node, "://") + 3, *reason = out->error;
    char hint[HOLDFAST_MESSAGE_MAX];
    if (strstr(reason, "expired") != NULL)
        return set_error(out, "replace it on that node: holdfast cert issue --renew NAME",
                         "the certificate of %s has expired", node);
    if (strstr(reason, "not yet valid") != NULL)
        return set_error(out, "compare the clocks of both machines",
                         "the certificate of %s is not valid yet", node);
    if (strstr(reason, "match") != NULL) {
        snprintf(hint, sizeof(hint),
                 "holdfast cert show %s lists them; use one of these, or add a name: holdfast cert "
                 "issue --renew NAME HOST...",
                 address);
        return set_error(out, hint, "the certificate of %s is for other names", node);
    }
    if (strstr(reason, "purpose") != NULL)
        return set_error(
            out, "issue a node certificate that lists its hosts: holdfast cert issue NAME HOST...",
            "the certificate of %s is a client's", node);
    if (strstr(reason, "issuer") == NULL && strstr(reason, "self-signed") == NULL &&
        strstr(reason, "self signed") == NULL && strstr(reason, "signature") == NULL)
        return false;
    if (db->cacert == NULL)
        return explain_untrusted(node, out);
    snprintf(
        hint, sizeof(hint),
        "it may be a node of another cluster, or the file is out of date; holdfast cert show %s "
        "prints the issuer",
        address);
    return set_error(out, hint, "%.200s has not signed the certificate of %s", db->cacert, node);
}

/* ---- plain text and TLS */

/* Returns true if the port of the http:// URL `node` answers a TLS handshake.  No request is sent,
 * so the certificate need not be verified. */
static bool speaks_tls(const char *node)
{
    char url[HOLDFAST_URL_MAX + 16], error[CURL_ERROR_SIZE] = "";
    struct connection *probe = curl_handles_new();
    if (probe == NULL)
        return false;
    CURL *curl = probe->curl;
    snprintf(url, sizeof(url), "https%s", node + 4);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_CONNECT_ONLY, 1L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
    curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
    curl_easy_setopt(curl, CURLOPT_PROXY, "");
    curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)PROBE_MS);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, error);
    CURLcode code = fork_perform(probe->multi, curl, NULL, &(uint64_t){ UINT64_MAX });
    curl_handles_free(probe);
    return code == CURLE_OK || (code == CURLE_SSL_CONNECT_ERROR && strstr(error, "alert") != NULL);
}

void tls_explain_required(const char *node, struct exchange *out)
{
    char hint[HOLDFAST_MESSAGE_MAX];
    snprintf(hint, sizeof(hint), "write https%s, and name the cluster's authority with --cacert",
             node + 4);
    set_error(out, hint, "%s expects TLS", node);
}

static bool explain_plain(const char *node, CURLcode code, struct exchange *out)
{
    bool may_be_tls = code == CURLE_GOT_NOTHING || code == CURLE_RECV_ERROR ||
                      code == CURLE_SEND_ERROR || code == CURLE_UNSUPPORTED_PROTOCOL ||
                      code == CURLE_WEIRD_SERVER_REPLY;
    if (!may_be_tls || !speaks_tls(node))
        return false;
    tls_explain_required(node, out);
    return true;
}

static bool explain_refusal(const struct holdfast *db, const char *node, struct exchange *out)
{
    char reason[128];
    const char *alert = strstr(out->error, "alert ");
    snprintf(reason, sizeof(reason), "%.*s", (int)strcspn(alert + 6, ","), alert + 6);
    if (db->cert == NULL)
        return set_error(
            out,
            "give one that its authority has signed: --cert=NAME.crt --key=NAME.key; or, "
            "if that is the port for other nodes, use the port for clients, as in :8001",
            "%s requires a client certificate", node);
    return set_error(out, "holdfast cert show prints its issuer and expiry",
                     "%s refuses the certificate in %.200s: %s", node, db->cert, reason);
}

/* Returns true if libcurl's message names a TLS alert by which a node refuses the handshake.  The
 * request then counts as never sent.  So the list must not include any alert that could arrive
 * after the node has applied the request. */
static bool is_refusal(const char *error)
{
    static const char *const alerts[] = { "alert certificate", "alert bad certificate",
                                          "alert unknown ca",  "alert unsupported certificate",
                                          "alert handshake",   "alert access denied" };
    for (size_t i = 0; i < sizeof(alerts) / sizeof(alerts[0]); i++) {
        if (strstr(error, alerts[i]) != NULL)
            return true;
    }
    return false;
}

bool tls_explain_failure(const struct holdfast *db, const char *node, CURLcode code,
                         struct exchange *out)
{
    char hint[HOLDFAST_MESSAGE_MAX];
    if (!url_is_https(node))
        return explain_plain(node, code, out);
    if (code == CURLE_PEER_FAILED_VERIFICATION)
        return explain_certificate(db, node, out);
    if (is_refusal(out->error))
        return explain_refusal(db, node, out);
    if (code == CURLE_SSL_CONNECT_ERROR && strstr(out->error, "alert protocol version") != NULL)
        return set_error(out,
                         "compare MinProtocol and MaxProtocol in this machine's openssl.cnf with "
                         "the node's --tls-min-version",
                         "%s accepts no version of TLS that this machine allows", node);
    /* The caller named no CA file, so curl has failed to load the system's default list of
     * authorities.  The remedy is the same as for an untrusted certificate: pass --cacert. */
    if (code == CURLE_SSL_CACERT_BADFILE && db->cacert == NULL)
        return explain_untrusted(node, out);
    if (code == CURLE_SSL_CACERT_BADFILE)
        return set_error(out, "holdfast cert show prints what is in a file",
                         "a certificate in %.200s is damaged", db->cacert);
    if (code == CURLE_SSL_CERTPROBLEM && db->cert != NULL)
        return set_error(out, "holdfast cert show prints what is in a file",
                         "%.150s is not the key of the first certificate in %.150s, or one of the "
                         "files is damaged or too weak",
                         db->key, db->cert);
    if (code == CURLE_SSL_CONNECT_ERROR && strstr(out->error, "wrong version number") != NULL) {
        snprintf(hint, sizeof(hint), "write http%s, or start it with --tls-cert and --tls-key",
                 node + 5);
        return set_error(out, hint, "%s does not speak TLS", node);
    }
    return false;
}
