/* backup_command.c - holdfast backup: writes one backup to a file, adds one to a directory that
 * keeps the latest N (--keep=N), or backs up continuously (--follow). */
#include "backup_follow.h"
#include "backup_save.h"
#include "commands.h"
#include "session.h"

#include <holdfast/backup_file.h>
#include <holdfast/client.h>
#include <holdfast/command_line.h>

#include <string.h>
#include <sys/stat.h>

int client_backup(struct session *session, int argc, char **argv)
{
    struct backup_position position;
    struct stat found;
    (void)argc;
    if (session->flags.backup != NULL && (session->flags.follow || session->flags.backups_kept > 0))
        return usage_error("--from writes one file, and takes neither --follow nor --keep");
    if (session->flags.backup == NULL && session->flags.call.at != NULL)
        return usage_error("--at needs --from: a cluster can be backed up only as it is now");
    if (session->flags.follow && strcmp(argv[0], "-") == 0)
        return usage_error("--follow needs a directory, not standard output");
    if (session->flags.follow && session->call.consistency != HOLDFAST_LINEARIZABLE)
        return usage_error("--follow takes no --consistency: it must see every acknowledged write");
    if (session->flags.follow)
        return backup_follow(session, argv[0]);
    if (session->flags.chain_age_ms != 0)
        return usage_error("--chain-age needs --follow");
    if (session->flags.backups_kept > 0 && strcmp(argv[0], "-") == 0)
        return usage_error("--keep needs a directory, not standard output");
    if (session->flags.backups_kept > 0)
        return backup_save_to_folder(session, argv[0]);
    if (stat(argv[0], &found) == 0 && S_ISDIR(found.st_mode))
        return usage_error("%s is a directory: name a file, or say how many backups to keep in it "
                           "with --keep=N",
                           argv[0]);
    return backup_save_file(session, argv[0], &position);
}
