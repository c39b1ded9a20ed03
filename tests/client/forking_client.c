/* forking_client.c - a user of libholdfast that forks, for test_fork.py.
 *
 *     forking-client URL CACERT SCENARIO */
#include <client/handle.h>

#include <arpa/inet.h>
#include <err.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define CHECK(condition) ((condition) ? (void)0 : errx(1, "line %d: %s", __LINE__, #condition))

static struct holdfast *db;
static struct holdfast_options options = HOLDFAST_OPTIONS_INIT;
static const char *url;
static pid_t child = -1;

static enum holdfast_error error_of(struct holdfast_result *result)
{
    enum holdfast_error error = result->error;
    holdfast_result_free(result);
    return error;
}

static void write_and_read(struct holdfast *handle, int times)
{
    char key[32];
    snprintf(key, sizeof key, "c/%d", (int)getpid());
    while (times-- > 0) {
        CHECK(error_of(holdfast_put(handle, holdfast_text(key), holdfast_text(key), NULL)) ==
              HOLDFAST_OK);
        struct holdfast_result *r = holdfast_get(handle, holdfast_text(key), NULL);
        CHECK(r->error == HOLDFAST_OK && strcmp(r->kvs->value.data, key) == 0);
        holdfast_result_free(r);
    }
}

/* The sum of the local ports of this process's connections. */
static unsigned ports(void)
{
    unsigned sum = 0;
    for (int fd = 3; fd < 256; fd++) {
        struct sockaddr_in address = { 0 };
        socklen_t size = sizeof address;
        if (getsockname(fd, (struct sockaddr *)&address, &size) == 0 &&
            address.sin_family == AF_INET)
            sum += ntohs(address.sin_port);
    }
    return sum;
}

static void end_child(void)
{
    if (child == 0) {
        holdfast_close(db);
        _exit(0);
    }
    int status;
    CHECK(waitpid(child, &status, 0) == child && status == 0);
}

/* The application's descriptors get the numbers of sockets that have failed to connect. */
static void timeouts(void)
{
    struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr = { htonl(INADDR_LOOPBACK) } };
    socklen_t size = sizeof address;
    int deaf = socket(AF_INET, SOCK_STREAM, 0), filler = socket(AF_INET, SOCK_STREAM, 0);
    int pairs[4][2];
    CHECK(deaf >= 0 && filler >= 0);
    CHECK(bind(deaf, (struct sockaddr *)&address, size) == 0 &&
          getsockname(deaf, (struct sockaddr *)&address, &size) == 0);
    /* This connection fills the backlog, so that the library's attempts time out. */
    CHECK(listen(deaf, 0) == 0 && connect(filler, (struct sockaddr *)&address, size) == 0);
    char node[32], byte;
    snprintf(node, sizeof node, "http://127.0.0.1:%d", ntohs(address.sin_port));
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.node = node;
    call.timeout_ms = 500;
    CHECK(error_of(holdfast_get(db, holdfast_text("key"), &call)) != HOLDFAST_OK);
    for (int i = 0; i < 4; i++)
        CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pairs[i]) == 0);
    if ((child = fork()) == 0)
        for (int i = 0; i < 4; i++)
            CHECK(write(pairs[i][0], "x", 1) == 1 && read(pairs[i][1], &byte, 1) == 1);
    end_child();
}

static void connections(void)
{
    write_and_read(db, 1);
    unsigned before = ports();
    for (int times = 0; times <= 20; times += 20) { /* the first child only closes the handle */
        if ((child = fork()) == 0)
            CHECK(ports() == 0 && db->n_done == 0);
        write_and_read(db, times);
        end_child();
        write_and_read(db, 1);
        CHECK(before > 0 && ports() == before);
    }
}

static void locks(void)
{
    struct holdfast_lease_options lasting = HOLDFAST_LEASE_OPTIONS_INIT;
    struct holdfast_lease *lock, *second;
    lasting.ttl_ms = 3600 * 1000;
    CHECK(error_of(holdfast_lease_open(db, &lasting, &lock)) == HOLDFAST_OK);
    if ((child = fork()) == 0)
        CHECK(error_of(holdfast_lease_close(lock)) == HOLDFAST_FORKED);
    end_child();
    CHECK(error_of(holdfast_lease_close(lock)) == HOLDFAST_OK); /* it still existed */
    CHECK(error_of(holdfast_lock(db, holdfast_text("c-lock"), &lasting, &lock)) == HOLDFAST_OK);
    if ((child = fork()) == 0) {
        CHECK(holdfast_lease_left_ms(lock) == 0);
        CHECK(error_of(holdfast_lease_close(lock)) == HOLDFAST_FORKED);
    }
    end_child();
    CHECK(error_of(holdfast_lock(db, holdfast_text("c-lock"), NULL, &second)) ==
          HOLDFAST_CONDITION_FAILED);
    CHECK(holdfast_lease_left_ms(lock) > 0 && error_of(holdfast_lease_close(lock)) == HOLDFAST_OK);
}

