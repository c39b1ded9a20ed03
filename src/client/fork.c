/* fork.c - keeps the library usable in the child of a fork, and keeps the child from harming the
 * parent's connections.
 *
 * fork(2) copies only the calling thread, so a lock that another thread holds would stay locked in
 * the child.  A fork therefore waits until no thread holds the lock of a `struct holdfast` or runs
 * inside libcurl, whose TLS library has locks of its own.  That wait is short, because a thread
 * that is waiting for the network does not hold up a fork.
 *
 * The child never frees the connections that it has inherited, because libcurl would then end their
 * TLS sessions for the parent too.  Instead, the child replaces each of their descriptors by an
 * unconnected socket.  The child can then neither use the parent's connections nor keep them open.
 *
 * Simply closing a descriptor would let an unrelated file get its number.  If the application
 * forked from a callback, the library call that resumes in the child could write to that file. */
#include <client/fork.h>

#include <base/arithmetic.h>
#include <base/os/clock.h>
#include <base/os/tcp.h>
#include <client/buffer.h>
#include <client/curl_handles.h>
#include <client/handle.h>

#include <fcntl.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

/* While a request waits for the network, it checks at least this often whether the application has
 * cancelled it. */
enum { POLL_MS = 1000 };

/* These two locks keep a fork from happening while a thread is inside libcurl.  Threads hold
 * `in_curl` for reading while they are inside libcurl, and the forking thread locks it for writing.
 * The forking thread holds `gate` while it waits, so that new readers cannot starve it. */
static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER;
static pthread_rwlock_t in_curl = PTHREAD_RWLOCK_INITIALIZER;
/* The fork depth: a child's value is its parent's plus one.  It needs no lock, because only a new
 * child changes it, while that child has just one thread. */
static unsigned generation;
/* In the child of a fork, the idle connections inherited from the parent.  This list keeps them
 * reachable, so that leak checkers do not report them. */
static struct connection *abandoned;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* Protects `handles` and `sockets`. */
static struct holdfast *handles;
/* A uint64_t for each file descriptor: the socket_id of this library's socket, or 0.
 *
 * libcurl 7.88 to 8.1 does not call close_socket when it abandons a connection attempt (curl's pull
 * request 11439).  So a descriptor in this table may belong to the application by now. */
static struct buffer sockets;

/* Returns a number that tells the socket `fd` from others, or 0 if `fd` is no socket. */
static uint64_t socket_id(int fd)
{
    struct stat about;
    return fstat(fd, &about) == 0 && S_ISSOCK(about.st_mode) ? (uint64_t)about.st_ino + 1 : 0;
}

static void before_fork(void)
{
    pthread_mutex_lock(&gate);
    pthread_rwlock_wrlock(&in_curl);
    pthread_mutex_lock(&lock);
    for (struct holdfast *db = handles; db != NULL; db = db->next)
        pthread_mutex_lock(&db->lock);
}

static void unlock_handles(void)
{
    for (struct holdfast *db = handles; db != NULL; db = db->next)
        pthread_mutex_unlock(&db->lock);
    pthread_mutex_unlock(&lock);
    pthread_mutex_unlock(&gate);
}

static void in_parent(void)
{
    unlock_handles();
    pthread_rwlock_unlock(&in_curl);
}

/* In the child of a fork, replaces the inherited socket `fd` by an unconnected socket.
 *
 * It is safe to set FD_CLOEXEC in a separate step, because the child has no other thread that could
 * call exec in between. */
static void disconnect(int fd)
{
    close(fd); /* Close first, in case the process has no free descriptor for the new socket. */
    int dead = socket(AF_UNIX, SOCK_DGRAM, 0);
    if (dead >= 0 && dead != fd) {
        dup2(dead, fd);
        close(dead);
    }
    fcntl(fd, F_SETFD, FD_CLOEXEC);
    fcntl(fd, F_SETFL, O_NONBLOCK);
}

