/* source_message.h - composes the message with which a backup_source fails. */
#ifndef BACKUP_SOURCE_MESSAGE_H
#define BACKUP_SOURCE_MESSAGE_H

#include <backup/backup_choice.h>
#include <backup/backup_source.h>
#include <base/config/when.h>
#include <base/err.h>

/* Adds a clause to source->file.message, and returns `err`. */
enum err source_message_add(struct backup_source *source, enum err err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Adds the flags that restore `moment` of the chosen run, and returns `err`. */
enum err source_message_offer(struct backup_source *source, enum err err, struct moment moment);
/* Says why `choice` has no single target, and what can be chosen.  Returns ERR_BAD_REQUEST. */
enum err source_message_refuse(struct backup_source *source, const struct backup_choice *choice);

#endif
