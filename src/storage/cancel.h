/* cancel.h - ends a thread's passes over a whole state, which can take many minutes. */
#ifndef STORAGE_CANCEL_H
#define STORAGE_CANCEL_H

#include <stdatomic.h>
#include <stdbool.h>

/* Once *flag is set, such passes of the calling thread fail.  The flag must outlive the thread. */
void cancel_on(const atomic_bool *flag);

/* If true, a failure says nothing about the data. */
bool is_cancelled(void);

#endif
