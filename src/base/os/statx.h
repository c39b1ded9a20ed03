/* statx.h - declares statx(2).  musl before 1.2.5 has no such function, so there we make the system
 * call directly. */
#ifndef BASE_OS_STATX_H
#define BASE_OS_STATX_H

#include <sys/stat.h>

#ifndef STATX_TYPE
#include <linux/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#define statx(...) syscall(SYS_statx, __VA_ARGS__)
#endif

#endif
