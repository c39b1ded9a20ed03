/* demo_cluster.c - manages the demo's nodes: chooses their ports and their directory, and starts,
 * kills and stops their processes.  Each node is this same executable, run as `holdfast server`,
 * and writes its log messages to NAME.log in the demo's directory. */
#include <cli/demo/demo_cluster.h>

#include <base/config/command_line.h>
#include <base/encoding/text.h>
#include <base/os/clock.h>
#include <base/os/shortage.h>
#include <cli/demo/demo_network.h>
#include <storage/datadir/directory_remove.h>

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    FIRST_HTTP_PORT = 8001,
    POLL_MS = 20,
    STOP_WITHIN_MS = 10000,
};

static bool print_error(const char *what, const char *which)
{
    return print_failure("demo: %s %s: %s", what, which, shortage_strerror(errno, which));
}

/* ---- ports */

/* Returns a new TCP socket that is bound to `address`, or -1 on failure. */
static int bind_to(const struct sockaddr *address, socklen_t size)
{
    int on = 1, fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return -1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (bind(fd, address, size) == 0)
        return fd;
    close(fd);
    return -1;
}

/* Returns true if the port is free on every address of localhost, both IPv4 and IPv6. */
static bool port_is_free(unsigned port)
{
    struct addrinfo hints = { .ai_socktype = SOCK_STREAM }, *found = NULL;
    char text[8];
    bool free = true;
    snprintf(text, sizeof text, "%u", port);
    if (getaddrinfo("localhost", text, &hints, &found) != 0)
        return false;
    for (const struct addrinfo *i = found; i != NULL; i = i->ai_next) {
        int fd = bind_to(i->ai_addr, i->ai_addrlen);
        free = free && (fd >= 0 || errno != EADDRINUSE);
        if (fd >= 0)
            close(fd);
    }
    freeaddrinfo(found);
    return free;
}

/* Returns a port that is in use and that nodes from the port `first` on would need, or 0. */
static unsigned find_taken_port(const struct demo *demo, unsigned first)
{
    for (unsigned port = first; port < first + demo->n_nodes; port++) {
        if (!port_is_free(port))
            return port;
        if (!port_is_free(port + DEMO_RAFT_PORT_OFFSET))
            return port + DEMO_RAFT_PORT_OFFSET;
    }
    return 0;
}

/* Lets the kernel choose a free port, and keeps a socket bound to it until the demo ends.  The
 * kernel then gives the port to no other process, so a node that was down for a while can listen on
 * it again.  Our socket does not block the node, because it has SO_REUSEADDR and never listens. */
static bool reserve_port(struct demo *demo, uint16_t *port)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    struct sockaddr *any = (struct sockaddr *)(void *)&address;
    socklen_t size = sizeof address;
    int fd = bind_to(any, size);
    if (fd < 0 || getsockname(fd, any, &size) != 0)
        return print_error("no free port on", "127.0.0.1");
    *port = ntohs(address.sin_port);
    demo->reserved_fds[demo->n_reserved++] = fd;
    return true;
}

bool demo_add_network(struct demo *demo)
{
    for (unsigned i = 0; i < demo->n_nodes; i++)
        if (!reserve_port(demo, &demo->nodes[i].listen_port))
            return false;
    demo->network = demo_network_new(demo);
    return demo->network != NULL;
}

/* Reads the ports that an earlier run saved in this directory.  They must be reused, because the
 * members know each other by their Raft addresses. */
static bool load_saved_ports(struct demo *demo, FILE *file, const char *path)
{
    unsigned n = 0, http, raft;
    while (fscanf(file, "%u %u", &http, &raft) == 2 && http <= UINT16_MAX && raft <= UINT16_MAX) {
        n++;
        if (n > demo->n_nodes)
            break;
        demo->nodes[n - 1].http_port = (uint16_t)http;
        demo->nodes[n - 1].raft_port = (uint16_t)raft;
    }
    if (n == demo->n_nodes)
        return true;
    return print_failure("demo: %s belongs to a cluster of a different size (%s, not %u): use "
                         "its size or another directory",
                         path, COUNTED(n, "node"), demo->n_nodes);
}

