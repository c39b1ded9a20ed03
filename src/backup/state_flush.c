/* state_flush.c - passes the write buffer to the store's writer thread, and polls for the end of
 * that flush. */
#include <backup/state_flush.h>

#include <raft/raft.h>

#include <unistd.h>

enum { FLUSH_BYTES = 8 * 1024 * 1024, FLUSH_POLL_US = 1000 };

static void on_flushed(void *sm, struct state_job *job)
{
    statemachine_flushed(sm, job);
}

static enum err wait_for_flush(struct statemachine *sm, struct state_store *state)
{
    struct state_stats stats;
    while (statemachine_is_flushing(sm)) {
        usleep(FLUSH_POLL_US);
        state->ops->drain(state, on_flushed, sm);
        state->ops->stats(state, &stats);
        if (stats.space.blocked)
            return ERR_NO_SPACE;
    }
    return OK;
}

static enum err begin_flush(struct statemachine *sm, struct state_store *state)
{
    raft_index applied;
    enum err err = wait_for_flush(sm, state);
    struct state_job *job = err == OK ? statemachine_seal(sm, &applied) : NULL;
    if (job != NULL)
        state->ops->submit(state, job);
    return err;
}

enum err state_flush_if_due(struct statemachine *sm, struct state_store *state)
{
    struct buffer_usage open, sealed;
    statemachine_buffer_usage(sm, &open, &sealed);
    return open.bytes >= FLUSH_BYTES || statemachine_needs_flush_now(sm) ? begin_flush(sm, state)
                                                                         : OK;
}

enum err state_flush_all(struct statemachine *sm, struct state_store *state)
{
    enum err err = begin_flush(sm, state);
    return err == OK ? wait_for_flush(sm, state) : err;
}
