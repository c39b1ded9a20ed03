/* playground.h - the web page of `holdfast demo`. */
#ifndef CLI_DEMO_PLAYGROUND_H
#define CLI_DEMO_PLAYGROUND_H

struct demo;
struct event_base;
/* Starts the server for the demo's web page, and sets `demo->page`.  The page shows the nodes,
 * their links and their logs, and has buttons that inject failures.  The server listens on
 * localhost, at `demo->page_port` if that is free.  Prints an error and returns NULL on failure. */
struct playground *playground_new(struct event_base *base, struct demo *demo);
/* Stops the web server.  Does nothing if `playground` is NULL. */
void playground_free(struct playground *playground);

#endif
