/* locate_members.h - searches for members that have gone silent, in case they have moved to
 * other addresses.  Use it only on the event loop's thread. */
#ifndef SERVER_DISCOVERY_LOCATE_MEMBERS_H
#define SERVER_DISCOVERY_LOCATE_MEMBERS_H

struct locator;
struct process;

/* Starts the timer that searches for members that have gone silent.  Stores the search's state in
 * process->locator. */
void server_locator_start(struct process *process);

/* Stops the search for silent members: cancels its timer and its pending requests, and frees
 * `locator`, which may be NULL. */
void server_locator_free(struct locator *locator);

#endif
