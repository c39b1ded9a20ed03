/* reload_options.h - the handler of POST /admin/reload, which makes the node read its options
 * and certificates again. */
#ifndef API_REST_ADMIN_RELOAD_OPTIONS_H
#define API_REST_ADMIN_RELOAD_OPTIONS_H

struct call;

void reload_post(struct call *call);

#endif
