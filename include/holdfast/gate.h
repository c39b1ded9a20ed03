/* gate.h - what stands between clients and the handlers of the API: who they claim to be, how much they may send, and
 * the audit log.
 *
 * Knows neither HTTP nor the node: src/api asks, and the node judges what is claimed here by the replicated roles and
 * tokens (auth.h).  Every thread may call all of it but gate_open and gate_close; the time is the caller's, in
 * milliseconds of a monotonic clock. */
#ifndef HOLDFAST_GATE_H
#define HOLDFAST_GATE_H

#include <holdfast/auth.h>
#include <holdfast/blob.h>

struct gate_config {
    bool auth;                              /* requests need an identity */
    const char *root_token_file;            /* NULL or "": there is no root token */
    const char *audit_log;                  /* NULL or "": none is written */
    uint64_t request_rate, request_bytes;   /* of all clients together, a second; 0: unlimited */
    uint64_t identity_rate, identity_bytes; /* of each identity, or address without one */
};

struct gate;

/* False with a sentence in `why` (WHY_MAX of values.h): a file cannot be used. */
bool gate_open(const struct gate_config *config, struct gate **out, char *why);
/* Writes out the audit log.  Nothing may use the gate any more.  NULL is fine. */
void gate_close(struct gate *gate);
/* Reads the root tokens again, and opens the audit log anew: it may have been renamed.  False with a sentence in `why`: the
 * old root tokens stay valid. */
bool gate_reload(struct gate *gate, char *why);
/* Takes over the four limits; nothing else. */
void gate_tune(struct gate *gate, const struct gate_config *config);

/* ---- who asks */

bool gate_is_closed(const struct gate *gate); /* `auth` was set */

/* What a request claims: `authorization` is that header or NULL, `certificate` the common name in a verified client
 * certificate or NULL.  False with a sentence in `why`: the header makes no sense, or no such token can exist. */
bool gate_identify(struct gate *gate, const char *authorization, const char *certificate, uint64_t now_ms,
                   struct who *out, char *why);

/* The root token that was identified so is still in the file.  Also for who has come before, and stays long. */
bool gate_is_root(struct gate *gate, const struct who *who, uint64_t now_ms);

/* Random and not 0: of a token, or a lease. */
uint64_t gate_new_id(void);
/* A new secret: fills in `id` and `digest`; the text is shown once and stored nowhere. */
enum { TOKEN_TEXT_SIZE = 63 }; /* hf_ID_SECRET */
void token_make(struct auth_token *token, char text[TOKEN_TEXT_SIZE + 1]);

/* ---- passwords.  Both hash for tens of milliseconds: not for an event loop.
 * ERR_OVERLOADED: there is no memory for that. */

/* Fills in a new `salt`, and `digest`.  An empty password allows no login. */
enum err password_set(struct auth_token *user, struct slice password);
/* The user's token.  ERR_UNAUTHENTICATED: the password is wrong, or the user has none. */
enum err password_check(const struct auth_token *user, struct slice password,
                        char text[TOKEN_TEXT_SIZE + 1]);

/* ---- how much they may send */

/* The cluster has recognised the token, or has not.  From then on it has a share of its own, or none any more. */
void gate_learn(struct gate *gate, const struct who *who, bool is_known);
/* Whose requests are counted together: an identity, or an address.  A token counts for its address until the cluster has
 * recognised it, since everybody can invent some. */
uint64_t gate_sender(const struct gate *gate, const struct who *who, const char *address);
/* Milliseconds that this sender has to wait; 0: the request may pass, and is counted with so many bytes. */
uint64_t gate_admit(struct gate *gate, uint64_t sender, size_t bytes, uint64_t now_ms);
/* Counts bytes of an answer, which may delay later requests. */
void gate_charge(struct gate *gate, uint64_t sender, uint64_t bytes, uint64_t now_ms);
bool gate_has_limits(const struct gate *gate); /* else the above need not be called */

/* Wrong credentials came from this address.  After many of them within a short time it has failed too often; then the
 * answer is "wait" instead of "wrong" for so many milliseconds. */
bool gate_has_failures(const struct gate *gate, uint64_t now_ms); /* else no address has failed often */
void gate_count_failure(struct gate *gate, const char *address, uint64_t now_ms);
uint64_t gate_failed_often(struct gate *gate, const char *address, uint64_t now_ms);

/* The same for passwords, by address and name, so that one client's wrong password does not lock
 * out all users on its machine. */
uint64_t gate_guesser(const struct gate *gate, const char *address, struct slice name);
void gate_count_guess(struct gate *gate, uint64_t guesser, uint64_t now_ms);
bool gate_may_guess(struct gate *gate, uint64_t guesser, uint64_t now_ms);

/* ---- the audit log */

bool gate_has_audit(const struct gate *gate);
/* One line of JSON with its line feed.  Never waits for the disk: what does not fit into the queue is lost, and the log
 * says how much. */
void gate_audit(struct gate *gate, struct slice line);

/* A refusal may have a line of its own, unless too many came from this sender.  Else it is to be left out. */
bool gate_may_audit(struct gate *gate, uint64_t sender, uint64_t now_ms);
void gate_leave_out(struct gate *gate);
/* How many were left out since this was last said: at most once a second, otherwise 0. */
uint64_t gate_left_out(struct gate *gate, uint64_t now_ms);

#endif
