/* configuration.h - keeps the Raft configuration as of the applied index. */
#ifndef STATEMACHINE_CONFIGURATION_H
#define STATEMACHINE_CONFIGURATION_H

#include <base/err.h>
#include <base/slice.h>
#include <raft/raft.h>

struct statemachine;

MUST_CHECK enum err configuration_load(struct statemachine *sm);
/* Applies the RAFT_MEMBERS entry at `index`.  Returns ERR_FOREIGN, and changes nothing, if this
 * release cannot decode the payload. */
enum err configuration_apply(struct statemachine *sm, raft_index index, struct slice payload);
/* Changes the Raft address of member `id`.  Returns ERR_BAD_REQUEST if the configuration has no
 * such member.  Does nothing if no configuration is known yet. */
enum err configuration_set_address(struct statemachine *sm, raft_id id, struct slice raft_addr);

#endif
