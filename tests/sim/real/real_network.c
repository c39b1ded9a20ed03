/* real_network.c - the network between the nodes: bodies of frames, as HTTP would carry them. */
#include "tests/sim/real/real.h"

#include <inttypes.h>
#include <stdlib.h>

static void net_send(struct network *network, raft_id to, enum lane lane, struct blob *frame)
{
    struct real_node *m = (struct real_node *)network;
    struct real_world *w = real_world();
    if (!real_exists(w, to)) {
        blob_unref(frame);
        return;
    }
    struct real_outgoing *out = &m->out[real_slot(w, to)][lane];
    if (w->now_us >= m->flood_us + 100000) {
        m->flood_us = w->now_us;
        m->flood_frames = 0;
    }
    MUST(++m->flood_frames < REAL_FLOOD_FRAMES,
         "I13: n%u sends a flood of frames, %u in a tenth of a second", m->self + 1,
         m->flood_frames);
    real_check_frame(w, m->self, real_slot(w, to), frame);
    if (out->n == REAL_FRAMES_MAX)
        blob_unref(frame);
    else
        out->frames[out->n++] = frame;
    m->woken = true; /* leaves at the end of the turn */
}

static void net_set_peer(struct network *network, raft_id id, const char *address)
{
    (void)network, (void)id, (void)address;
}

static void net_forget_peer(struct network *network, raft_id id)
{
    (void)network, (void)id;
}

/* Each frame is on its way already. */
static void net_flush(struct network *network)
{
    (void)network;
}

static const struct network_ops net_ops = { net_send, net_flush, net_set_peer, net_forget_peer,
                                            NULL };

void real_net_init(struct real_node *m)
{
    m->network.ops = &net_ops;
}

void real_forget_outgoing(struct real_node *m)
{
    for (uint32_t to = 0; to < SIM_NODES_MAX; to++)
        for (int lane = 0; lane < LANES; lane++)
            while (m->out[to][lane].n > 0)
                blob_unref(m->out[to][lane].frames[--m->out[to][lane].n]);
}

/* ---- packets */

static uint32_t packet_new(struct real_world *w, uint32_t from, uint32_t to, enum lane lane,
                           struct blob *body)
{
    uint32_t slot = w->free_packet;
    if (slot != UINT32_MAX) {
        w->free_packet = w->packets[slot].next_free;
    } else {
        slot = w->n_packets++;
        w->packets = memory_grow(w->packets, w->n_packets, sizeof *w->packets);
    }
    w->packets[slot] = (struct real_packet){ .body = blob_ref(body),
                                             .from = from,
                                             .to = to,
                                             .lane = lane,
                                             .boot_id = w->node[from].boot_id };
    return slot;
}

void real_drop_packet(struct real_world *w, uint32_t packet)
{
    blob_unref(w->packets[packet].body);
    w->packets[packet].body = NULL;
    w->packets[packet].next_free = w->free_packet;
    w->free_packet = packet;
}

void real_net_end(struct real_world *w)
{
    for (uint32_t i = 0; i < w->n_packets; i++)
        blob_unref(w->packets[i].body);
    w->n_packets = 0;
    for (uint32_t i = 0; i < SIM_NODES_MAX; i++) {
        blob_unref(w->node[i].forward.body);
        blob_unref(w->node[i].question.body);
        w->node[i].forward.body = w->node[i].question.body = NULL;
    }
}

/* ---- posting */

static struct blob *make_body(struct real_world *w, struct real_node *m, uint32_t to,
                              struct real_outgoing *out)
{
    struct envelope envelope = { .cluster = m->identity.cluster,
                                 .from = m->identity.id,
                                 .to = w->peers[to].id,
                                 .n_frames = out->n,
                                 .cluster_version = real_versions_supported(m->self) };
    memcpy(envelope.incarnation, m->identity.incarnation, INCARNATION_SIZE);
    size_t size = ENVELOPE_SIZE;
    for (uint32_t i = 0; i < out->n; i++)
        size += out->frames[i]->size;
    struct blob *body = blob_new(size);
    envelope_encode(&envelope, body->data);
    unsigned char *at = body->data + ENVELOPE_SIZE;
    for (uint32_t i = 0; i < out->n; i++) {
        memcpy(at, out->frames[i]->data, out->frames[i]->size);
        at += out->frames[i]->size;
        blob_unref(out->frames[i]);
    }
    out->n = 0;
    return body;
}

