/* tls_state.h - the settings of one port, or of the links to other nodes. */
#ifndef TLS_STATE_H
#define TLS_STATE_H

#include <holdfast/tls.h>

#include <openssl/ssl.h>
#include <pthread.h>
#include <stdatomic.h>

enum { FILES = 5 };

/* Detects that a file has changed. */
struct stamps {
    uint64_t at[FILES][5];
};

struct tls {
    struct tls_files files; /* our copies */
    pthread_mutex_t lock;   /* of the two contexts */
    SSL_CTX *server, *client;
    _Atomic int64_t expires;
    atomic_uint version;
    struct stamps loaded, seen; /* for tls_reload alone */
};

#endif
