/* damage.h - makes the process restart and check its files when it finds them damaged.  damage.c
 * explains why it restarts instead of handling the error. */
#ifndef SERVER_DAMAGE_H
#define SERVER_DAMAGE_H

#include <holdfast/data_directory.h>

#include <stdbool.h>

struct process;

/* Installs a panic hook and handlers for crash signals, so that damage or a crash makes the next
 * start check the whole data directory.  Call this before opening the directory.  Returns the
 * check that this start has to make. */
enum startup_check server_watch_damage(const struct process *process);

/* Call this if the start has failed with EXIT_STATUS_CORRUPT.  If this start has not checked the
 * files, re-executes the process with a full check.  Otherwise returns. */
void server_damage_at_start(void);

/* Call this when the node begins to run.  From then on, damage restarts the process instead of
 * ending it.  If the process has just restarted for a check that found nothing, that applies
 * only after ten seconds. */
void server_allow_restart(const struct process *process);

/* Call this when a shutdown begins.  From then on, damage ends the process instead of restarting
 * it. */
void server_forbid_restart(void);

/* Replaces the process by a new run of the same program with the same arguments.  Returns only
 * if that fails.  server_watch_damage must have been called, because it saves the arguments. */
void server_restart(void);

#endif
