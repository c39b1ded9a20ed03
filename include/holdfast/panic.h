/* panic.h - deliberate termination of the process.
 *
 * ASSERT is for what only a programmer's error can break; it is always compiled in.  panic() is for
 * machine failures (a commit failed, a record is corrupt).  Input from a network, a disk or a user
 * never reaches ASSERT. Any thread may call either; neither returns. */
#ifndef HOLDFAST_PANIC_H
#define HOLDFAST_PANIC_H

#include <stdbool.h>

/* The server's exit statuses; documented in holdfast-server(8).  Numbers as in sysexits.h. */
enum exit_status {
    EXIT_STATUS_OK = 0,
    EXIT_STATUS_USAGE = 2,    /* flags, configuration, a directory that is not ours */
    EXIT_STATUS_CORRUPT = 65, /* a stored record does not match its checksum */
    EXIT_STATUS_BUG = 70,     /* an assertion failed */
    EXIT_STATUS_IO = 74,      /* a disk refused a write or a read */
    EXIT_STATUS_NOT_YET = 75, /* an address or a disk was not ready; a later start may succeed */
    EXIT_STATUS_REFUSED = 77, /* the cluster refuses this node's identity */
};

/* Ends a message about damage.  The right commands depend on the other copies of the data, so the
 * server and doctor add them (src/server/directory_advice.c). */
#define DAMAGE_ADVICE "keep these files, and see DAMAGED DATA in holdfast-server(8)"

/* Prints the location and the condition, then exits with EXIT_STATUS_BUG (by abort() in builds that
 * want a core).  The only symbol besides mem* that src/raft may leave undefined. */
_Noreturn void assert_failed(const char *file, int line, const char *what);

/* Logs the message at level error and exits with `status` immediately: no atexit handler runs,
 * nothing more is written or sent. */
_Noreturn void panic(enum exit_status status, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* `hook` runs in panic and assert_failed, after the message, on the failing thread. */
void panic_set_hook(void (*hook)(enum exit_status status));

#define ASSERT(condition) \
    ((condition) ? (void)0 : assert_failed(__FILE__, __LINE__, #condition))

/* Panics unless a library call that fails only for lack of memory has succeeded. */
static inline void require_memory(bool succeeded)
{
    if (!succeeded)
        panic(EXIT_STATUS_IO, "out of memory");
}

#endif
