/* statx.h - statx, also with musl before 1.2.5. */
#ifndef SERVER_STATX_H
#define SERVER_STATX_H

#include <sys/stat.h>

#ifndef STATX_TYPE
#include <linux/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#define statx(...) syscall(SYS_statx, __VA_ARGS__)
#endif

#endif
