/* playground.h - the demo's web page: its nodes side by side, with buttons that kill, pause and
 * restart them. */
#ifndef CLI_DEMO_PLAYGROUND_H
#define CLI_DEMO_PLAYGROUND_H

#include "demo.h"

struct event_base;
struct playground;

/* Listens on localhost, at port 8000 if that is free.  Returns NULL after an error message. */
struct playground *playground_new(struct event_base *base, struct demo *demo);
const char *playground_url(const struct playground *playground);
void playground_free(struct playground *playground); /* NULL is fine */

/* The files of playground/, as the build turns them into C. */
extern const unsigned char playground_index_html[], playground_playground_js[],
    playground_playground_css[];
extern const size_t playground_index_html_size, playground_playground_js_size,
    playground_playground_css_size;

#endif