static bool choose_ports(struct demo *demo, unsigned asked)
{
    unsigned first = asked != 0 ? asked : FIRST_HTTP_PORT;
    demo->page_port = (uint16_t)(first - 1);
    char path[DEMO_PATH_MAX + 16];
    snprintf(path, sizeof path, "%s/ports", demo->dir);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        bool ok = load_saved_ports(demo, file, path);
        fclose(file);
        if (ok && asked != 0 && asked != demo->nodes[0].http_port)
            return print_failure("demo: the cluster in %s keeps its ports: use --port=%u or "
                                 "another directory",
                                 demo->dir, demo->nodes[0].http_port);
        return ok;
    }
    unsigned taken = find_taken_port(demo, first);
    if (taken != 0 && asked != 0)
        return print_failure("demo: port %u is in use: choose another --port", taken);
    for (unsigned i = 0; taken != 0 && i < demo->n_nodes; i++)
        if (!reserve_port(demo, &demo->nodes[i].http_port) ||
            !reserve_port(demo, &demo->nodes[i].raft_port))
            return false;
    file = fopen(path, "wxe");
    if (file == NULL)
        return print_error("cannot write", path);
    for (unsigned i = 0; i < demo->n_nodes; i++) {
        struct demo_node *node = &demo->nodes[i];
        if (taken == 0) {
            node->http_port = (uint16_t)(first + i);
            node->raft_port = (uint16_t)(first + DEMO_RAFT_PORT_OFFSET + i);
        }
        fprintf(file, "%u %u\n", node->http_port, node->raft_port);
    }
    return fclose(file) == 0 || print_error("cannot write", path);
}

/* ---- the directory */

static bool make_directory(struct demo *demo, const char *dir)
{
    if (dir != NULL) {
        snprintf(demo->dir, sizeof demo->dir, "%s", dir);
        return mkdir(demo->dir, 0777) == 0 || errno == EEXIST ||
               print_error("cannot create", demo->dir);
    }
    const char *temporary = getenv("TMPDIR");
    if (temporary == NULL || temporary[0] == '\0' || strlen(temporary) > DEMO_PATH_MAX - 64)
        temporary = "/tmp";
    snprintf(demo->dir, sizeof demo->dir, "%s/holdfast-demo-XXXXXX", temporary);
    if (mkdtemp(demo->dir) == NULL)
        return print_error("cannot create a directory in", temporary);
    demo->dir_is_temporary = true;
    return true;
}

bool demo_open(struct demo *demo, const char *dir, unsigned n_nodes, unsigned port)
{
    memset(demo, 0, sizeof *demo);
    demo->n_nodes = n_nodes;
    if (!make_directory(demo, dir) || !choose_ports(demo, port))
        return false;
    char endpoints[DEMO_NODES_MAX * HOLDFAST_URL_MAX] = "", message[HOLDFAST_MESSAGE_MAX];
    for (unsigned i = 0; i < n_nodes; i++) {
        struct demo_node *node = &demo->nodes[i];
        snprintf(node->name, sizeof node->name, "node%u", i + 1);
        snprintf(node->url, sizeof node->url, "http://localhost:%u", node->http_port);
        char path[sizeof node->log_path];
        snprintf(path, sizeof path, "%s/node%u.log", demo->dir, i + 1);
        memcpy(node->log_path, path, sizeof path);
        text_append(endpoints, sizeof endpoints, ",", node->url);
    }
    if (holdfast_open(endpoints, NULL, &demo->db, message) == HOLDFAST_OK)
        return true;
    return print_failure("demo: %s", message);
}

/* ---- processes */

