/* queries.h - performs a client's read on the state machine, after reads.c has waited until the
 * state is recent enough. */
#ifndef NODE_REQUESTS_READS_QUERIES_H
#define NODE_REQUESTS_READS_QUERIES_H

#include <base/err.h>
#include <node/op.h>
#include <node/shared/node_private.h>

/* Performs the read `op`, whose permissions the caller has checked.  Returns true if the read has
 * ended, with its error code in `*err`.  Returns false if the caller must call again later.
 *
 * Pass NULL for `work` in the first call.  A small read normally ends in that call.  A larger read
 * needs further calls, with a budget of processor time in `*work`.  The function subtracts what it
 * spends. */
bool query_state(struct node *node, struct op *op, uint64_t *work, enum err *err);
/* Returns true if the read `op` compares the clock with the state's times, and cannot do so yet. */
bool query_waits_for_clock(const struct node *node, const struct op *op);
/* Returns true if `err` is no answer for the client.  Either the read has met an overdue key, or it
 * asked for the present, and has lost its view: a snapshot may bring a shorter history. */
bool query_must_begin_again(const struct op *op, enum err err);
/* Returns true if there is an overdue key that the read `op` must not see. */
bool query_has_overdue_keys(struct node *node, struct op *op);
/* Returns the bytes of results that an unfinished read has collected so far. */
size_t query_bytes(const struct op *op);

#endif
