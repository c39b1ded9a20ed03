/* protections.h - keeps a restored or recovered node from serving data without the
 * authentication that its former cluster required. */
#ifndef HOLDFAST_PROTECTIONS_H
#define HOLDFAST_PROTECTIONS_H

#include <holdfast/options.h>
#include <holdfast/statemachine.h>

#include <stdbool.h>
#include <stdint.h>

/* Returns which protections these options make mandatory (authentication of clients, TLS between
 * nodes), as bits of enum recorded_protection. */
uint64_t server_protections(const struct options *options);
/* Checks that a node with these options may serve the restored or recovered state `sm`.  If the
 * state comes from a cluster that required authentication, and the options would leave the data
 * unprotected, returns false with a message in `why` (WHY_MAX bytes). */
bool server_check_protections(const struct options *options, const struct statemachine *sm,
                              char *why);

#endif
