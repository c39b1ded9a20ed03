/* tls.h - TLS for a port, or for the links between nodes.
 *
 * A `struct tls` holds the settings: files with certificates, or with a cluster key.  It makes
 * bufferevents, and reads the files again without disturbing open connections.  Any thread may use
 * it; a connection belongs to the thread of its event base. */
#ifndef HOLDFAST_TLS_H
#define HOLDFAST_TLS_H

#include <holdfast/limits.h>

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct bufferevent;
struct evbuffer;
struct event_base;

/* The lowest version of TLS that clients may use.  Nodes always use TLS 1.3 with each other. */
enum tls_min_version {
    TLS_MIN_SYSTEM, /* MinProtocol of openssl.cnf, but at least 1.2 */
    TLS_MIN_1_2,
    TLS_MIN_1_3,
};

/* Paths of files; NULL or "": none.  Everything is PEM. */
struct tls_files {
    const char *certificate; /* followed by its intermediate certificates */
    const char *key;
    const char *ca;          /* certificates of the other side must be issued by one of these */
    const char *crl;         /* revoked ones */
    const char *cluster_key; /* replaces certificates: a file with one or two shared keys, both
                              * accepted */
    bool required;           /* require a client certificate; otherwise it is optional */
    bool both;               /* also makes connections, and presents its own certificate there */
    bool optional;           /* plain connections are allowed, too; see tls_is_optional */
    enum tls_min_version min_version;
};

struct tls;

/* NULL with a message in `why` (WHY_MAX bytes of values.h). */
struct tls *tls_new(const struct tls_files *files, char *why);
void tls_free(struct tls *tls); /* NULL is fine; connections may outlive it */

enum tls_reload {
    TLS_SAME,     /* the files have not changed */
    TLS_RELOADED, /* new connections use the new files */
    TLS_KEPT,     /* the files are not usable, for the reason in `why`; the old ones stay in use */
};
/* With `now`, rereads the files unconditionally.  Otherwise, changed files are read one call after
 * the change is noticed, since several may be replaced one by one. */
enum tls_reload tls_reload(struct tls *tls, bool now, char *why);
/* The earliest expiry in the certificate chain, in seconds since 1970; 0: no certificate. */
int64_t tls_expires(const struct tls *tls);
/* Changes whenever new files are loaded. */
unsigned tls_version(const struct tls *tls);
/* Whether a server also accepts plain HTTP, and a client falls back to it if the other side has no
 * TLS.  It never changes.  False for NULL. */
bool tls_is_optional(const struct tls *tls);

/* ---- connections; never NULL, and never plain */

/* For a socket that evhttp accepts: the server's side.  The caller keeps EV_READ disabled, and
 * reads with tls_read, which also performs the handshake. */
struct bufferevent *tls_accept(struct tls *tls, struct event_base *base);
/* The client's side, for settings with `both` or a cluster key.  The other side's certificate must
 * name `host`, a name or an IP address; NULL: the caller checks with tls_matches_host.  `key` is
 * the index of the cluster key to use, taken modulo their number.  `options` as for
 * bufferevent_socket_new. */
struct bufferevent *tls_connect(struct tls *tls, struct event_base *base, const char *host,
                                unsigned key, int options);
/* The number of cluster keys; with certificates 1.  The other side may not have the first key
 * yet. */
unsigned tls_keys(struct tls *tls);
/* Whether this side's certificate names the host; with a cluster key, always. */
bool tls_own_matches_host(struct tls *tls, const char *host);

/* The functions below may be called with a plain bufferevent: it is open, has no certificate ... */
bool tls_is_secure(struct bufferevent *bev);
bool tls_is_open(struct bufferevent *bev); /* the handshake is done */
/* Whether the other side would be accepted again with the files now in use. */
bool tls_is_accepted(struct tls *tls, struct bufferevent *bev);
/* The other side's certificate was valid, but has since expired. */
bool tls_has_expired(struct bufferevent *bev);
/* The common name in the other side's verified certificate.  False: there is none, or it is longer
 * than IDENTITY_NAME_MAX. */
bool tls_common_name(struct bufferevent *bev, char out[IDENTITY_NAME_MAX + 1]);
/* Whether the other side's verified certificate names this host; with a cluster key, always. */
bool tls_matches_host(struct bufferevent *bev, const char *host);
/* Why a connection of tls_connect failed, a few words; "" if TLS was not the reason.  True: the
 * other side has sent plain text.  Call it only once. */
bool tls_why_failed(struct bufferevent *bev, char *out, size_t size);
/* The same for a connection of tls_accept, with the `error` that tls_read returned, or 0. */
bool tls_explain_error(struct bufferevent *bev, unsigned long error, char *out, size_t size);

enum { TLS_RECORD_MAX = 16 * 1024 }; /* bytes of application data in one record */
struct tls_input {
    enum {
        TLS_INPUT_DATA,
        TLS_INPUT_NEEDS_READ,  /* call again when the socket is readable */
        TLS_INPUT_NEEDS_WRITE, /* call again when the socket is writable */
        TLS_INPUT_END,         /* the other side sends no more, but may still read */
        TLS_INPUT_FAILED,
    } status;
    size_t size;         /* TLS_INPUT_DATA: the bytes in the buffer */
    unsigned long error; /* TLS_INPUT_FAILED: for tls_explain_error */
};
/* Continues the handshake of a connection of tls_accept, and then reads one record into `buffer`,
 * which has TLS_RECORD_MAX bytes.  One call does a bounded amount of work.  No complete record
 * stays inside OpenSSL, so the socket is readable whenever there is more to read. */
struct tls_input tls_read(struct bufferevent *bev, void *buffer);

/* Writes a TLS connection's output in one piece.  Unwritten bytes stay in the buffer. */
void tls_write_now(struct bufferevent *bev);
/* Bytes written to the socket so far. */
uint64_t tls_written(struct bufferevent *bev);
/* Notifies the peer that no more data will be sent. */
void tls_close_notify(struct bufferevent *bev);

#endif
