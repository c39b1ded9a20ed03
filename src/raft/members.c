/* members.c - tracks which cluster configuration is in use, and computes majorities under it.  It
 * also assigns each server its slot.
 *
 * "A server always uses the latest configuration in its log, regardless of whether the entry is
 * committed" (paper §6).  If a conflict erases that entry, the server must return to the previous
 * configuration.  So `configs` keeps every configuration since the last committed one.
 * joint_consensus.c decides which configurations a leader appends. */
#include <raft/members.h>

#include <base/panic.h>
#include <raft/progress.h>
#include <raft/quorum.h>
#include <raft/raft_state.h>
#include <raft/raft_update.h>

#include <string.h>

static bool member_is_valid(const struct raft_members *m, uint32_t i)
{
    const struct raft_member *member = &m->at[i];
    for (uint32_t k = 0; k < i; k++) {
        if (m->at[k].id == member->id)
            return false;
    }
    if (!m->joint)
        return member->id != 0 && !member->old_voter && !member->leaving;
    return member->id != 0 && !(member->leaving && member->voter);
}

bool members_are_valid(const struct raft_members *m)
{
    uint32_t voters = 0, old_voters = 0;
    if (m->n < 1 || m->n > RAFT_MEMBERS_MAX || (m->bootstrapping && m->joint))
        return false;
    for (uint32_t i = 0; i < m->n; i++) {
        if (!member_is_valid(m, i))
            return false;
        if (m->at[i].voter)
            voters++;
        if (m->at[i].old_voter)
            old_voters++;
    }
    bool has_voters = voters >= 1 && (old_voters >= 1 || !m->joint);
    bool is_within_limit = voters <= RAFT_VOTERS_MAX && old_voters <= RAFT_VOTERS_MAX;
    return has_voters && is_within_limit && raft_witnesses_are_valid(m);
}

uint32_t members_find(const struct raft_members *m, raft_id id)
{
    uint32_t i = 0;
    while (i < m->n && m->at[i].id != id)
        i++;
    return i;
}

/* ---- Voters and majorities */

bool slot_is_voter(const struct raft *r, uint32_t slot)
{
    return slot < r->members.n &&
           (r->members.at[slot].voter || (r->members.joint && r->members.at[slot].old_voter));
}

bool slot_is_witness(const struct raft *r, uint32_t slot)
{
    return slot < r->members.n && r->members.at[slot].witness;
}

bool members_have_witness(const struct raft_members *m)
{
    for (uint32_t i = 0; i < m->n; i++)
        if (m->at[i].witness)
            return true;
    return false;
}

bool raft_is_only_voter(const struct raft *r)
{
    for (uint32_t i = 0; i < r->members.n; i++) {
        if (i != r->self && slot_is_voter(r, i))
            return false;
    }
    return slot_is_voter(r, r->self);
}

/* Returns true while a new cluster waits for its first leader.  Any log entry proves that there has
 * been a leader, and so does a witness's nonzero `mark`. */
bool members_bootstrapping(const struct raft *r)
{
    return r->members.bootstrapping && r->log.last == r->log.base && r->mark.index == 0;
}

bool members_have_other_incarnation(const struct raft_members *m, raft_id id,
                                    raft_incarnation incarnation)
{
    uint32_t i = members_find(m, id);
    return i < m->n && m->at[i].incarnation != 0 && m->at[i].incarnation != incarnation;
}

bool members_self_is_leaving(const struct raft *r)
{
    if (r->n_configs < 2 || slot_is_voter(r, r->self))
        return false;
    const struct raft_members *before = &r->configs[r->n_configs - 2].members;
    uint32_t i = members_find(before, r->config.self);
    return i < before->n && (before->at[i].voter || before->at[i].old_voter);
}

/* Returns the largest number that a majority of the voters has reached.  For example, three voters
 * with 5, 7 and 9 give 7.
 *
 * In a joint configuration, a majority of the old voters and a majority of the new voters must both
 * have reached the number (Raft paper, §6). */
uint64_t members_quorum_value(const struct raft *r, const uint64_t *values)
{
    uint64_t new[RAFT_MEMBERS_MAX] = { 0 }, old[RAFT_MEMBERS_MAX] = { 0 };
    uint32_t n_new = 0, n_old = 0;
    for (uint32_t i = 0; i < r->members.n; i++) {
        const struct raft_member *member = &r->members.at[i];
        if (member->voter)
            new[n_new++] = values[i];
        if (r->members.joint && member->old_voter)
            old[n_old++] = values[i];
    }
    /* In a new cluster's first election, the quorum is all voters.  A voter that has lost its disk
     * could vote twice, and so give two candidates a majority.  It would go unnoticed, because the
     * configuration does not record the ids of the voters' data directories yet.  But two
     * candidates cannot both get all votes, because each candidate votes for itself. */
    if (members_bootstrapping(r))
        return quorum_of_all(new, n_new);
    uint64_t reached = quorum_reached(new, n_new);
    if (n_old == 0)
        return reached;
    uint64_t reached_old = quorum_reached(old, n_old);
    return reached_old < reached ? reached_old : reached;
}

