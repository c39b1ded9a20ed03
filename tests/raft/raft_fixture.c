/* raft_fixture.c - feeds hand-written events to one Raft core, and keeps its last update for the
 * test to inspect. */
#include "raft_fixture.h"

#include <base/blob.h>

#include <stdlib.h>

static void on_trace(void *arg, uint32_t what, const uint64_t v[4])
{
    struct fixture *f = arg;
    f->traced[what]++;
    memcpy(f->trace_v[what], v, sizeof f->trace_v[what]);
}

void fixture_init(struct fixture *f, uint32_t voters, uint32_t learners)
{
    memset(f, 0, sizeof *f);
    f->now = 5000;
    f->members.n = voters + learners;
    for (uint32_t i = 0; i < f->members.n; i++)
        f->members.at[i] = (struct raft_member){ .id = i + 1, .voter = i < voters };
    f->config = (struct raft_config){ .self = FIXTURE_SELF,
                                      .election_min_ms = 100,
                                      .election_max_ms = 200,
                                      .heartbeat_ms = 10,
                                      .batch_entries = 16,
                                      .max_inflight = 4,
                                      .seed = 7 };
    f->raft = memory_new(raft_size());
}

static void boot_at(struct fixture *f, struct raft_boot boot, struct terms log)
{
    struct raft_term_range ranges[64];
    uint32_t n_ranges = 0;
    for (uint32_t i = 0; i < log.n; i++) {
        if (i == 0 || log.at[i] != log.at[i - 1])
            ranges[n_ranges++] = (struct raft_term_range){ boot.base_index + i + 1, log.at[i] };
    }
    boot.last_index = boot.base_index + log.n;
    boot.members = f->members;
    boot.configs = f->configs;
    boot.n_configs = f->n_configs;
    boot.mark = f->mark;
    boot.stateless = f->stateless;
    boot.ranges = ranges;
    boot.n_ranges = n_ranges;
    f->config.trace = on_trace;
    f->config.trace_arg = f;
    f->n_own = 0;
    raft_init(f->raft, &f->config, &boot, f->now);
}

void fixture_boot(struct fixture *f, raft_term term, raft_id vote, raft_index commit,
                  struct terms log)
{
    boot_at(f, (struct raft_boot){ .term = term, .vote = vote, .commit = commit }, log);
}

void fixture_boot_compacted(struct fixture *f, raft_term term, raft_index base, raft_term base_term,
                            raft_index commit, struct terms log)
{
    boot_at(f,
            (struct raft_boot){
                .term = term, .commit = commit, .base_index = base, .base_term = base_term },
            log);
}

void fixture_fini(struct fixture *f)
{
    free(f->raft);
}

enum raft_status fixture_handle(struct fixture *f, struct raft_event event)
{
    event.now = f->now;
    f->status = raft_handle(f->raft, &event, &f->u);
    for (uint32_t i = 0; i < f->u.n_msgs; i++) {
        if (f->u.msgs[i].to != FIXTURE_SELF)
            continue;
        ck_assert_uint_lt(f->n_own, FIXTURE_OWN_MAX);
        f->own[f->n_own++] = f->u.msgs[i];
    }
    return f->status;
}

enum raft_status fixture_tick(struct fixture *f, raft_msec ms_later)
{
    f->now += ms_later;
    return fixture_handle(f, (struct raft_event){ .type = RAFT_TICK });
}

enum raft_status fixture_recv(struct fixture *f, struct raft_msg msg, struct terms entries)
{
    struct raft_entry heads[64];
    for (uint32_t i = 0; i < entries.n; i++)
        heads[i] = (struct raft_entry){ entries.at[i], RAFT_DATA, NULL };
    if (f->carried != NULL && entries.n > 0)
        heads[entries.n - 1] =
            (struct raft_entry){ entries.at[entries.n - 1], RAFT_MEMBERS, f->carried };
    if (msg.to == 0)
        msg.to = FIXTURE_SELF;
    struct raft_event event = { .type = RAFT_RECV };
    event.recv.msg = &msg;
    event.recv.entries = heads;
    return fixture_handle(f, event);
}

enum raft_status fixture_append(struct fixture *f, raft_id from, raft_term term, raft_index prev,
                                raft_term prev_term, struct terms entries, raft_index commit)
{
    struct raft_msg msg = { .type = RAFT_APPEND, .from = from, .term = term };
    msg.append.prev = prev;
    msg.append.prev_term = prev_term;
    msg.append.commit = commit;
    msg.append.n = entries.n;
    return fixture_recv(f, msg, entries);
}

