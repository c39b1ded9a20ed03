/* membership.h - membership changes and peer identity checks. */
#ifndef NODE_MEMBERSHIP_MEMBERSHIP_H
#define NODE_MEMBERSHIP_MEMBERSHIP_H

#include "../node_private.h"

/* ---- change_requests.c: requests to change the members or the leader (OP_CHANGE) */

void change_submit(struct node *node, struct op *op);
void change_run(struct node *node);
void change_expire(struct node *node, uint64_t now_ms); /* UINT64_MAX: ends all */
void change_new_leader(struct node *node);
void change_on_unsent(struct node *node, raft_id to, uint64_t request);
void change_on_reply(struct node *node, raft_id from, const struct frame *frame);

/* ---- member_plan.c: what the configuration is to become */

struct plan {
    struct configuration to;
    bool satisfied;               /* there is nothing to do */
    char why[CHANGE_WHY_MAX + 1]; /* the reason if the change is refused */
};

/* Starts from the current configuration, not joint and without the members that are leaving. */
void plan_init(const struct node *node, struct plan *plan);
void plan_remove(struct configuration *c, raft_id id);
/* Makes the learner a voter, and removes the member that it replaces.  Changes nothing if the plan
 * no longer has that learner, or there would be too many voters. */
MUST_CHECK enum err plan_promote(struct plan *plan, raft_id id);
bool plan_is_promotable(const struct node *node, raft_id id);
enum err plan_change(struct node *node, struct plan *plan, const struct member_change *change);
/* The same for MEMBER_FINALIZE, which was requested at `asked_ms`.  `awaits_answers`:
 * some member has not answered since then, so the result may still change. */
enum err plan_finalize(struct node *node, struct plan *plan, uint64_t asked_ms,
                       bool *awaits_answers);
/* ERR_QUORUM_AT_RISK until healthy majorities of the new and the current voters have stored the
 * entry `proof`: the first one after the request. */
enum err plan_check_quorum(struct node *node, struct plan *plan, raft_index proof);
void plan_request_proof(struct node *node, raft_index proof); /* for a later check */
bool plan_has_learner_at(const struct node *node, const char *raft_addr);
/* True: the plan removes this node, and a transfer is in progress to avoid an election timeout. */
bool plan_yields_first(struct node *node, const struct plan *plan);
bool plan_can_propose(const struct node *node); /* no change is under way */
enum raft_status plan_propose(struct node *node, const struct plan *plan);

/* ---- learner_promotion.c: the leader's automatic changes */

void promotion_start(struct node *node);
void promotion_run(struct node *node);
uint64_t promotion_deadline(const struct node *node);

/* ---- peer_identity.c: verifies a sender's id and data directory */

/* Unless it is accepted, `why` (REFUSAL_MAX bytes) gets a message. */
enum verdict identity_check(struct node *node, const struct envelope *envelope, char *why);

/* ---- lost_writes.c: this node has lost writes that it had acknowledged */

void lost_start(struct node *node);
/* Copies the data directory's secret key.  False: the key is not durable yet. */
bool receipt_directory_key(const struct node *node, unsigned char key[DIRECTORY_KEY_SIZE]);
void receipt_send(struct node *node, const struct raft_msg *reply); /* with an acknowledgement */
void lost_load(struct node *node); /* stops if an earlier run recorded a loss */
void lost_saved(struct node *node, const struct log_job *job);
void lost_on_acknowledged(struct node *node, raft_id from, const struct frame *frame);
/* A leader's log differs from what is committed here. */
void lost_on_contradiction(struct node *node, const struct raft_update *update);

/* The leader's side: a peer has greeted this node, or refuses an append. */
void lost_on_greeting(struct node *node, raft_id from);
void lost_on_rejection(struct node *node, const struct raft_msg *msg);

/* ---- roster.c: how a witness, which has no log, learns of the members.
 *
 * Its reports carry the checksum of its roster, and the leader replies with another if that
 * differs.  No vote depends on the roster: it serves to name the nodes with data, and to refuse
 * those that were wiped or removed. */

uint64_t roster_checksum(const struct node *node);
/* The roster for the reply to this report, or NULL.  The caller owns it. */
struct blob *roster_for(const struct node *node, const struct member_report *report);
void roster_adopt(struct node *node, raft_id from, struct slice roster);

#endif
