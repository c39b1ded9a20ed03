/* protections.h - keeps a restored or recovered node from serving data without the
 * authentication that its former cluster required. */
#ifndef SERVER_DIRECTORY_PROTECTIONS_H
#define SERVER_DIRECTORY_PROTECTIONS_H

#include <base/error_text.h>
#include <server/options/options.h>
#include <statemachine/statemachine.h>

#include <stdbool.h>
#include <stdint.h>

/* Returns which protections these options make mandatory (authentication of clients, TLS between
 * nodes), as bits of enum recorded_protection. */
uint64_t server_protections(const struct options *options);
/* Returns the protections that the state `sm` needs in addition to the `given` ones. */
uint64_t server_lacking_protections(uint64_t given, const struct statemachine *sm);
/* Checks that a node with these options may serve the restored or recovered state `sm`.  Returns
 * false, with a message in `why`, if the state's original cluster required
 * authentication and these options would leave the data unprotected. */
bool server_check_protections(const struct options *options, const struct statemachine *sm,
                              struct error_text *why);

#endif
