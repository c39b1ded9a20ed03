/* playground.h - the web page of `holdfast demo`. */
#ifndef CLI_DEMO_PLAYGROUND_H
#define CLI_DEMO_PLAYGROUND_H

struct demo;
struct event_base;
/* Starts the server for the demo's web page, which shows the nodes, their links and their logs, and
 * has buttons that break them.  It listens on localhost, at port 8000 if that is free, and sets
 * `demo->page`.  Prints an error and returns NULL on failure. */
struct playground *playground_new(struct event_base *base, struct demo *demo);
/* Stops the web server.  Does nothing if `playground` is NULL. */
void playground_free(struct playground *playground);

#endif
