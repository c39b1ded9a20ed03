/* receive.h - the entry point for all messages from other servers. */
#ifndef RAFT_RECEIVE_H
#define RAFT_RECEIVE_H

#include <raft/raft.h>

/* Handles the event RAFT_RECV.  `entries` is used only if `msg` is an append.  Returns
 * RAFT_INVALID, and changes nothing, if the message is malformed or violates the protocol. */
enum raft_status on_message(struct raft *r, const struct raft_msg *msg,
                            const struct raft_entry *entries);

#endif
