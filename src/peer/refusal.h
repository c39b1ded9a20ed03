/* refusal.h - a *refusal* is a node's answer that it does not accept a peer.
 *
 * The refused node acts on the fields, and only logs the sentence.  On the raft port a refusal is
 * the JSON body of a response with status 409 (docs/internals/PROTOCOL.md). */
#ifndef PEER_REFUSAL_H
#define PEER_REFUSAL_H

#include <base/encoding/json.h>
#include <base/error_text.h>
#include <base/limits.h>
#include <base/slice.h>
#include <wire/configuration.h>
#include <wire/node_identity.h>

/* JSON may need six bytes for each byte of the sentence.  A larger body is not parsed. */
enum { REFUSAL_BODY_MAX = 8 * 1024 };

/* What is wrong with the refused node. */
enum refusal_kind {
    REFUSED_OTHER,        /* Nothing on which it can act. */
    REFUSED_OUTDATED,     /* Its program does not support the cluster version. */
    REFUSED_DUPLICATE,    /* Another process with its id is connected. */
    REFUSED_REPLACED,     /* Its data directory is not the one in the configuration. */
    REFUSED_REMOVED,      /* It is no longer a member. */
    REFUSED_STILL_LISTED, /* It is in another cluster, but ours lists it as a member. */
    REFUSED_MAY_JOIN,     /* It is in another cluster, and could join ours, which works. */
    REFUSED_KINDS
};

struct refusal {
    enum refusal_kind kind;
    /* With REFUSED_REMOVED: the cause, and the number of voters, or 0 if the refusing node is not
     * one of them. */
    enum removal cause;
    uint32_t voters;
    /* A restored or recovered cluster that refuses a node of another cluster names its lineage, and
     * the address of the refusing node.  Otherwise both are zeroed. */
    struct lineage lineage;
    char raft_addr[ADDRESS_MAX + 1];
    struct error_text why;
};

/* Sets the kind and the sentence, and clears the other fields. */
void refusal_set(struct refusal *refusal, enum refusal_kind kind, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
const char *refusal_kind_name(enum refusal_kind kind);
/* Returns REFUSED_OTHER for a name that this release does not know, and for NULL. */
enum refusal_kind refusal_kind_of(const char *name);

/* Initializes `out`, which the caller ends with json_fini. */
void refusal_encode(const struct refusal *refusal, struct json *out);
/* Reads the body of any error on the raft port, of which a refusal is one kind.  Returns false if
 * `body` is no such error.  Invalid fields stay zeroed, and `why` has only printable ASCII, without
 * quotes and backslashes. */
bool refusal_decode(struct slice body, struct refusal *out);

#endif
