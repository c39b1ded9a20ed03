/* progress.c - updates the leader's record of one member: its match index, its next index and the
 * appends in flight to it.  This file sends nothing: replication.c decides what to send. */
#include <raft/progress.h>

#include <base/panic.h>

static void inflight_clear(struct progress *p)
{
    p->inflight_head = 0;
    p->inflight_n = 0;
}

/* Returns the last index of the newest append in flight.  At least one must be in flight. */
static raft_index inflight_newest(const struct progress *p)
{
    return p->inflight[(p->inflight_head + p->inflight_n - 1) % RAFT_INFLIGHT_MAX];
}

static void inflight_push(struct progress *p, raft_index last)
{
    p->inflight[(p->inflight_head + p->inflight_n) % RAFT_INFLIGHT_MAX] = last;
    p->inflight_n++;
}

void progress_init(struct progress *p, raft_index next)
{
    *p = (struct progress){ .next = next, .heartbeat_next = next };
}

void progress_become_probe(struct progress *p)
{
    p->resent = true;
    p->state = PROGRESS_PROBE;
    p->probe_sent = false;
    p->probe_empty = false;
    p->is_overdue = false;
    p->next = p->match + 1;
    inflight_clear(p);
}

void progress_become_replicate(struct progress *p)
{
    p->state = PROGRESS_REPLICATE;
    p->probe_sent = false;
    p->is_overdue = false;
    p->next = p->match + 1;
    p->heartbeat_match = p->match;
    p->heartbeat_next = p->next;
    inflight_clear(p);
}

void progress_become_snapshot(struct progress *p)
{
    p->state = PROGRESS_SNAPSHOT;
    p->probe_sent = false;
    p->probe_empty = false;
    p->is_overdue = false;
    p->next = p->match + 1;
    inflight_clear(p);
}

void progress_sent(struct progress *p, raft_index last)
{
    ASSERT(p->state == PROGRESS_REPLICATE && p->inflight_n < RAFT_INFLIGHT_MAX);
    ASSERT(last >= p->next);
    inflight_push(p, last);
    p->next = last + 1;
}

void progress_sent_partly(struct progress *p, raft_index last)
{
    if (last < p->match)
        last = p->match;
    /* In the other states, sending does not advance `next`, so there is nothing to undo. */
    if (p->state != PROGRESS_REPLICATE)
        return;
    bool is_all_sent = last >= p->next - 1;
    if (is_all_sent)
        return;
    bool shortened = false;
    while (p->inflight_n > 0 && inflight_newest(p) > last) {
        p->inflight_n--;
        shortened = true;
    }
    p->next = last + 1;
    if (p->heartbeat_next > p->next)
        p->heartbeat_next = p->next;
    bool ends_there = p->inflight_n > 0 && inflight_newest(p) == last;
    if (shortened && last > p->match && !ends_there)
        inflight_push(p, last);
}

bool progress_matched(struct progress *p, raft_index match)
{
    if (match <= p->match)
        return false;
    p->match = match;
    p->resent = false;
    if (p->next <= match)
        p->next = match + 1;
    /* Remove the appends that are now fully acknowledged.  The transport may split an append into
     * several messages, so `match` can lie inside an append.  That append stays in flight. */
    while (p->inflight_n > 0 && p->inflight[p->inflight_head] <= match) {
        p->inflight_head = (p->inflight_head + 1) % RAFT_INFLIGHT_MAX;
        p->inflight_n--;
    }
    return true;
}

void progress_on_heartbeat(struct progress *p)
{
    bool was_waiting = p->match + 1 < p->heartbeat_next;
    bool has_advanced = p->match != p->heartbeat_match;
    p->is_overdue = p->state == PROGRESS_REPLICATE && was_waiting && !has_advanced;
    p->retried = false;
    /* A new heartbeat interval begins, so the leader may again resend unacknowledged appends.
     * Those that it resent in the last interval may have been lost too. */
    p->resent = false;
    p->heartbeat_match = p->match;
    p->heartbeat_next = p->next;
}
