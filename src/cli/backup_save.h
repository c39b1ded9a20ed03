/* backup_save.h - saves one full backup, and deletes the old ones that it replaces.  The functions
 * print their errors, and return the exit status unless their comment says otherwise. */
#ifndef CLI_BACKUP_SAVE_H
#define CLI_BACKUP_SAVE_H

#include "client_flags.h"
#include "session.h"

#include <holdfast/backup_file.h>
#include <holdfast/backup_folder.h>

/* Writes a backup to `file`, or to standard output if `file` is "-", and verifies it.  Sets
 * *position to the point in the cluster's history that the backup captures.  Returns an exit
 * status. */
int backup_save_file(struct session *session, const char *file, struct backup_position *position);
/* Saves a backup in `folder` under a new name.  Then deletes old backups there, keeping as many as
 * --keep says. */
int backup_save_to_folder(struct session *session, const char *folder);

/* Creates `folder` if necessary, waits until no other backup uses it, and deletes what interrupted
 * backups have left there.  The folder stays locked until the caller closes *fd.  Returns 0 or an
 * errno value, and prints no error. */
int backup_save_lock_folder(const char *folder, int *fd);
/* Deletes old backups from the locked `folder`, and keeps as many recent ones as --keep says.
 * `newest` is the backup that was just made.  An old backup is never deleted if it is unreadable,
 * or may hold data that `newest` lacks.  Returns an exit status. */
int backup_save_rotate(const struct client_flags *flags, const char *folder,
                       const struct stored_backup *newest);

#endif
