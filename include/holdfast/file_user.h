/* file_user.h - lets root access files with the rights of another user.
 *
 * The kernel then checks each link that the user may have planted, and new files belong to the
 * user.  The process stays root otherwise: it can bind any port, and the user cannot trace it. */
#ifndef HOLDFAST_FILE_USER_H
#define HOLDFAST_FILE_USER_H

#include <stdbool.h>
#include <sys/stat.h>

/* Whether this thread may write to any file. */
bool file_user_is_root(void);
/* For this thread and those that it starts.  If the user cannot reach `path`, root keeps its right
 * to search and read.  False: the process may not change its user. */
bool file_user_set(uid_t user, gid_t group, const char *path);
/* The group of new files. */
gid_t file_user_group(void);

/* Around this thread's access to a file that the operator has named: a key, a backup.  Both keep
 * errno, may be nested, and do nothing without file_user_set. */
void file_user_suspend(void);
void file_user_resume(void);
/* stat(2) of such a file. */
int file_user_stat(const char *path, struct stat *out);

#endif