/* Runs in the child after fork: redirects the output to the node's log, and executes the node. */
[[noreturn]] static void exec_node(const struct demo_node *node, char **argv, pid_t parent)
{
    /* Give the node its own process group, so that Ctrl-C reaches only the demo, which then stops
     * the nodes cleanly.  If the demo is killed instead, the kernel sends SIGTERM to the node. */
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    int log = open(node->log_path, O_WRONLY | O_CREAT | O_APPEND, 0666);
    int nothing = open("/dev/null", O_RDONLY);
    if (log >= 0 && nothing >= 0 && getppid() == parent) {
        dup2(nothing, STDIN_FILENO);
        dup2(log, STDOUT_FILENO);
        dup2(log, STDERR_FILENO);
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execv("/proc/self/exe", argv);
    }
    _exit(127);
}

bool demo_start_node(struct demo *demo, unsigned i)
{
    struct demo_node *node = &demo->nodes[i];
    char id[32], raft[64], http[64], http_listen[64], dir[DEMO_PATH_MAX + 16],
        peers[DEMO_NODES_MAX * 24] = "--peers=", origin[64], listen[64];
    snprintf(id, sizeof id, "--id=%s", node->name);
    snprintf(raft, sizeof raft, "--raft-addr=localhost:%u", node->raft_port);
    snprintf(http, sizeof http, "--http-addr=localhost:%u", node->http_port);
    /* Overrides HOLDFAST_HTTP_LISTEN, which the container image sets. */
    snprintf(http_listen, sizeof http_listen, "--http-listen=localhost:%u", node->http_port);
    snprintf(dir, sizeof dir, "--data-dir=%s", demo->dir);
    for (unsigned j = 0; j < demo->n_nodes; j++) {
        size_t used = strlen(peers);
        if (j != i)
            snprintf(peers + used, sizeof peers - used, "%slocalhost:%u",
                     peers[used - 1] == '=' ? "" : ",", demo->nodes[j].raft_port);
    }
    char program[] = "holdfast", command[] = "server", witness[] = "--witness";
    char *argv[] = { program, command, id,   raft, http, http_listen,
                     dir,     peers,   NULL, NULL, NULL, NULL };
    char **optional = &argv[8];
    if (node->witness)
        *optional++ = witness;
    if (demo->page != NULL) {
        snprintf(origin, sizeof origin, "--allow-origin=%s", demo->page);
        *optional++ = origin;
        snprintf(listen, sizeof listen, "--raft-listen=127.0.0.1:%u", node->listen_port);
        *optional = listen;
    }

    /* Flush before the fork, or the child would inherit a copy of the buffered output. */
    fflush(NULL);
    pid_t parent = getpid(), pid = fork();
    if (pid < 0)
        return print_error("cannot start", node->name);
    if (pid == 0)
        exec_node(node, argv, parent);
    node->pid = pid;
    node->killed = node->paused = false;
    return true;
}

void demo_pause_node(struct demo *demo, unsigned i, bool paused)
{
    struct demo_node *node = &demo->nodes[i];
    if (node->pid != 0 && kill(node->pid, paused ? SIGSTOP : SIGCONT) == 0)
        node->paused = paused;
}

void demo_kill_node(struct demo *demo, unsigned i)
{
    struct demo_node *node = &demo->nodes[i];
    if (node->pid == 0)
        return;
    kill(node->pid, SIGKILL);
    waitpid(node->pid, NULL, 0);
    node->pid = 0;
}

static void show_end_of_log(const struct demo_node *node)
{
    FILE *file = fopen(node->log_path, "re");
    if (file == NULL)
        return;
    enum { LINES = 5, LINE = 400 };
    char last[LINES][LINE];
    unsigned n = 0;
    while (fgets(last[n % LINES], LINE, file) != NULL)
        n++;
    for (unsigned i = n > LINES ? n - LINES : 0; i < n; i++)
        fprintf(stderr, "    %s", last[i % LINES]);
    fclose(file);
}

