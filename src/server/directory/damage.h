/* damage.h - handles damaged data files by restarting the process, which then checks the files in
 * full.  damage.c explains why a restart is needed. */
#ifndef SERVER_DIRECTORY_DAMAGE_H
#define SERVER_DIRECTORY_DAMAGE_H

#include <storage/datadir/data_directory.h>

struct process;

/* Installs a panic hook and handlers for crash signals.  If this process finds damaged data or
 * crashes, they make the next startup check the whole data directory.  Call this before opening the
 * directory.  Returns how thoroughly the current startup must check the directory. */
enum startup_check server_watch_damage(const struct process *process);

/* Call this if start-up has failed with EXIT_STATUS_CORRUPT.  If the data files were not checked
 * during this start-up, the function re-executes the process so that it checks them in full.
 * Otherwise it returns. */
void server_damage_at_start(void);

/* Call this when the node begins to run.  From then on, the process reacts to damaged data by
 * restarting and checking its files, instead of exiting.
 *
 * One exception prevents an endless loop of restarts.  If the process has just restarted in this
 * way and the check found nothing, any damage in the next ten seconds makes the process exit. */
void server_allow_restart(const struct process *process);

/* Call this when a shutdown begins.  From then on, the process exits instead of restarting if it
 * finds damaged data. */
void server_forbid_restart(void);

/* Saves the arguments for server_restart.  Call this once, at the start. */
void server_prepare_restart(const struct process *process);
/* Replaces the process by a new run of the same program with the same arguments.  Returns only
 * if that fails. */
void server_restart(void);

#endif
