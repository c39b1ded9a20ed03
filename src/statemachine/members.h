/* members.h - stores the name and addresses that each member has announced. */
#ifndef STATEMACHINE_MEMBERS_H
#define STATEMACHINE_MEMBERS_H

#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>
#include <wire/command/command.h>

struct statemachine;

MUST_CHECK enum err members_load(struct statemachine *sm);
void members_fini(struct statemachine *sm);
/* Stores a member's announcement of its name and addresses.  `command` is the encoded
 * COMMAND_ANNOUNCE, and `member` is its decoded content.  Returns ERR_TOO_LARGE if MEMBERS_MAX
 * other members are stored already. */
enum err members_announce(struct statemachine *sm, const struct member_info *member,
                          struct slice command);
void members_forget(struct statemachine *sm, raft_id id);

#endif
