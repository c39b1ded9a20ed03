/* backup.h - the handlers of GET /snapshot, which sends a backup, and of POST
 * /snapshot/verified, with which the client reports that the backup is good.  GET
 * /snapshot/entries sends the log entries for a continuous backup. */
#ifndef API_REST_ADMIN_BACKUP_H
#define API_REST_ADMIN_BACKUP_H

struct call;

void backup_get(struct call *call);
void backup_entries_get(struct call *call);
void backup_verified_post(struct call *call);

#endif
