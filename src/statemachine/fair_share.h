/* fair_share.h - how much each identity has in a table that all of them share.
 *
 * An identity may take only as much as it leaves free, so one alone cannot shut out the others:
 * its own share counts twice against the table's limit. */
#ifndef STATEMACHINE_FAIR_SHARE_H
#define STATEMACHINE_FAIR_SHARE_H

#include <bsd/sys/tree.h>
#include <stdint.h>

RB_HEAD(shares, share); /* zeros: empty */

/* Owner 0, which is no identity, never has a share. */
void shares_add(struct shares *shares, uint64_t owner, int64_t amount);
uint64_t shares_get(struct shares *shares, uint64_t owner);

#endif