/* ---- Slots */

uint32_t raft_slot(const struct raft *r, raft_id id)
{
    uint32_t i = 0;
    while (i < r->n_slots && r->slot_id[i] != id)
        i++;
    return i;
}

static void add_slot(struct raft *r, raft_id id)
{
    uint32_t slot = r->n_slots++;
    r->slot_id[slot] = id;
    r->granted[slot] = 0;
    r->departed[slot].index = 0;
    r->departed[slot].until = 0;
    progress_init(&r->progress[slot], r->log.last + 1);
    if (id == r->config.self)
        r->self = slot;
}

static void add_members(struct raft *r)
{
    r->n_slots = 0;
    for (uint32_t i = 0; i < r->members.n; i++)
        add_slot(r, r->members.at[i].id);
    if (members_find(&r->members, r->config.self) == r->members.n)
        add_slot(r, r->config.self);
}

/* Adds a slot for the server `id`, which the configuration at log index `index` has removed.  The
 * leader then keeps sending the log to that server, so that the server learns of its removal.  Does
 * nothing if all slots are taken. */
static void add_departed(struct raft *r, raft_id id, raft_index index)
{
    if (r->n_slots == SLOTS_MAX)
        return;
    add_slot(r, id);
    r->departed[r->n_slots - 1].index = index;
}

/* Rebuilds the per-server arrays after the configuration has changed from `before` to `r->members`.
 * Remaining members keep their replication progress, and new members start without any.  On a
 * leader, removed members stay in the arrays for a while, so that they learn of their removal. */
static void assign_slots(struct raft *r, const struct raft_members *before)
{
    struct progress progress[SLOTS_MAX];
    raft_id id[SLOTS_MAX];
    uint8_t granted[SLOTS_MAX];
    struct departed departed[SLOTS_MAX];
    uint32_t n = r->n_slots, self = r->self;
    memcpy(progress, r->progress, n * sizeof progress[0]);
    memcpy(id, r->slot_id, n * sizeof id[0]);
    memcpy(granted, r->granted, n * sizeof granted[0]);
    memcpy(departed, r->departed, n * sizeof departed[0]);

    add_members(r);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t slot = raft_slot(r, id[i]);
        bool is_removed = slot == r->n_slots;
        /* Unlike other removed servers, a witness loses its slot at once, because it must never be
         * sent entries.  If it kept the slot, it would get entries, because slot_is_witness
         * recognizes only current members. */
        bool was_witness = i < before->n && before->at[i].witness;
        if (is_removed && i != self && !was_witness && r->role == RAFT_LEADER)
            add_departed(r, id[i], departed[i].index > 0 ? departed[i].index : r->members_index);
        if (slot == r->n_slots)
            continue;
        r->progress[slot] = progress[i];
        r->granted[slot] = granted[i];
        if (slot >= r->members.n)
            r->departed[slot].until = departed[i].until;
    }
}

void members_become_leader(struct raft *r)
{
    add_members(r);
    if (r->n_configs < 2)
        return;
    /* The latest configuration was appended by an earlier leader, and is not known to be committed.
     * Keep replicating to the members that it removes, so that they receive that entry and learn of
     * their removal. */
    const struct raft_members *before = &r->configs[r->n_configs - 2].members;
    for (uint32_t i = 0; i < before->n; i++) {
        if (raft_slot(r, before->at[i].id) == r->n_slots && !before->at[i].witness)
            add_departed(r, before->at[i].id, r->members_index);
    }
}

static bool has_departed(const struct raft *r, uint32_t slot)
{
    return slot >= r->members.n && slot != r->self;
}

static void remove_slot(struct raft *r, uint32_t slot)
{
    r->n_slots--;
    for (uint32_t i = slot; i < r->n_slots; i++) {
        r->slot_id[i] = r->slot_id[i + 1];
        r->granted[i] = r->granted[i + 1];
        r->departed[i] = r->departed[i + 1];
        r->progress[i] = r->progress[i + 1];
    }
    if (r->self > slot)
        r->self--;
}

/* Stops replicating to removed servers whose grace period has ended.  The period lasts for
 * DEPARTED_TIMEOUTS times raft_commit_timeout, from the commit of the removal.
 *
 * Unlike in the Raft paper, the leader keeps sending the log to a removed server, so that the
 * server learns of its removal.  The server's replies do not count towards a majority. */
void members_forget_departed(struct raft *r)
{
    for (uint32_t end = r->n_slots; end > r->members.n; end--) {
        uint32_t i = end - 1;
        struct departed *departed = &r->departed[i];
        if (!has_departed(r, i) || departed->index > r->commit)
            continue;
        if (departed->until == 0)
            departed->until = r->now + DEPARTED_TIMEOUTS * raft_commit_timeout(r);
        else if (r->now >= departed->until)
            remove_slot(r, i);
    }
}

