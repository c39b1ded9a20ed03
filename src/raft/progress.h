/* progress.h - what a leader knows about one member's log, and the appends in flight to it.
 *
 * Example: with match 10, appends of 11..14 and 15..20 give next 21 and inflight {14, 20}.  A reply
 * with match 14 leaves {20}.  If the connection then fails, the member is probed from next 15. */
#ifndef RAFT_PROGRESS_H
#define RAFT_PROGRESS_H

#include <holdfast/raft.h>

enum progress_state {
    PROGRESS_PROBE,     /* it is not known where the logs agree: one append at a time finds out */
    PROGRESS_REPLICATE, /* appends are pipelined, up to max_inflight */
    PROGRESS_SNAPSHOT,  /* its next entry is compacted: no appends until it has a snapshot, §7 */
};

struct progress {
    raft_incarnation incarnation; /* the data directory that the answers came from; 0: none yet */
    raft_index match;             /* matchIndex: known to be durable there; never falls in a term */
    raft_index next;              /* nextIndex; always > match */
    enum progress_state state;
    bool probe_sent;  /* probe: its append is in flight */
    bool probe_empty; /* and carries no entries, so that its answer does not raise match */
    bool late;    /* replicate, set at a heartbeat: appends sent before the previous heartbeat are
                     still unanswered */
    bool retried; /* an empty append or a snapshot offer was sent since the last heartbeat */
    bool resent;  /* everything in flight was resent since match last rose, or since a heartbeat */
    bool unreachable;  /* RAFT_UNREACHABLE, and no reply since */
    raft_index marked; /* of a witness: the highest mark sent */
    raft_msec contact; /* last reply in this term; 0: none */
    uint64_t round;    /* highest read round echoed */

    /* One heartbeat at a time is measured, until its round or a later one is echoed. */
    uint64_t timed_round;     /* 0: none */
    raft_msec asked;          /* when it was sent */
    raft_msec answered;       /* the member followed this leader after this moment; 0: not known */
    raft_msec promised_until; /* and votes for no other until then (leader's clock) */

    uint64_t ping; /* the member's newest unanswered ping; 0: none */
    raft_msec ping_received;
    raft_index heartbeat_match, heartbeat_next; /* at the last heartbeat */
    uint32_t inflight_head, inflight_n;
    raft_index inflight[RAFT_INFLIGHT_MAX]; /* last index of each append in flight, rising */
};

void progress_init(struct progress *p, raft_index next);

/* Probes from the entry after match on.  Everything in flight counts as lost. */
void progress_become_probe(struct progress *p);
void progress_become_replicate(struct progress *p);
void progress_become_snapshot(struct progress *p);

/* An append up to `last` was sent. */
void progress_sent(struct progress *p, raft_index last);

/* Only the entries up to `last` were really sent: the rest must be sent again. */
void progress_sent_partly(struct progress *p, raft_index last);

/* The member's log matches up to `match`; true if match rises. */
bool progress_matched(struct progress *p, raft_index match);

/* Once every heartbeat interval. */
void progress_on_heartbeat(struct progress *p);

#endif
