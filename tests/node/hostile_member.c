/* Impersonates a stopped member, with its identity and address, and sends messages that no
 * correct node would send:
 *
 *     hostile-member DATA-DIR FRAMES SEED [--lies] [--cluster-key-file=FILE]
 *
 * It sends to all other founding members, and ends FRAMES frames after it has first heard from one.
 * Then it prints what it has sent, and why it was refused. */
#include "tests/node/hostile_peer.h"

#include <base/config/values.h>
#include <base/error_text.h>
#include <base/log.h>
#include <base/panic.h>
#include <peer/peer.h>
#include <storage/datadir/data_directory.h>
#include <storage/directory_identity.h>
#include <storage/meta_table.h>
#include <storage/storage.h>
#include <tls/tls.h>

#include <event2/event.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TICK_US = 2000, FRAMES_MAX = 12, DAMAGED_IN = 300, REASONS_MAX = 16 };

struct program {
    struct event_base *base;
    struct hostile hostile;
    struct network *network;
    uint64_t sent, bodies, refused, frames_left;
    char reasons[REASONS_MAX][ERROR_TEXT_MAX];
    uint32_t n_reasons;
};

static void die(const char *what, const char *why)
{
    fprintf(stderr, "hostile-member: %s: %s\n", what, why);
    exit(1);
}

/* ---- receiving */

static enum verdict on_body(void *arg, const struct envelope *envelope, struct blob *body,
                            struct slice frames, struct refusal *refusal)
{
    struct program *p = arg;
    struct hostile *h = &p->hostile;
    (void)body, (void)refusal;
    for (uint32_t i = 0; i < h->n_ids; i++)
        if (h->ids[i] == envelope->from)
            h->incarnations[i] = raft_incarnation_of(envelope->incarnation);
    p->bodies++;
    hostile_observe(h, frames);
    return VERDICT_ACCEPTED;
}

static void on_unreachable(void *arg, raft_id peer, enum lane lane)
{
    (void)arg, (void)peer, (void)lane;
}

static void on_refused(void *arg, raft_id peer, const struct refusal *refusal)
{
    const char *why = refusal->why.text;
    struct program *p = arg;
    (void)peer;
    p->refused++;
    for (uint32_t i = 0; i < p->n_reasons; i++)
        if (strcmp(p->reasons[i], why) == 0)
            return;
    if (p->n_reasons < REASONS_MAX)
        snprintf(p->reasons[p->n_reasons++], ERROR_TEXT_MAX, "%s", why);
}

/* ---- sending */

static struct blob *damage(struct hostile *h, struct blob *frame)
{
    struct blob *damaged = blob_copy(blob_slice(frame));
    damaged->data[hostile_random(h, damaged->size)] ^= (unsigned char)(1u << hostile_random(h, 8));
    blob_unref(frame);
    return damaged;
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct program *p = arg;
    struct hostile *h = &p->hostile;
    (void)fd, (void)what;
    for (uint64_t n = hostile_random(h, FRAMES_MAX); n > 0 && h->n_ids > 1; n--) {
        raft_id to = h->ids[1 + hostile_random(h, h->n_ids - 1)];
        struct blob *frame = hostile_frame(h, to);
        if (hostile_random(h, DAMAGED_IN) == 0)
            frame = damage(h, frame);
        p->network->ops->send(p->network, to, (enum lane)hostile_random(h, LANES), frame);
        p->sent++;
        if (p->bodies > 0 && p->frames_left > 0)
            p->frames_left--;
    }
    if (p->frames_left == 0)
        event_base_loopbreak(p->base);
}

/* ---- setup */

static struct tls *open_tls(const char *key_file)
{
    struct error_text why;
    if (key_file == NULL)
        return NULL;
    struct tls *tls = tls_new(&(struct tls_files){ .cluster_key = key_file }, &why);
    if (tls == NULL)
        die(key_file, why.text);
    return tls;
}

static struct transport *join(struct program *p, const struct identity *own, const char *key_file)
{
    struct transport_config config = { .cluster = own->cluster,
                                       .self = own->id,
                                       .connect_timeout_ms = 1000,
                                       .response_timeout_ms = 5000,
                                       .tls = open_tls(key_file) };
    struct transport *transport;
    struct error_text message;
    memcpy(config.incarnation, own->incarnation, INCARNATION_SIZE);
    if (transport_new(p->base, &config, own->raft_addr, &transport, &message) != OK)
        die(own->raft_addr, message.text);
    p->network = transport_network(transport);
    return transport;
}

/* Registers the founding members as peers. */
static void add_peers(struct program *p, const struct identity *own, uint64_t seed)
{
    char members[META_TEXT_MAX], *rest = members;
    raft_id ids[HOSTILE_IDS] = { own->id };
    uint32_t n = 1;
    snprintf(members, sizeof members, "%s", own->members);
    for (const char *address; (address = strsep(&rest, ",")) != NULL && n < HOSTILE_IDS;) {
        if (strcmp(address, own->raft_addr) == 0)
            continue;
        ids[n] = id_of_address(address);
        p->network->ops->set_peer(p->network, ids[n++], address);
    }
    hostile_init(&p->hostile, seed, ids, n);
}

static struct event *add_timer(struct program *p, event_callback_fn fn, short flags, long us)
{
    struct timeval span = { us / 1000000, us % 1000000 };
    struct event *event = event_new(p->base, -1, flags, fn, p);
    if (event == NULL || event_add(event, &span) != 0)
        die("libevent", "no timer");
    return event;
}

int main(int argc, char **argv)
{
    static struct program p;
    struct identity own;
    struct error_text message;
    const char *key_file = NULL;
    bool lies = false;
    if (argc < 4)
        die("usage", "hostile-member DATA-DIR FRAMES SEED [--lies] [--cluster-key-file=FILE]");
    for (int i = 4; i < argc; i++) {
        if (strcmp(argv[i], "--lies") == 0)
            lies = true;
        else if (strncmp(argv[i], "--cluster-key-file=", 19) == 0)
            key_file = argv[i] + 19;
    }
    if (data_directory_identity(argv[1], &own, &message) != OK)
        die(argv[1], message.text);
    signal(SIGPIPE, SIG_IGN);
    log_set_level(LOG_LEVEL_ERROR);
    p.base = event_base_new();
    struct transport *transport = join(&p, &own, key_file);
    add_peers(&p, &own, strtoull(argv[3], NULL, 10));
    p.hostile.lies = lies;
    p.frames_left = strtoull(argv[2], NULL, 10);
    struct network_events events = {
        .on_body = on_body, .on_unreachable = on_unreachable, .on_refused = on_refused, .arg = &p
    };
    transport_start(transport, &events);
    struct event *tick = add_timer(&p, on_tick, EV_PERSIST, TICK_US);
    event_base_dispatch(p.base);
    event_free(tick);
    printf("sent %llu frames, heard %llu bodies, was refused %llu times\n",
           (unsigned long long)p.sent, (unsigned long long)p.bodies, (unsigned long long)p.refused);
    for (uint32_t i = 0; i < p.n_reasons; i++)
        printf("refused: %s\n", p.reasons[i]);
    return 0;
}