enum raft_status fixture_accept(struct fixture *f, raft_id from, raft_index match)
{
    struct raft_msg msg = { .type = RAFT_APPEND_REPLY, .from = from, .term = f->u.term };
    msg.append_reply.ok = true;
    msg.append_reply.match = match;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_refuse(struct fixture *f, raft_id from, raft_index prev,
                                raft_index conflict, raft_term conflict_term)
{
    struct raft_msg msg = { .type = RAFT_APPEND_REPLY, .from = from, .term = f->u.term };
    msg.append_reply.match = prev;
    msg.append_reply.conflict = conflict;
    msg.append_reply.conflict_term = conflict_term;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_heartbeat(struct fixture *f, raft_id from, raft_term term,
                                   raft_index commit, raft_term commit_term, uint64_t round)
{
    struct raft_msg msg = { .type = RAFT_HEARTBEAT, .from = from, .term = term };
    msg.heartbeat.commit = commit;
    msg.heartbeat.commit_term = commit_term;
    msg.heartbeat.round = round;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_heartbeat_reply(struct fixture *f, raft_id from, uint64_t round)
{
    struct raft_msg msg = { .type = RAFT_HEARTBEAT_REPLY, .from = from, .term = f->u.term };
    msg.heartbeat_reply.round = round;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_vote(struct fixture *f, raft_id from, raft_term term, raft_index last,
                              raft_term last_term)
{
    struct raft_msg msg = { .type = RAFT_VOTE, .from = from, .term = term };
    msg.vote.last = last;
    msg.vote.last_term = last_term;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_pre_vote(struct fixture *f, raft_id from, raft_term term, raft_index last,
                                  raft_term last_term)
{
    struct raft_msg msg = { .type = RAFT_VOTE, .from = from, .term = term };
    msg.vote.last = last;
    msg.vote.last_term = last_term;
    msg.vote.pre = true;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_grant(struct fixture *f, raft_id from, raft_term term)
{
    struct raft_msg msg = { .type = RAFT_VOTE_REPLY, .from = from, .term = term };
    msg.vote_reply.granted = true;
    msg.vote_reply.pre = f->u.role == RAFT_PRECANDIDATE;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_propose(struct fixture *f, uint32_t n)
{
    enum raft_kind kinds[RAFT_BATCH_MAX];
    for (uint32_t i = 0; i < n; i++)
        kinds[i] = RAFT_DATA;
    struct raft_event event = { .type = RAFT_PROPOSE };
    event.propose.kinds = kinds;
    event.propose.n = n;
    return fixture_handle(f, event);
}

enum raft_status fixture_read(struct fixture *f, uint64_t tag)
{
    struct raft_event event = { .type = RAFT_READ };
    event.read.tag = tag;
    return fixture_handle(f, event);
}

enum raft_status fixture_transfer(struct fixture *f, raft_id to)
{
    struct raft_event event = { .type = RAFT_TRANSFER };
    event.transfer.to = to;
    return fixture_handle(f, event);
}

enum raft_status fixture_unreachable(struct fixture *f, raft_id peer)
{
    struct raft_event event = { .type = RAFT_UNREACHABLE };
    event.unreachable.peer = peer;
    return fixture_handle(f, event);
}

enum raft_status fixture_snapshot(struct fixture *f, raft_id from, raft_term term, raft_index base,
                                  raft_term base_term)
{
    struct raft_msg msg = { .type = RAFT_SNAPSHOT, .from = from, .term = term };
    msg.snapshot.base = base;
    msg.snapshot.base_term = base_term;
    return fixture_recv(f, msg, NO_TERMS);
}

enum raft_status fixture_compacted(struct fixture *f, raft_index last)
{
    struct raft_event event = { .type = RAFT_COMPACTED };
    event.compacted.last = last;
    return fixture_handle(f, event);
}

enum raft_status fixture_installed(struct fixture *f, raft_index last, raft_term last_term)
{
    struct raft_event event = { .type = RAFT_INSTALLED };
    event.installed.last = last;
    event.installed.last_term = last_term;
    event.installed.members = &f->members;
    return fixture_handle(f, event);
}

struct raft_members fixture_members(const char *text)
{
    struct raft_members members = { 0 };
    while (*text != '\0') {
        char *end;
        struct raft_member *member = &members.at[members.n++];
        member->id = strtoull(text, &end, 10);
        ck_assert_ptr_ne(end, text);
        for (text = end; *text != ' ' && *text != '\0'; text++) {
            member->voter |= *text == 'v';
            member->old_voter |= *text == 'o';
            member->leaving |= *text == 'x';
            member->witness |= *text == 'w';
            members.joint |= *text == 'o';
        }
        text += *text == ' ';
    }
    return members;
}

enum raft_status fixture_change(struct fixture *f, const char *members)
{
    struct raft_members wanted = fixture_members(members);
    struct raft_event event = { .type = RAFT_CHANGE };
    event.change.members = &wanted;
    return fixture_handle(f, event);
}

enum raft_status fixture_append_members(struct fixture *f, raft_id from, raft_term term,
                                        raft_index prev, raft_term prev_term, const char *members,
                                        raft_index commit)
{
    struct raft_members carried = fixture_members(members);
    f->carried = &carried;
    enum raft_status status = fixture_append(f, from, term, prev, prev_term, TERMS(term), commit);
    f->carried = NULL;
    return status;
}

void fixture_persist(struct fixture *f)
{
    while (f->n_own > 0) {
        struct raft_msg msg = f->own[0];
        f->n_own--;
        memmove(&f->own[0], &f->own[1], f->n_own * sizeof f->own[0]);
        fixture_recv(f, msg, NO_TERMS);
    }
}

void fixture_become_candidate(struct fixture *f)
{
    fixture_tick(f, 200);
    if (f->u.role == RAFT_PRECANDIDATE) {
        raft_term term = f->u.term + 1;
        for (raft_id id = 2; f->u.role == RAFT_PRECANDIDATE && id <= f->members.n; id++)
            fixture_grant(f, id, term);
    }
    ck_assert_int_eq(f->u.role, RAFT_CANDIDATE);
}

void fixture_become_leader(struct fixture *f)
{
    fixture_become_candidate(f);
    fixture_persist(f);
    for (raft_id id = 2; f->u.role == RAFT_CANDIDATE && id <= f->members.n; id++)
        fixture_grant(f, id, f->u.term);
    ck_assert_int_eq(f->u.role, RAFT_LEADER);
}

void fixture_lead(struct fixture *f, const char *members)
{
    fixture_init(f, 1, 0);
    f->members = fixture_members(members);
    fixture_boot(f, 1, 0, 1, TERMS(1));
    fixture_become_candidate(f);
    fixture_persist(f);
    for (uint32_t i = 1; f->u.role == RAFT_CANDIDATE && i < f->members.n; i++)
        fixture_grant(f, f->members.at[i].id, f->u.term);
    ck_assert_int_eq(f->u.role, RAFT_LEADER);
    fixture_persist(f);
    for (uint32_t i = 1; i < f->members.n; i++)
        fixture_accept(f, f->members.at[i].id, 2);
    ck_assert_uint_eq(f->u.commit, 2);
}

void fixture_must_use(const struct fixture *f, const char *members, raft_index index)
{
    struct raft_members want = fixture_members(members);
    raft_index at;
    bool committed;
    const struct raft_members *now = raft_members(f->raft, &at, &committed);
    ck_assert_uint_eq(at, index);
    ck_assert(committed == (index <= f->u.commit));
    ck_assert(now->joint == want.joint);
    ck_assert_uint_eq(now->n, want.n);
    for (uint32_t i = 0; i < want.n; i++) {
        ck_assert_uint_eq(now->at[i].id, want.at[i].id);
        ck_assert(now->at[i].voter == want.at[i].voter);
        ck_assert(now->at[i].old_voter == want.at[i].old_voter);
        ck_assert(now->at[i].witness == want.at[i].witness);
        ck_assert(now->at[i].leaving == want.at[i].leaving);
    }
}

struct raft_progress fixture_progress(const struct fixture *f, raft_id id)
{
    struct raft_progress all[RAFT_MEMBERS_MAX];
    uint32_t n = raft_progress(f->raft, all);
    for (uint32_t i = 0; i < n; i++) {
        if (all[i].id == id)
            return all[i];
    }
    return (struct raft_progress){ 0 };
}

void fixture_become_follower_of(struct fixture *f, raft_id leader, raft_term term)
{
    fixture_heartbeat(f, leader, term, 0, 0, 0);
    ck_assert_int_eq(f->u.role, RAFT_FOLLOWER);
    ck_assert_uint_eq(f->u.leader, leader);
}

const struct raft_msg *fixture_sent(const struct fixture *f, enum raft_msg_type type, raft_id to)
{
    for (uint32_t i = 0; i < f->u.n_msgs; i++) {
        if (f->u.msgs[i].type == type && f->u.msgs[i].to == to)
            return &f->u.msgs[i];
    }
    return NULL;
}

uint32_t fixture_count(const struct fixture *f, enum raft_msg_type type)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < f->u.n_msgs; i++)
        n += f->u.msgs[i].type == type;
    return n;
}