/* ---- The history of configurations */

static const struct raft_config_at *latest(const struct raft *r)
{
    return &r->configs[r->n_configs - 1];
}

static void use_latest(struct raft *r)
{
    const struct raft_config_at *config = latest(r);
    struct raft_members before = r->members;
    r->members = config->members;
    r->members_index = config->index;
    assign_slots(r, &before);
    if (r->update == NULL)
        return; /* During raft_init there is no update in which to report the change. */
    uint32_t voters = 0;
    for (uint32_t i = 0; i < r->members.n; i++)
        if (r->members.at[i].voter)
            voters++;
    r->update->what |= RAFT_NEW_MEMBERS;
    raft_emit(r, RAFT_TRACE_MEMBERS, r->members_index, r->members.n, voters, r->members.joint);
}

raft_index members_latest_index(const struct raft *r)
{
    return r->configs[r->n_configs - 1].index;
}

/* Returns the highest index that is known to be committed.  This is normally `commit`.  But the
 * oldest configuration, configs[0], is always committed, and `commit` may not have reached it yet,
 * for example after a restart.  The result is then the index of that configuration. */
raft_index members_known_commit(const struct raft *r)
{
    return r->configs[0].index > r->commit ? r->configs[0].index : r->commit;
}

/* Adds a configuration to the history, and drops the oldest configuration if the history is full.
 *
 * The history exists so that a log truncation can restore an earlier configuration.  Dropping the
 * oldest is safe: a leader appends a configuration only after the previous one is committed
 * (joint_consensus.c), so a truncation can erase only the newest. */
static void push(struct raft *r, raft_index index, const struct raft_members *members)
{
    ASSERT(index > members_latest_index(r));
    if (r->n_configs == RAFT_CONFIGS_MAX + 1) {
        r->n_configs--;
        memmove(&r->configs[0], &r->configs[1], r->n_configs * sizeof r->configs[0]);
    }
    r->configs[r->n_configs].index = index;
    r->configs[r->n_configs].members = *members;
    r->n_configs++;
}

void members_init(struct raft *r, const struct raft_boot *boot)
{
    ASSERT(boot->members.n == 0 || members_are_valid(&boot->members));
    ASSERT(boot->n_configs == 0 || boot->configs != NULL);
    r->configs[0].index = 0;
    r->configs[0].members = boot->members;
    r->n_configs = 1;
    for (uint32_t i = 0; i < boot->n_configs; i++) {
        ASSERT(boot->configs[i].index > boot->base_index &&
               boot->configs[i].index <= boot->last_index);
        ASSERT(members_are_valid(&boot->configs[i].members));
        push(r, boot->configs[i].index, &boot->configs[i].members);
    }
    members_committed(r);
    use_latest(r);
}

void members_append(struct raft *r, raft_index index, const struct raft_members *members)
{
    push(r, index, members);
    if (latest(r)->index != r->members_index)
        use_latest(r);
}

void members_truncate(struct raft *r, raft_index first)
{
    uint32_t n = r->n_configs;
    while (r->n_configs > 1 && members_latest_index(r) >= first)
        r->n_configs--;
    if (r->n_configs != n)
        use_latest(r);
}

void members_committed(struct raft *r)
{
    uint32_t gone = 0;
    while (gone + 1 < r->n_configs && r->configs[gone + 1].index <= r->commit)
        gone++;
    if (gone == 0)
        return;
    r->n_configs -= gone;
    memmove(&r->configs[0], &r->configs[gone], r->n_configs * sizeof r->configs[0]);
    if (r->update != NULL && latest(r)->index != r->members_index)
        use_latest(r);
}

void members_install(struct raft *r, raft_index last, const struct raft_members *members, bool keep)
{
    uint32_t n_replaced = 0;
    while (n_replaced < r->n_configs && (!keep || r->configs[n_replaced].index <= last))
        n_replaced++;
    struct raft_config_at base = { .index = last, .members = *members };
    uint32_t n_kept = r->n_configs - n_replaced;
    if (n_replaced == 0) {
        /* The snapshot replaces no configuration: even the oldest, `configs[0]`, is newer than the
         * snapshot.  This happens if push() has dropped older ones because the array was full.
         * Make space for `base` in the same way, by dropping the oldest configuration. */
        ASSERT(n_kept > 0);
        n_replaced = 1;
        n_kept--;
    }
    memmove(&r->configs[1], &r->configs[n_replaced], n_kept * sizeof r->configs[0]);
    r->configs[0] = base;
    r->n_configs = n_kept + 1;
    use_latest(r);
}

const struct raft_members *raft_members(const struct raft *r, raft_index *index, bool *committed)
{
    if (index != NULL)
        *index = r->members_index;
    if (committed != NULL)
        *committed = r->members_index <= r->commit;
    return &r->members;
}
