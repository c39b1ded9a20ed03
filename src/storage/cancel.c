/* cancel.c - the flag is thread-local, so that it need not be passed through every call. */
#include "cancel.h"

#include <stddef.h>

static _Thread_local const atomic_bool *cancelled;

void cancel_on(const atomic_bool *flag)
{
    cancelled = flag;
}

bool is_cancelled(void)
{
    return cancelled != NULL && atomic_load_explicit(cancelled, memory_order_relaxed);
}