static void post(struct real_world *w, uint32_t from, uint32_t to, enum lane lane)
{
    struct sim_random *r = &w->random;
    const struct real_options *o = &w->options;
    struct blob *body = make_body(w, &w->node[from], to, &w->node[from].out[to][lane]);
    uint64_t earliest =
        machine_arrival_us(&w->machine, w->now_us, body->size, &w->busy_until[from][to]);
    uint64_t at = earliest + sim_between(r, 50, w->healed ? 4000 : o->delay_us);
    if (!w->healed && sim_chance(r, o->late)) {
        at += sim_below(r, o->late_us);
        w->coverage[REAL_LATE]++;
    }
    if (at < w->delayed_until[from][to])
        at = w->delayed_until[from][to];
    if (lane == LANE_BULK)
        at = max_u64(at, w->node[to].lags_until_us);
    if (w->keeps_order)
        at = w->last_arrival_us[from][to][lane] = max_u64(at, w->last_arrival_us[from][to][lane]);
    uint32_t packet = packet_new(w, from, to, lane, body);
    sim_heap_add(&w->heap, at, REAL_DELIVER, packet, 0, 0);
    if (!w->healed && sim_chance(r, o->duplicate)) {
        at = earliest + sim_between(r, 50, 10 * o->delay_us);
        w->packets[packet].doubled = true;
        packet = packet_new(w, from, to, lane, body);
        w->packets[packet].doubled = true;
        sim_heap_add(&w->heap, at, REAL_DELIVER, packet, 0, 0);
        w->coverage[REAL_DUPLICATED]++;
    }
    blob_unref(body);
}

/* A node leads again after a restart, and gets a copy of a write that was forwarded before.  Random
 * delays are hardly ever long enough for this. */
static void repeat_old_forward(struct real_world *w, struct real_node *m)
{
    struct real_packet *old = &m->forward;
    if (old->body == NULL || old->boot_id == m->boot_id || m->node == NULL ||
        m->node->role != RAFT_LEADER)
        return;
    uint32_t packet = packet_new(w, old->from, old->to, old->lane, old->body);
    w->packets[packet].doubled = true;
    sim_heap_add(&w->heap, w->now_us + 50, REAL_DELIVER, packet, 0, 0);
    w->coverage[REAL_OLD_FORWARDS]++;
    blob_unref(old->body);
    old->body = NULL;
}

void real_post_all(struct real_world *w, uint32_t i)
{
    if (!w->healed)
        repeat_old_forward(w, &w->node[i]);
    for (uint32_t to = 0; to < w->options.n; to++)
        for (int lane = 0; lane < LANES; lane++)
            if (w->node[i].out[to][lane].n > 0)
                post(w, i, to, (enum lane)lane);
}

/* ---- arriving */

static void lose(struct real_world *w, uint32_t number)
{
    struct real_packet packet = w->packets[number];
    const struct real_node *sender = &w->node[packet.from];
    blob_ref(packet.body);
    real_drop_packet(w, number);
    w->coverage[REAL_LOST]++;
    bool reported = w->healed || sim_chance(&w->random, w->options.unreachable);
    /* a connection that was refused: what should have gone over it certainly did not */
    bool unsent =
        !packet.doubled && packet.boot_id == sender->boot_id && sim_below(&w->random, 2) == 0;
    w->coverage[REAL_UNSENT] += reported && unsent;
    if (reported)
        real_unreachable(w, packet.from, w->peers[packet.to].id, packet.lane,
                         unsent ? packet.body : NULL);
    blob_unref(packet.body);
}

static void remember_request(struct real_node *m, const struct real_packet *packet)
{
    static struct frame_scratch scratch;
    struct slice frames =
        slice_of(packet->body->data + ENVELOPE_SIZE, packet->body->size - ENVELOPE_SIZE);
    struct frame first;
    if (m->node->role != RAFT_LEADER || frame_decode(&frames, &scratch, &first) != OK ||
        (first.type != FRAME_FORWARD && first.type != FRAME_READ_INDEX))
        return;
    struct real_packet *last = first.type == FRAME_FORWARD ? &m->forward : &m->question;
    blob_unref(last->body);
    *last = *packet;
    last->boot_id = m->boot_id;
    blob_ref(packet->body);
}

static void receive(struct real_world *w, struct real_packet packet)
{
    struct envelope envelope;
    const char *why = "";
    MUST(envelope_decode(blob_slice(packet.body), &envelope, &why) == OK, "a bad envelope: %s",
         why);
    TRACE("%10" PRIu64 "  n%u <- n%u lane=%d frames=%u bytes=%zu", w->now_us, packet.to + 1,
          packet.from + 1, (int)packet.lane, envelope.n_frames, packet.body->size);
    envelope.raft_addr = w->peers[packet.from].raft_addr;
    real_body(w, packet.to, &envelope, packet.body);
}

void real_repeat_old_question(struct real_world *w, uint32_t i)
{
    const struct real_node *m = &w->node[i];
    if (w->healed || m->question.body == NULL || !real_is_up(w, i) || m->paused ||
        m->node->role != RAFT_LEADER || m->node->term >= w->led)
        return;
    w->coverage[REAL_OLD_QUESTIONS]++;
    receive(w, m->question);
}

void real_arrive(struct real_world *w, uint32_t number)
{
    struct real_packet packet = w->packets[number];
    if (real_split_answers(w, &packet) || w->cut[packet.from][packet.to] ||
        !real_is_up(w, packet.to) || (!w->healed && sim_chance(&w->random, w->options.loss))) {
        lose(w, number);
        return;
    }
    if (w->node[packet.to].paused) { /* waits in the socket */
        sim_heap_add(&w->heap, w->now_us + 5000, REAL_DELIVER, number, 0, 0);
        return;
    }
    blob_ref(packet.body);
    real_drop_packet(w, number);
    remember_request(&w->node[packet.to], &packet);
    receive(w, packet);
    blob_unref(packet.body);
}
