/* demo.c - `holdfast demo`: starts a cluster on this machine with one command.
 *
 * By default, it prints commands to try, serves a web page that shows the cluster, and restarts
 * killed nodes until Ctrl-C. */
#include <cli/demo/demo.h>

#include <base/config/command_line.h>
#include <base/config/flags.h>
#include <base/encoding/text.h>
#include <cli/demo/demo_cluster.h>
#include <cli/demo/demo_tour.h>
#include <cli/demo/playground.h>
#include <cli/session/interrupt.h>

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

enum { FIRST_LEADER_WITHIN_MS = 20000, RESTART_AFTER_S = 3 };

struct demo_flags {
    bool tour, witness;
    const char *dir;
    uint64_t nodes, port;
};

#define AT(member) .at = offsetof(struct demo_flags, member)

static const struct flag flag_table[] = {
    { "tour", NULL, "write, read, kill the leader, show that nothing is lost, and exit", flag_true,
      AT(tour) },
    { "dir", "DIR", "keep the data in DIR (default: a temporary directory)", flag_path, AT(dir) },
    { "nodes", "N", "number of nodes", flag_count, AT(nodes), .fallback = "3", .min = 1,
      .max = DEMO_NODES_MAX },
    { "port", "N", "the first node's port (default: 8001 if it is free)", flag_count, AT(port),
      .min = 1025, .max = UINT16_MAX - DEMO_RAFT_PORT_OFFSET - DEMO_NODES_MAX },
    { "witness", NULL, "make the last node a witness, which votes but has no data", flag_true,
      AT(witness) },
    { .name = NULL },
};

static const struct usage usage = {
    .arguments = "",
    .summary = "runs a cluster on this machine until Ctrl-C, and prints commands to try",
    .flags = flag_table,
};

/* Prints example commands for the client.  They name this executable by its full path, because it
 * may not be installed. */
static void print_client_lines(const struct demo *demo)
{
    char program[DEMO_PATH_MAX] = "";
    if (readlink("/proc/self/exe", program, sizeof program - 1) <= 0)
        strcpy(program, "holdfast");
    fputs("  export HOLDFAST_ENDPOINTS=localhost:", stdout);
    for (unsigned i = 0; i < demo->n_nodes; i++)
        printf("%s%u", i > 0 ? "," : "", demo->nodes[i].http_port);
    printf("\n  %s put greeting hello\n  %s status\n", SHELL_PATH(program), SHELL_PATH(program));
}

static void print_lines_to_try(const struct demo *demo, unsigned leader)
{
    const struct demo_node *last = &demo->nodes[demo->n_nodes - 1];
    const struct demo_node *last_with_data = last->witness ? last - 1 : last;
    const char *first = demo->nodes[0].url, *other = last_with_data->url;
    printf("\nThe cluster is running; %s leads.  Any node%s accepts any request:\n\n",
           demo->nodes[leader].name, last->witness ? " with data" : "");
    for (unsigned i = 0; i < demo->n_nodes; i++)
        printf("  %s  %s   process %d, its log is in %s\n", demo->nodes[i].name, demo->nodes[i].url,
               (int)demo->nodes[i].pid, demo->nodes[i].log_path);
    if (last->witness)
        printf("\n%s is the witness: it votes, but has no data.\n", last->name);
    if (demo->page != NULL)
        printf("\nWatch Raft work, and kill nodes, in a browser:\n\n  %s\n", demo->page);
    puts("\nTry in another terminal:\n");
    print_client_lines(demo);
    printf("  curl -X PUT %s/kv/hello -d '{\"value\":\"world\"}'\n"
           "  curl %s/kv/hello\n"
           "  curl -X DELETE %s/kv/hello\n"
           "  curl %s/cluster/info\n"
           "  curl %s/status\n"
           "  mdb_stat -a %s/node1/state\n"
           "  mdb_dump -p -s keys %s/node1/state   # a write can take 20 s to show here\n"
           "  kill -9 %d        # the leader: see which node takes over\n\n"
           "Ctrl-C stops the cluster.\n",
           first, other, first, first, other, SHELL_PATH(demo->dir), SHELL_PATH(demo->dir),
           (int)demo->nodes[leader].pid);
    fflush(stdout);
}

/* ---- supervising the nodes until Ctrl-C
 *
 * A node that another program has killed stays down for a few seconds, so the user can watch the
 * others react, and is then restarted.  A node that was killed on the web page stays down until the
 * user starts it there. */

struct watch {
    struct demo *demo;
    struct event_base *base;
    struct event *signals, *restart;
};

