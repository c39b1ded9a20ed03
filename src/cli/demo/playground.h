/* playground.h - the demo's web page: its nodes, links and logs, with buttons that break them. */
#ifndef CLI_DEMO_PLAYGROUND_H
#define CLI_DEMO_PLAYGROUND_H

#include "demo.h"

struct event_base;
struct playground;

/* Listens on localhost, at port 8000 if that is free.  Returns NULL after an error message. */
struct playground *playground_new(struct event_base *base, struct demo *demo);
const char *playground_url(const struct playground *playground);
void playground_free(struct playground *playground); /* NULL is fine */

/* The files of playground/, as the build turns them into C.  A new one also goes into
 * PLAYGROUND_FILES in src/cli/include.am. */
#define PLAYGROUND_MODULES(X)                                                                      \
    X(guide) X(logs) X(network) X(nodes) X(playground) X(scenes) X(verdict)

#define PLAYGROUND_DECLARE_MODULE(name)                                                            \
    extern const unsigned char playground_##name##_js[];                                           \
    extern const size_t playground_##name##_js_size;

PLAYGROUND_MODULES(PLAYGROUND_DECLARE_MODULE)
extern const unsigned char playground_index_html[], playground_playground_css[];
extern const size_t playground_index_html_size, playground_playground_css_size;

#endif