unsigned demo_reap(struct demo *demo)
{
    unsigned ended = 0;
    for (unsigned i = 0; i < demo->n_nodes; i++) {
        struct demo_node *node = &demo->nodes[i];
        int status;
        if (node->pid == 0 || waitpid(node->pid, &status, WNOHANG) != node->pid)
            continue;
        node->pid = 0;
        node->killed = WIFSIGNALED(status);
        ended++;
        fprintf(stderr, "%s %s %d; the end of %s:\n", node->name,
                node->killed ? "was killed by signal" : "exited with status",
                node->killed ? WTERMSIG(status) : WEXITSTATUS(status), node->log_path);
        show_end_of_log(node);
    }
    return ended;
}

struct holdfast_result *demo_status(struct demo *demo, unsigned i)
{
    if (demo->nodes[i].pid == 0)
        return NULL;
    struct holdfast_call call = HOLDFAST_CALL_INIT;
    call.timeout_ms = 1000;
    call.node = demo->nodes[i].url;
    struct holdfast_result *result = holdfast_status(demo->db, &call);
    if (result->error == HOLDFAST_OK && result->status != NULL)
        return result;
    holdfast_result_free(result);
    return NULL;
}

bool demo_interrupted(void)
{
    sigset_t pending;
    return sigpending(&pending) == 0 &&
           (sigismember(&pending, SIGINT) == 1 || sigismember(&pending, SIGTERM) == 1 ||
            sigismember(&pending, SIGHUP) == 1 || sigismember(&pending, SIGQUIT) == 1);
}

int demo_wait_leader(struct demo *demo, uint64_t within_ms)
{
    uint64_t deadline = clock_monotonic_ms() + within_ms;
    while (clock_monotonic_ms() < deadline) {
        if (demo_reap(demo) > 0 || demo_interrupted())
            return -1;
        for (unsigned i = 0; i < demo->n_nodes; i++) {
            struct holdfast_result *reported = demo_status(demo, i);
            bool leads = reported != NULL && strcmp(reported->status->state, "leader") == 0;
            holdfast_result_free(reported);
            if (leads)
                return (int)i;
        }
        usleep(POLL_MS * 1000);
    }
    fprintf(stderr, "holdfast: demo: no leader within %llu ms\n", (unsigned long long)within_ms);
    return -1;
}

/* ---- shutdown */

static void stop_all(struct demo *demo)
{
    for (unsigned i = 0; i < demo->n_nodes; i++)
        if (demo->nodes[i].pid != 0) {
            demo_pause_node(demo, i, false);
            kill(demo->nodes[i].pid, SIGTERM);
        }
    uint64_t deadline = clock_monotonic_ms() + STOP_WITHIN_MS;
    for (unsigned i = 0; i < demo->n_nodes; i++) {
        struct demo_node *node = &demo->nodes[i];
        while (node->pid != 0 && clock_monotonic_ms() < deadline) {
            if (waitpid(node->pid, NULL, WNOHANG) == node->pid)
                node->pid = 0;
            else
                usleep(POLL_MS * 1000);
        }
        demo_kill_node(demo, i);
    }
}

void demo_close(struct demo *demo, bool ok)
{
    stop_all(demo);
    demo_network_free(demo->network);
    holdfast_close(demo->db);
    for (unsigned i = 0; i < demo->n_reserved; i++)
        close(demo->reserved_fds[i]);
    demo->n_reserved = 0;
    if (demo->dir[0] == '\0')
        return;
    if (!demo->dir_is_temporary || !ok) {
        printf("The data is kept in %s\n", demo->dir);
        return;
    }
    errno = temporary_directory_remove(demo->dir);
    if (errno == 0)
        printf("The data in %s was removed; use --dir DIR to keep it.\n", demo->dir);
    else
        print_error("cannot remove all of", demo->dir);
}