static void on_signal(evutil_socket_t fd, short what, void *arg)
{
    const struct timeval downtime = { .tv_sec = RESTART_AFTER_S };
    struct watch *watch = arg;
    struct signalfd_siginfo signal;
    (void)what;
    if (read(fd, &signal, sizeof signal) != sizeof signal)
        return;
    if (signal.ssi_signo != SIGCHLD) {
        event_base_loopbreak(watch->base);
    } else if (demo_reap(watch->demo) > 0) {
        printf("Killed nodes are restarted in %d seconds.\n", RESTART_AFTER_S);
        fflush(stdout);
        event_add(watch->restart, &downtime);
    }
}

static void on_restart(evutil_socket_t fd, short what, void *arg)
{
    struct watch *watch = arg;
    (void)fd, (void)what;
    for (unsigned i = 0; i < watch->demo->n_nodes; i++) {
        struct demo_node *node = &watch->demo->nodes[i];
        if (node->pid == 0 && node->killed && demo_start_node(watch->demo, i))
            printf("%s was restarted as process %d.\n", node->name, (int)node->pid);
    }
    fflush(stdout);
}

static bool supervise(struct demo *demo, struct event_base *base, const sigset_t *watched)
{
    struct watch watch = { .demo = demo, .base = base };
    int fd = signalfd(-1, watched, SFD_CLOEXEC);
    watch.signals = fd < 0 ? NULL : event_new(base, fd, EV_READ | EV_PERSIST, on_signal, &watch);
    watch.restart = event_new(base, -1, 0, on_restart, &watch);
    bool ok = watch.signals != NULL && watch.restart != NULL &&
              event_add(watch.signals, NULL) == 0 && event_base_dispatch(base) == 0;
    if (watch.signals != NULL)
        event_free(watch.signals);
    if (watch.restart != NULL)
        event_free(watch.restart);
    if (fd >= 0)
        close(fd);
    return ok;
}

static bool start(struct demo *demo, int *leader)
{
    printf("Starting %s; the data is in %s\n", COUNTED(demo->n_nodes, "node"), demo->dir);
    for (unsigned i = 0; i < demo->n_nodes; i++)
        if (!demo_start_node(demo, i))
            return false;
    *leader = demo_wait_leader(demo, FIRST_LEADER_WITHIN_MS);
    return *leader >= 0;
}

static bool run(struct demo *demo, const struct demo_flags *flags, const sigset_t *watched)
{
    int leader;
    if (!demo_open(demo, flags->dir, (unsigned)flags->nodes, (unsigned)flags->port))
        return false;
    demo->nodes[demo->n_nodes - 1].witness = flags->witness;
    setenv("HOLDFAST_TEST_ADDRESSES_ARE_NEW", "1", 1); /* The founders need not listen first. */
    if (flags->tour)
        return start(demo, &leader) && demo_tour(demo);
    /* Give the nodes a long election timeout, unless the user has set HOLDFAST_ELECTION_TIMEOUT.
     * The long timeout gives the user time to watch an election, and to write to an isolated leader
     * before it steps down. */
    setenv("HOLDFAST_ELECTION_TIMEOUT", "1000-2000ms", 0);
    struct event_base *base = event_base_new();
    struct playground *playground = base != NULL ? playground_new(base, demo) : NULL;
    bool ok = (playground == NULL || demo_add_network(demo)) && start(demo, &leader);
    if (ok) {
        print_lines_to_try(demo, (unsigned)leader);
        ok = base != NULL && supervise(demo, base, watched);
        puts("\nStopping.");
    }
    playground_free(playground);
    if (base != NULL)
        event_base_free(base);
    demo->page = NULL;
    return ok;
}

int demo_command(int argc, char **argv)
{
    struct demo_flags flags = { 0 };
    int status = command_read(&usage, &argc, argv, &flags);
    if (status != COMMAND_CONTINUE)
        return status;
    if (flags.dir != NULL && (flags.dir[0] == '\0' || strlen(flags.dir) >= DEMO_PATH_MAX - 64))
        return usage_error("--dir: the path must be 1 to %d bytes", DEMO_PATH_MAX - 65);
    if (flags.tour && flags.nodes < 3)
        return usage_error("--tour kills a node: it needs --nodes=3 or more");
    if (flags.witness && flags.nodes < 3)
        return usage_error("a witness decides between two nodes: it needs --nodes=3 or more");
    /* Block the termination signals and SIGCHLD, because the demo receives them synchronously,
     * through signalfd or sigpending.  Each child process unblocks them again before it executes a
     * node. */
    sigset_t watched;
    sigemptyset(&watched);
    interrupt_add_signals(&watched);
    sigaddset(&watched, SIGCHLD);
    sigprocmask(SIG_BLOCK, &watched, NULL);

    static struct demo demo;
    bool ok = run(&demo, &flags, &watched);
    demo_close(&demo, ok);
    return ok ? COMMAND_OK : COMMAND_FAILED;
}
