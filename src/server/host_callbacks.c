/* host_callbacks.c - the server's implementation of struct node_host. */
#include <server/host_callbacks.h>

#include <admission/admission.h>
#include <api/api.h>
#include <auth/auth.h>
#include <base/err.h>
#include <base/error_text.h>
#include <base/log.h>
#include <base/os/clock.h>
#include <base/panic.h>
#include <node/op.h>
#include <node/situation.h>
#include <peer/refusal.h>
#include <server/bootstrap/rejoin.h>
#include <server/bootstrap/rejoin_advice.h>
#include <server/loop.h>
#include <server/process.h>
#include <server/shutdown.h>
#include <storage/datadir/fence_file.h>

/* The time limit for the shutdown of a node that was removed from its cluster. */
enum { REMOVED_STOP_MS = 1000 };

/* Returns the process that contains `arg`.  `arg` is the argument of a node_host callback, and
 * points to `process->loop`. */
static struct process *process_of(void *arg)
{
    void *process = (char *)arg - offsetof(struct process, loop);
    return process;
}

static void on_refused(void *arg, const struct refusal *refusal)
{
    const struct process *process = process_of(arg);
    const char *by =
        process->node != NULL ? node_address(process->node, process->refused_by) : NULL;
    /* For a duplicate, --replace would remove the other process from the cluster. */
    if (refusal->kind != REFUSED_DUPLICATE)
        server_advise(process, SITUATION_REFUSED, by);
    panic(EXIT_STATUS_REFUSED, "the cluster refuses this node: %s", refusal->why.text);
}

static void on_fenced(void *arg, const char *raft_addr)
{
    struct process *process = process_of(arg);
    struct error_text why;
    if (process->directory != NULL && fence_file_write(process->path, raft_addr, &why) != OK)
        log_warn("the fence is recorded only in the log", "why=\"%s\"", why.text);
    server_advise(process, SITUATION_FENCED, raft_addr);
}

static void on_unfenced(void *arg)
{
    struct process *process = process_of(arg);
    struct error_text why;
    if (process->directory != NULL && fence_file_remove(process->path, &why) != OK)
        log_warn("holdfast recover will take this node for a fenced one", "why=\"%s\"", why.text);
}

/* Called when the node learns that it was removed from its cluster.  Begins a graceful shutdown. */
static void on_removed(void *arg, const char *why)
{
    struct process *process = process_of(arg);
    if (process->options.rejoin && process->shutdown == NULL) {
        server_note_removal(process);
        shutdown_begin(process, REMOVED_STOP_MS);
        return;
    }
    log_warn("this node was removed from the cluster and is stopping; keep its data directory "
             "until holdfast doctor finds the cluster healthy",
             "why=\"%s\"", why);
    server_advise(process, SITUATION_REMOVED, NULL);
    if (process->shutdown == NULL)
        shutdown_begin(process, REMOVED_STOP_MS);
}

static void on_damaged(void *, enum err err)
{
    panic(err == ERR_IO ? EXIT_STATUS_IO : EXIT_STATUS_CORRUPT,
          "the state cannot be read: %s; the next start checks it, and repairs it from another "
          "member; if that fails, " DAMAGE_ADVICE,
          err_text(err));
}

static bool is_root(void *arg, const struct credential *credential)
{
    return admission_is_root(process_of(arg)->admission, credential, clock_monotonic_ms());
}

static void unseal(void *arg, struct credential *credential, const struct auth_token *stored)
{
    admission_unseal(process_of(arg)->admission, credential, stored, clock_wall_ms());
}

static void forget_identities(void *arg)
{
    admission_forget_identities(process_of(arg)->admission);
}

static void on_identity_changed(void *arg, const struct auth_limits *identity)
{
    admission_set_identity(process_of(arg)->admission, identity);
}

static void on_traced(void *arg, const struct op *op, uint64_t took_us)
{
    if (process_of(arg)->tracer != NULL)
        api_trace_forwarded(process_of(arg)->tracer, op, took_us);
}

struct node_host host_callbacks(struct process *process)
{
    struct node_host host = loop_host(&process->loop);
    host.refused = on_refused;
    host.removed = on_removed;
    host.fenced = on_fenced;
    host.unfenced = on_unfenced;
    host.damaged = on_damaged;
    host.is_root = is_root;
    host.unseal = unseal;
    host.forget_identities = forget_identities;
    host.identity_changed = on_identity_changed;
    host.traced = on_traced;
    return host;
}