static void in_child(void)
{
    generation++;
    const uint64_t *ids = (const void *)sockets.data;
    for (size_t fd = 0; fd < sockets.size / sizeof *ids; fd++)
        if (ids[fd] != 0 && ids[fd] == socket_id((int)fd))
            disconnect((int)fd);
    sockets.size = 0;
    for (struct holdfast *db = handles; db != NULL; db = db->next) {
        while (db->idle != NULL) {
            struct connection *idle = db->idle;
            db->idle = idle->next;
            idle->next = abandoned;
            abandoned = idle;
        }
        db->n_idle = 0;
        /* Empty the child's list of the idempotency keys of finished requests.  The parent has the
         * same list, and will notify the cluster that it can forget those keys, so the child need
         * not. */
        db->n_done = 0;
        /* The parent also removes the leftovers.  The list stays, so that handle_close frees it. */
        db->n_leftovers = 0;
        db->cleaner_state = CLEANER_NONE;
    }
    unlock_handles();
    /* The parent took the write lock `in_curl` before the fork.  The child cannot unlock it,
     * because only the locking thread may do so, and that thread has a new id in the child.  So
     * initialize the lock again. */
    in_curl = (pthread_rwlock_t)PTHREAD_RWLOCK_INITIALIZER;
}

bool fork_init(void)
{
    return pthread_atfork(before_fork, in_parent, in_child) == 0;
}

unsigned fork_generation(void)
{
    return generation;
}

void fork_block(void)
{
    pthread_mutex_lock(&gate);
    pthread_rwlock_rdlock(&in_curl);
    pthread_mutex_unlock(&gate);
}

void fork_allow(void)
{
    pthread_rwlock_unlock(&in_curl);
}

void fork_add_handle(struct holdfast *db)
{
    pthread_mutex_lock(&lock);
    db->next = handles;
    handles = db;
    pthread_mutex_unlock(&lock);
}

void fork_remove_handle(struct holdfast *db)
{
    pthread_mutex_lock(&lock);
    struct holdfast **link = &handles;
    while (*link != db)
        link = &(*link)->next;
    *link = db->next;
    pthread_mutex_unlock(&lock);
}

/* Sets the entry of `fd` in `sockets`.  Returns false if there was no memory for it. */
static bool mark_socket(int fd, uint64_t id)
{
    size_t at = (size_t)fd * sizeof id;
    pthread_mutex_lock(&lock);
    sockets.failed = false;
    while (id != 0 && sockets.size <= at && !sockets.failed)
        buffer_add(&sockets, &(uint64_t){ 0 }, sizeof id);
    bool fits = at < sockets.size;
    if (fits)
        memcpy(sockets.data + at, &id, sizeof id);
    pthread_mutex_unlock(&lock);
    return fits;
}

static curl_socket_t open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
    (void)arg, (void)purpose;
#ifdef SOCK_CLOEXEC
    int fd = socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
#else
    int fd = socket(address->family, address->socktype, address->protocol);
    fcntl(fd, F_SETFD, FD_CLOEXEC);
#endif
    if (fd < 0)
        return CURL_SOCKET_BAD;
    tcp_setup_client(fd);
    if (mark_socket(fd, socket_id(fd)))
        return fd;
    close(fd);
    return CURL_SOCKET_BAD;
}

static int close_socket(void *arg, curl_socket_t fd)
{
    (void)arg;
    mark_socket(fd, 0);
    return close(fd);
}

CURLcode fork_perform(CURLM *multi, CURL *curl, const struct cancel *cancel,
                      const uint64_t *deadline_ms)
{
    unsigned began = generation;
    int running = 0, queued;
    CURLcode result = CURLE_OK;
    curl_easy_setopt(curl, CURLOPT_OPENSOCKETFUNCTION, open_socket);
    curl_easy_setopt(curl, CURLOPT_CLOSESOCKETFUNCTION, close_socket);
    fork_block();
    CURLMcode code = curl_multi_add_handle(multi, curl);
    while (code == CURLM_OK && result == CURLE_OK) {
        code = curl_multi_perform(multi, &running);
        if (code != CURLM_OK || running == 0)
            break;
        uint64_t left_ms = saturating_sub(*deadline_ms, clock_boot_ms());
        fork_allow();
        code = curl_multi_poll(multi, NULL, 0, (int)min_u64(left_ms, POLL_MS), NULL);
        if ((cancel != NULL && cancel->wanted(cancel->arg)) || fork_is_inherited(began))
            result = CURLE_ABORTED_BY_CALLBACK;
        else if (left_ms == 0)
            result = CURLE_OPERATION_TIMEDOUT;
        fork_block();
    }
    const CURLMsg *done = curl_multi_info_read(multi, &queued);
    if (done != NULL)
        result = done->data.result;
    else if (result == CURLE_OK)
        result = CURLE_OUT_OF_MEMORY;
    curl_multi_remove_handle(multi, curl);
    fork_allow();
    return result;
}
