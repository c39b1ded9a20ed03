/* expiry_clock.c - stores the lease clock (statemachine_lease_clock) in TABLE_LEASES. */
#include <base/err.h>
#include <base/slice.h>
#include <statemachine/lease/lease_private.h>
#include <statemachine/lease/own_leases.h>
#include <statemachine/mvcc/rows.h>
#include <statemachine/mvcc/tables.h>
#include <statemachine/statemachine_leases.h>
#include <statemachine/statemachine_private.h>
#include <storage/state_store.h>

enum { CLOCK_ROW_MAX = 16 };
static const unsigned char ROW_KEY[LEASE_ID_SIZE] = { 0 }; /* The id 0, which no lease has. */

/* Leaves out `election_ms` if it is 0.  Returns NO_ROW if `clock_ms` is 0. */
static struct slice clock_row(const struct leases *leases, unsigned char out[CLOCK_ROW_MAX])
{
    little_endian_put(out, leases->clock_ms, 8);
    little_endian_put(out + 8, leases->election_ms, 8);
    return leases->clock_ms != 0 ? slice_of(out, leases->election_ms != 0 ? CLOCK_ROW_MAX : 8)
                                 : NO_ROW;
}

void expiry_clock_advance(struct statemachine *sm)
{
    unsigned char old[CLOCK_ROW_MAX], row[CLOCK_ROW_MAX];
    struct leases *leases = sm->leases;
    if (leases->clock_ms == sm->entry_clock_ms)
        return;
    /* Stop the clock while no lease exists, or every flush would rewrite its row for nothing. */
    if (leases->n == 0 && own_leases_is_empty(&leases->own))
        return;
    const struct slice before = clock_row(leases, old);
    leases->clock_ms = sm->entry_clock_ms;
    leases->election_ms = sm->entry_election_ms;
    tables_replace(&sm->mvcc.tables, TABLE_LEASES, slice_of(ROW_KEY, LEASE_ID_SIZE), before,
                   clock_row(leases, row));
}

uint64_t statemachine_lease_clock(const struct statemachine *sm)
{
    return sm->leases->clock_ms;
}

uint64_t statemachine_election_ms(const struct statemachine *sm)
{
    return sm->leases->election_ms;
}

enum err expiry_clock_load(struct statemachine *sm)
{
    struct slice row;
    enum err err =
        tables_get(&sm->mvcc.tables, TABLE_LEASES, slice_of(ROW_KEY, LEASE_ID_SIZE), &row);
    if (err != OK)
        return err == ERR_NOT_FOUND ? OK : err;
    if (row.size != 8 && row.size != CLOCK_ROW_MAX)
        return ERR_CORRUPT;
    sm->leases->clock_ms = little_endian_get(row.data, 8);
    /* The row lacks `election_ms` if that is 0, or if the row is from a backup in an early
     * format. */
    if (row.size == CLOCK_ROW_MAX)
        sm->leases->election_ms = little_endian_get((const unsigned char *)row.data + 8, 8);
    return OK;
}
