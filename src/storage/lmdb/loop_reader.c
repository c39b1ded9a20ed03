/* loop_reader.c - lends LMDB read transactions to the event loop.
 *
 * There are three transactions, which are reused.  One reads the latest commit.  The event loop may
 * still be using a second, older one.  So the third is always free for the writer thread to renew
 * after the next commit.
 *
 * A mutex protects the handover.  It is never held during a call to LMDB, so the event loop never
 * waits for the disk when it takes the mutex. */
#include <storage/lmdb/loop_reader.h>

#include <base/blob.h>
#include <base/panic.h>

#include <pthread.h>
#include <stdlib.h>

enum { TXNS = 3 };

struct loop_reader {
    MDB_txn *txns[TXNS];
    /* The thread that began the transactions in `txns`.  LMDB records this thread's id in each
     * transaction's slot of the reader table. */
    pthread_t creator;
    /* active[i] is true while txns[i] is open for reading, and false after mdb_txn_reset.  Only the
     * writer thread uses this field. */
    bool active[TXNS];
    /* The number of nested calls of loop_reader_begin.  Only the event loop uses this field. */
    unsigned depth;

    pthread_mutex_t mutex;
    /* The read transaction on the latest commit.  The writer thread sets this field. */
    MDB_txn *latest;
    /* The transaction that the event loop is reading now, or NULL.  The event loop sets it. */
    MDB_txn *borrowed;
};

int loop_reader_attach(MDB_env *env)
{
    struct loop_reader *reader = memory_new(sizeof *reader);
    pthread_mutex_init(&reader->mutex, NULL);
    reader->creator = pthread_self();
    int code = mdb_env_set_userctx(env, reader);
    for (unsigned i = 0; code == 0 && i < TXNS; i++) {
        code = mdb_txn_begin(env, NULL, MDB_RDONLY, &reader->txns[i]);
        reader->active[i] = true;
    }
    reader->latest = reader->txns[0];
    return code;
}

void loop_reader_detach(MDB_env *env)
{
    struct loop_reader *reader = mdb_env_get_userctx(env);
    if (reader == NULL)
        return;
    for (unsigned i = 0; i < TXNS; i++)
        mdb_txn_abort(reader->txns[i]);
    pthread_mutex_destroy(&reader->mutex);
    free(reader);
}

MDB_txn *loop_reader_begin(MDB_env *env)
{
    struct loop_reader *reader = mdb_env_get_userctx(env);
    reader->depth++;
    if (reader->depth == 1) {
        pthread_mutex_lock(&reader->mutex);
        reader->borrowed = reader->latest;
        pthread_mutex_unlock(&reader->mutex);
    }
    return reader->borrowed;
}

void loop_reader_end(MDB_env *env)
{
    struct loop_reader *reader = mdb_env_get_userctx(env);
    ASSERT(reader->depth > 0);
    reader->depth--;
    if (reader->depth == 0) {
        pthread_mutex_lock(&reader->mutex);
        reader->borrowed = NULL;
        pthread_mutex_unlock(&reader->mutex);
    }
}

/* Makes `txn` the read transaction that the event loop will borrow next.  Resets all other
 * transactions in `reader->txns`, except one that the loop has currently borrowed.  Returns the
 * index of a reset transaction, which is free for reuse. */
static unsigned publish(struct loop_reader *reader, MDB_txn *txn)
{
    unsigned spare = 0;
    pthread_mutex_lock(&reader->mutex);
    reader->latest = txn;
    const MDB_txn *borrowed = reader->borrowed;
    pthread_mutex_unlock(&reader->mutex);
    for (unsigned i = 0; i < TXNS; i++) {
        if (reader->txns[i] == txn || reader->txns[i] == borrowed)
            continue;
        /* mdb_txn_reset writes to lock.mdb.  Skip the transactions that are already reset, so that
         * an idle node writes nothing to the disk. */
        if (reader->active[i])
            mdb_txn_reset(reader->txns[i]);
        reader->active[i] = false;
        spare = i;
    }
    return spare;
}

int loop_reader_refresh(MDB_env *env)
{
    struct loop_reader *reader = mdb_env_get_userctx(env);
    MDB_envinfo info;
    if (reader == NULL)
        return 0;
    unsigned spare = publish(reader, reader->latest);
    int code = mdb_env_info(env, &info);
    if (code != 0 || info.me_last_txnid == mdb_txn_id(reader->latest))
        return code;
    code = mdb_txn_renew(reader->txns[spare]);
    if (code == 0) {
        reader->active[spare] = true;
        publish(reader, reader->txns[spare]);
    }
    return code;
}

MDB_txn *loop_reader_latest(MDB_env *env)
{
    const struct loop_reader *reader = mdb_env_get_userctx(env);
    return reader->latest;
}

bool loop_reader_owns(MDB_env *env, size_t thread)
{
    const struct loop_reader *reader = mdb_env_get_userctx(env);
    return thread == (size_t)reader->creator;
}