/* Forks at the first of three changes.  Two are already there, and the third comes later. */
static bool on_change(void *arg, const struct holdfast_change *change)
{
    size_t *seen = arg;
    CHECK(child != 0);
    *seen += change->n_events;
    if (*seen == 1 && child < 0 && (child = fork()) != 0) {
        end_child();
        CHECK(error_of(holdfast_put(db, holdfast_text("c-watched"), holdfast_text(""), NULL)) ==
              HOLDFAST_OK);
    }
    return *seen < 3;
}

static void watches(void)
{
    size_t seen = 0;
    struct holdfast_watch watch = { .size = sizeof watch,
                                    .key = holdfast_text("c-watched"),
                                    .from_revision = 1,
                                    .changed = on_change,
                                    .arg = &seen };
    for (int i = 0; i < 2; i++)
        CHECK(error_of(holdfast_put(db, watch.key, holdfast_text(""), NULL)) == HOLDFAST_OK);
    enum holdfast_error error = error_of(holdfast_watch(db, &watch, NULL));
    CHECK(error == (child == 0 ? HOLDFAST_FORKED : HOLDFAST_OK));
    write_and_read(db, 1);
    if (child == 0)
        end_child();
}

/* Forks while the request waits in the queue, and cancels it in the child. */
static bool cancel_in_child(void *holder)
{
    struct holdfast_range queue = { .size = sizeof queue, .prefix = holdfast_text("c-queue/") };
    if (child < 0) {
        struct holdfast_result *r = holdfast_list(db, &queue, NULL);
        size_t n = r->n_kvs;
        holdfast_result_free(r);
        if (n == 2 && (child = fork()) != 0) {
            end_child();
            CHECK(error_of(holdfast_lease_close(holder)) == HOLDFAST_OK);
        }
    }
    return child == 0;
}

static void waiters(void)
{
    struct holdfast_lease_options o = { .size = sizeof o,
                                        .ttl_ms = 3600 * 1000,
                                        .wait_ms = 600 * 1000 };
    struct holdfast_lease *lock;
    CHECK(error_of(holdfast_lock(db, holdfast_text("c-queue"), &o, &lock)) == HOLDFAST_OK);
    o.cancelled = cancel_in_child;
    o.arg = lock;
    struct holdfast_result *r = holdfast_lock(db, holdfast_text("c-queue"), &o, &lock);
    CHECK(r->error == (child == 0 ? HOLDFAST_FORKED : HOLDFAST_OK));
    if (child == 0)
        end_child();
    holdfast_result_free(r);
    CHECK(error_of(holdfast_lease_close(lock)) == HOLDFAST_OK);
}

static atomic_bool stop;

/* Spends its time in TLS handshakes, and with the handle's mutex. */
static void *keep_busy(void *holds_mutex)
{
    while (!stop) {
        struct holdfast *other;
        if (holds_mutex != NULL) {
            pthread_mutex_lock(&db->lock);
            usleep(1000);
            pthread_mutex_unlock(&db->lock);
            usleep(1000);
        } else {
            CHECK(holdfast_open(url, &options, &other, NULL) == HOLDFAST_OK);
            CHECK(error_of(holdfast_status(other, NULL)) == HOLDFAST_OK);
            holdfast_close(other);
        }
    }
    return NULL;
}

static void threads(void)
{
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__) /* a fork keeps their locks */
    pthread_t busy[2];
    const char *forks = getenv("HOLDFAST_FORKS");
    for (int i = 0; i < 2; i++)
        CHECK(pthread_create(&busy[i], NULL, keep_busy, i == 0 ? db : NULL) == 0);
    for (int i = forks != NULL ? atoi(forks) : 10; i > 0; i--) {
        if ((child = fork()) == 0) {
            alarm(options.timeout_ms / 1000);
            write_and_read(db, 1);
        }
        end_child();
    }
    stop = true;
    for (int i = 0; i < 2; i++)
        pthread_join(busy[i], NULL);
#endif
    (void)keep_busy;
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*run)(void);
    } scenarios[] = {
        { "connections", connections }, { "timeouts", timeouts }, { "locks", locks },
        { "watches", watches },         { "waiters", waiters },   { "threads", threads }
    };
    CHECK(argc == 4);
    url = argv[1];
    options.cacert = argv[2][0] != '\0' ? argv[2] : NULL;
    options.timeout_ms = 120 * 1000;
    CHECK(holdfast_open(url, &options, &db, NULL) == HOLDFAST_OK);
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++) {
        if (strcmp(argv[3], scenarios[i].name) == 0) {
            scenarios[i].run();
            puts("passed");
        }
    }
    holdfast_close(db);
    return 0;
}
