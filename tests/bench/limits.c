/* Measures the machine's own limits, as a baseline for the benchmarks.
 *
 *   limits sync DIRECTORY SECONDS              fdatasync after appending 512 bytes
 *   limits commit DIRECTORY SECONDS ENTRIES    LMDB, full synchronous commit of entries of 256 B
 *   limits reads FILE SECONDS READERS          random pages of 4 KiB, past the page cache
 *   limits echo PORT                           evhttp: 30 bytes for any request; until SIGTERM
 *
 * The first two print one line: p50_us=... p99_us=... rate=...; `reads` one for each reader. */
#include <base/clock.h>
#include <base/histogram.h>

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <fcntl.h>
#include <lmdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { VALUE_SIZE = 256, APPEND_SIZE = 512, PAGE = 4096 };

static struct histogram took;

static void fail(const char *what)
{
    perror(what);
    exit(1);
}

static void must(int code, const char *what)
{
    if (code == 0)
        return;
    fprintf(stderr, "%s: %s\n", what, mdb_strerror(code));
    exit(1);
}

/* Calls `once` again and again, and prints how long it took. */
static void measure(double seconds, void (*once)(void *arg), void *arg)
{
    uint64_t began = clock_monotonic_us(), end = began + (uint64_t)(seconds * 1e6), now = began;
    while (now < end) {
        uint64_t before = now;
        once(arg);
        now = clock_monotonic_us();
        histogram_add(&took, now - before);
    }
    printf("p50_us=%llu p99_us=%llu rate=%.1f\n",
           (unsigned long long)histogram_quantile(&took, 500),
           (unsigned long long)histogram_quantile(&took, 990),
           (double)took.count / ((double)(now - began) / 1e6));
}

static void sync_once(void *arg)
{
    static const char bytes[APPEND_SIZE];
    int fd = *(int *)arg;
    if (write(fd, bytes, sizeof bytes) != (ssize_t)sizeof bytes || fdatasync(fd) != 0)
        fail("fdatasync");
}

static void measure_sync(const char *directory, double seconds)
{
    char path[4096];
    snprintf(path, sizeof path, "%s/sync-%d", directory, (int)getpid());
    int fd = open(path, O_CREAT | O_WRONLY | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0)
        fail(path);
    measure(seconds, sync_once, &fd);
    close(fd);
    unlink(path);
}

struct log {
    MDB_env *env;
    MDB_dbi dbi;
    size_t next;
    unsigned entries;
};

static void commit_once(void *arg)
{
    static char value[VALUE_SIZE];
    struct log *log = arg;
    MDB_txn *txn;
    must(mdb_txn_begin(log->env, NULL, 0, &txn), "mdb_txn_begin");
    for (unsigned i = 0; i < log->entries; i++) {
        MDB_val key = { sizeof log->next, &log->next }, data = { sizeof value, value };
        must(mdb_put(txn, log->dbi, &key, &data, MDB_APPEND), "mdb_put");
        log->next++;
    }
    must(mdb_txn_commit(txn), "mdb_txn_commit");
}

static void measure_commit(const char *directory, double seconds, unsigned entries)
{
    char path[4096], file[4200];
    struct log log = { .entries = entries };
    MDB_txn *txn;
    snprintf(path, sizeof path, "%s/commit-%d", directory, (int)getpid());
    if (mkdir(path, 0700) != 0)
        fail(path);
    must(mdb_env_create(&log.env), "mdb_env_create");
    must(mdb_env_set_mapsize(log.env, (size_t)16 << 30), "mdb_env_set_mapsize");
    must(mdb_env_set_maxdbs(log.env, 1), "mdb_env_set_maxdbs");
    must(mdb_env_open(log.env, path, MDB_NOTLS, 0600), path);
    must(mdb_txn_begin(log.env, NULL, 0, &txn), "mdb_txn_begin");
    must(mdb_dbi_open(txn, "log", MDB_CREATE | MDB_INTEGERKEY, &log.dbi), "mdb_dbi_open");
    must(mdb_txn_commit(txn), "mdb_txn_commit");
    measure(seconds, commit_once, &log);
    mdb_env_close(log.env);
    snprintf(file, sizeof file, "%s/data.mdb", path);
    unlink(file);
    snprintf(file, sizeof file, "%s/lock.mdb", path);
    unlink(file);
    rmdir(path);
}

struct pages {
    int fd;
    long n;
};

static void read_once(void *arg)
{
    static _Alignas(PAGE) char page[PAGE];
    struct pages *pages = arg;
    if (pread(pages->fd, page, PAGE, random() % pages->n * PAGE) != PAGE)
        fail("pread");
}

static void measure_reads(const char *path, double seconds, unsigned readers)
{
    struct pages pages = { .fd = open(path, O_RDONLY | O_DIRECT) };
    if (pages.fd < 0 || (pages.n = lseek(pages.fd, 0, SEEK_END) / PAGE) <= 0)
        fail(path);
    for (unsigned i = 1; i <= readers; i++) {
        if (fork() == 0) {
            srandom(i);
            measure(seconds, read_once, &pages);
            exit(0);
        }
    }
    while (wait(NULL) > 0)
        continue;
}

static void answer(struct evhttp_request *request, void *arg)
{
    struct evbuffer *body = evbuffer_new();
    (void)arg;
    evbuffer_add(body, "{\"this answer has\":\"30 bytes\"}", 30);
    evhttp_send_reply(request, 200, "OK", body);
    evbuffer_free(body);
}

static void serve_echo(const char *port)
{
    struct event_base *base = event_base_new();
    struct evhttp *http = evhttp_new(base);
    evhttp_set_gencb(http, answer, NULL);
    if (evhttp_bind_socket(http, "127.0.0.1", (uint16_t)atoi(port)) != 0)
        fail("evhttp_bind_socket");
    event_base_dispatch(base);
}

int main(int argc, char **argv)
{
    signal(SIGPIPE, SIG_IGN);
    if (argc == 4 && strcmp(argv[1], "sync") == 0)
        measure_sync(argv[2], atof(argv[3]));
    else if (argc == 5 && strcmp(argv[1], "commit") == 0)
        measure_commit(argv[2], atof(argv[3]), (unsigned)atoi(argv[4]));
    else if (argc == 5 && strcmp(argv[1], "reads") == 0)
        measure_reads(argv[2], atof(argv[3]), (unsigned)atoi(argv[4]));
    else if (argc == 3 && strcmp(argv[1], "echo") == 0)
        serve_echo(argv[2]);
    else
        return fputs("usage: limits sync DIRECTORY SECONDS | commit DIRECTORY SECONDS ENTRIES | "
                     "reads FILE SECONDS READERS | echo PORT\n",
                     stderr),
               2;
    return 0;
}
