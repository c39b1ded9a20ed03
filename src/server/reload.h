/* reload.h - applies changed options to a running node. */
#ifndef SERVER_RELOAD_H
#define SERVER_RELOAD_H

#include <holdfast/admission.h>
#include <holdfast/api.h>
#include <holdfast/options.h>

#include <stdbool.h>

/* Reads the options, certificates, keys and root tokens again, applies what can change without a
 * restart, and logs the outcome.  `out` receives what has changed.  If an option is invalid,
 * changes no option, and returns false with a message in `why` (WHY_MAX bytes).  This is an
 * api_reload_fn, whose argument `process` is the struct process. */
bool server_reload(void *process, struct reloaded *out, char *why);

/* Copies those options to the client API's `config` that can change without a restart.  The
 * start uses this function too. */
void server_live_api_settings(const struct options *options, struct api_config *config);

/* Returns the settings for authentication, rate limits and the audit log.  The result points
 * into `options`. */
struct admission_config server_admission_config(const struct options *options);

#endif
