/* backup_save.h - saves one full backup, and deletes the old ones that it replaces.  The functions
 * print their errors, and return the exit status unless their comment says otherwise. */
#ifndef CLI_BACKUP_BACKUP_SAVE_H
#define CLI_BACKUP_BACKUP_SAVE_H

#include <backup/backup_file.h>
#include <cli/session/session.h>

/* Writes a backup to `file`, or to standard output if `file` is "-", and verifies it.  Sets
 * *position to the point in the cluster's history that the backup captures.  Returns an exit
 * status. */
int backup_save_file(struct session *session, const char *file, struct backup_position *position);
/* Saves a backup in `folder` under a new name.  Then deletes old backups there, except the last
 * `keep` and those that backup_rotation.h protects. */
int backup_save_to_folder(struct session *session, const char *folder, uint64_t keep);

/* Creates `folder` if necessary, waits until no other backup uses it, and deletes what interrupted
 * backups have left there.  The folder stays locked until the caller closes *fd.  Returns 0 or an
 * errno value, and prints no error. */
int backup_save_lock_folder(const char *folder, int *fd);

#endif
