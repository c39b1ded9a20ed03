/* stranger_queue.c - reads the sockets of strangers, but only for a short time in each loop
 * iteration. */
#include <http/stranger_queue.h>

#include <base/os/clock.h>
#include <base/panic.h>
#include <http/http.h>

#include <netinet/in.h>
#include <string.h>
#include <sys/param.h>

enum {
    /* In each iteration of the event loop, reading from untrusted connections gets a time budget:
     * the time that the loop has just spent on other work, divided by OTHER_WORK_DIVISOR, and at
     * most TURN_MAX_US.  At least one connection is read, however small the budget. */
    OTHER_WORK_DIVISOR = 2,
    TURN_MAX_US = 5000,
};

/* Hashes a source address to an index into the queue's `buckets`.  An IPv6 host can use any address
 * of its /64 network, so only that prefix is hashed. */
static unsigned bucket_of(const struct sockaddr *source)
{
    const uint64_t fibonacci_multiplier = UINT64_C(0x9e3779b97f4a7c15);
    uint64_t key = 0;
    if (source->sa_family == AF_INET)
        key = ntohl(((const struct sockaddr_in *)(const void *)source)->sin_addr.s_addr);
    else if (source->sa_family == AF_INET6)
        memcpy(&key, &((const struct sockaddr_in6 *)(const void *)source)->sin6_addr, sizeof key);
    return (unsigned)((key * fibonacci_multiplier) >> (64 - STRANGER_BUCKET_BITS));
}

void stranger_init(struct stranger *stranger, const struct sockaddr *source, void *owner)
{
    *stranger = (struct stranger){ .owner = owner, .bucket = bucket_of(source) };
}

static void request_turn(struct stranger_queue *queue)
{
    queue->turn_requested_us = clock_monotonic_us();
    require_memory(event_add(queue->turn, &(struct timeval){ 0 }) == 0);
}

void stranger_queue_add(struct stranger_queue *queue, struct stranger *stranger)
{
    ASSERT(!stranger->is_waiting);
    stranger->is_waiting = true;
    TAILQ_INSERT_TAIL(&queue->buckets[stranger->bucket], stranger, entry);
    queue->n_waiting++;
    if (queue->n_waiting == 1)
        request_turn(queue);
}

void stranger_queue_remove(struct stranger_queue *queue, struct stranger *stranger)
{
    if (!stranger->is_waiting)
        return;
    stranger->is_waiting = false;
    TAILQ_REMOVE(&queue->buckets[stranger->bucket], stranger, entry);
    queue->n_waiting--;
}

/* Removes and returns the next connection to serve.  The buckets are visited round-robin, skipping
 * empty ones.  At least one connection must be waiting. */
static struct stranger *take_next(struct stranger_queue *queue)
{
    struct stranger *stranger = NULL;
    while (stranger == NULL) {
        stranger = TAILQ_FIRST(&queue->buckets[queue->next_bucket]);
        queue->next_bucket = (queue->next_bucket + 1) % STRANGER_BUCKETS;
    }
    stranger_queue_remove(queue, stranger);
    return stranger;
}

/* Serves waiting connections until the time for this loop iteration is used up.  The work for one
 * connection cannot be interrupted, so the last one served may overrun that time. */
static void on_turn(evutil_socket_t fd, short what, void *arg)
{
    struct stranger_queue *queue = arg;
    (void)fd, (void)what;
    uint64_t start_us = clock_monotonic_us();
    uint64_t other_work_us = start_us - queue->turn_requested_us;
    uint64_t end_us = start_us + MIN(other_work_us / OTHER_WORK_DIVISOR, (uint64_t)TURN_MAX_US);
    while (queue->n_waiting > 0) {
        queue->read_once(take_next(queue)->owner);
        if (clock_monotonic_us() >= end_us)
            break;
    }
    if (queue->n_waiting > 0)
        request_turn(queue);
}

void stranger_queue_init(struct stranger_queue *queue, struct event_base *base,
                         stranger_read_fn *read_once)
{
    *queue = (struct stranger_queue){ .read_once = read_once };
    for (unsigned i = 0; i < STRANGER_BUCKETS; i++)
        TAILQ_INIT(&queue->buckets[i]);
    /* Serve the queued connections after the API's clients, but do not let busy clients starve the
     * queue.  The clients' sockets have the lowest priority too.  libevent runs a timer with that
     * priority and no delay after the ready sockets, but in the same loop iteration. */
    queue->turn = http_event_new(base, PRIORITY_LOWEST, -1, 0, on_turn, queue);
}

void stranger_queue_fini(struct stranger_queue *queue)
{
    ASSERT(queue->n_waiting == 0);
    event_free(queue->turn);
}
