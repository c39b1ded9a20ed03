/* counting_client.c - a user of libholdfast, for test_exactly_once.py.
 *
 *     counting-client ENDPOINTS add KEY N    adds 1, N times; prints how many requests that took
 *     counting-client ENDPOINTS lock KEY N   the same by a get and a put, under a lock
 *     counting-client ENDPOINTS hold KEY MS  binds KEY to a lease, and reports its loss */
#include <holdfast/client.h>

#include <err.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>

static unsigned long attempts;

static void must(struct holdfast_result *r)
{
    if (r->error != HOLDFAST_OK)
        errx(1, "%s (%s)", r->message, holdfast_outcome_name(r->outcome));
    attempts += r->attempts;
    holdfast_result_free(r);
}

static void add_under_lock(struct holdfast *db, struct holdfast_bytes key)
{
    static uint64_t last_token;
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    struct holdfast_lease *lock;
    char next[24] = "1";
    options.ttl_ms = 3600 * 1000; /* a lock that is orphaned by a cut would stop the test */
    options.wait_ms = HOLDFAST_WAIT_FOREVER;
    must(holdfast_lock(db, key, &options, &lock));
    if (holdfast_lease_token(lock) <= last_token)
        errx(1, "the fencing token did not grow");
    last_token = holdfast_lease_token(lock);
    struct holdfast_result *r = holdfast_get(db, key, NULL);
    if (r->error == HOLDFAST_OK)
        snprintf(next, sizeof(next), "%ld", atol(r->kvs[0].value.data) + 1);
    holdfast_result_free(r);
    must(holdfast_put(db, key, holdfast_text(next), NULL));
    must(holdfast_lease_close(lock));
}

static void lost(void *semaphore, bool revoked)
{
    puts(revoked ? "revoked" : "not renewed");
    sem_post(semaphore);
}

static void hold(struct holdfast *db, struct holdfast_bytes key, uint64_t ttl_ms)
{
    struct holdfast_lease_options options = HOLDFAST_LEASE_OPTIONS_INIT;
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    struct holdfast_lease *lease;
    sem_t is_lost;
    sem_init(&is_lost, 0, 0);
    options.ttl_ms = ttl_ms;
    options.lost = lost;
    options.arg = &is_lost;
    must(holdfast_lease_open(db, &options, &lease));
    call.lease = holdfast_lease_id(lease);
    must(holdfast_put(db, key, key, &call));
    puts(call.lease);
    sem_wait(&is_lost);
    holdfast_result_free(holdfast_lease_close(lease));
}

int main(int argc, char **argv)
{
    struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
    struct holdfast *db;
    options.timeout_ms = 120 * 1000;
    if (argc != 5 || holdfast_open(argv[1], &options, &db, NULL) != HOLDFAST_OK)
        errx(2, "usage: counting-client ENDPOINTS add|lock|hold KEY NUMBER");
    setlinebuf(stdout);
    const struct holdfast_op add = { .type = HOLDFAST_OP_ADD, .key = holdfast_text(argv[3]) };
    unsigned long n = strtoul(argv[4], NULL, 10);
    if (strcmp(argv[2], "hold") == 0)
        hold(db, add.key, n);
    for (unsigned long i = 0; strcmp(argv[2], "add") == 0 && i < n; i++)
        must(holdfast_batch(db, &add, 1, NULL));
    for (unsigned long i = 0; strcmp(argv[2], "lock") == 0 && i < n; i++)
        add_under_lock(db, add.key);
    printf("%lu\n", attempts);
    holdfast_close(db);
    return 0;
}
