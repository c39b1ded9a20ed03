/* reader_table.h - LMDB's table of readers, for processes in different pid namespaces. */
#ifndef STORAGE_LMDB_READER_TABLE_H
#define STORAGE_LMDB_READER_TABLE_H

#include <lmdb.h>
#include <stdbool.h>

/* Always use these instead of mdb_env_create and mdb_env_close. */
int lmdb_env_create(MDB_env **out);
void lmdb_env_close(MDB_env *env);

/* This process's id in the table of readers. */
long reader_own_id(void);

/* Whether the process with this id in the table is alive.  `pid` is its pid in our namespace; 0 if
 * it has none there. */
bool reader_find_process(MDB_env *env, long id, long *pid);

#endif
