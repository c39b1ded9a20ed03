/* protections.h - records a node's protections, and applies protection_rules.h to its start. */
#ifndef SERVER_DIRECTORY_PROTECTIONS_H
#define SERVER_DIRECTORY_PROTECTIONS_H

#include <base/error_text.h>
#include <node/node.h>
#include <server/options/options.h>
#include <statemachine/statemachine.h>
#include <storage/log_store.h>

#include <stdint.h>

/* What a node's data demands of the node's options. */
struct protected_data {
    uint64_t recorded;        /* Bits of enum recorded_protection. */
    bool state_requires_auth; /* True after `etcdctl auth enable`. */
    bool has_peers;
    bool is_new; /* There is no data, and the node would found a cluster. */
};

struct protected_data protections_of_state(const struct statemachine *sm);
struct protected_data protections_of_node(struct node *node, struct log_store *log);
/* Reads the data directory `path`, which another process may be using.  A directory without data
 * is new.  Returns false, with a message in `why`, if it cannot be read. */
bool protections_of_directory(const char *path, struct protected_data *out, struct error_text *why);

/* Return bits of enum recorded_protection: those that `options` make mandatory, and those that they
 * make mandatory or give up on purpose, with --optional. */
uint64_t protections_required(const struct options *options);
uint64_t protections_covered(const struct options *options);

/* These return facts (enum protection_fact). */
uint64_t protections_of_flags(const struct options *options);
uint64_t protections_of_data(uint64_t covered, struct protected_data data);
uint64_t protections_at_start(const struct options *options, struct protected_data data);

/* Returns false, with a message in `why`, if no node may start with `options` at their addresses.
 * May wait for DNS. */
bool protections_check_flags(const struct options *options, struct error_text *why);
/* Returns false, with a message in `why`, if `options` would leave `data` unprotected. */
bool protections_check(const struct options *options, struct protected_data data,
                       struct error_text *why);
/* Replaces the recorded protections by those that `options` require. */
void protections_record(const struct options *options, struct node *node, struct log_store *log);

#endif
