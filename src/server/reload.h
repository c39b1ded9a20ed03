/* reload.h - applies changed options to a running node. */
#ifndef SERVER_RELOAD_H
#define SERVER_RELOAD_H

#include <admission/admission.h>
#include <api/api.h>
#include <base/error_text.h>
#include <server/options/options.h>

struct process;

/* Reads the keys, certificates and root tokens that `options` name, as a start does, and checks
 * that the audit log can be written.  Opens no port and no data directory.  Returns false with a
 * message in `why` if a start would fail.  Otherwise sets *expired to the path of a certificate
 * that has expired, or to NULL.  A node starts with such a certificate, and serves once it is
 * renewed. */
bool server_check_files(const struct options *options, const char **expired,
                        struct error_text *why);

/* Rereads the options, certificates, keys and root tokens, applies the changes that need no
 * restart, and logs the outcome.  `out` receives what has changed.  If any option is invalid, all
 * options keep their old values, and the function returns false with a message in `why`.  `process`
 * points to the struct process; it is a void pointer so that the function is an api_reload_fn. */
bool server_reload(void *process, struct reloaded *out, struct error_text *why);

/* Starts a timer that reloads the certificate and key files when they change, and warns of
 * certificates that expire soon. */
void server_watch_tls(struct process *process);

/* Copies the options that can change without a restart into the client API's `config`.  Called both
 * at start-up and on a reload. */
void server_live_api_settings(const struct options *options, struct api_config *config);

/* Returns the settings for authentication, rate limits and the audit log.  The result points
 * into `options`. */
struct admission_config server_admission_config(const struct options *options);

#endif
