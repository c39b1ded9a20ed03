/* process_stat.h - reads the numbers in /proc/PID/stat. */
#ifndef CLI_SUBPROCESS_PROCESS_STAT_H
#define CLI_SUBPROCESS_PROCESS_STAT_H

#include <stdint.h>
#include <sys/types.h>

/* Numbered as in proc(5). */
enum process_field {
    PROCESS_PARENT = 4,
    PROCESS_GROUP = 5,
    PROCESS_START_TICKS = 22,
    PROCESS_IGNORED_SIGNALS = 33,
    PROCESS_CAUGHT_SIGNALS = 34,
    PROCESS_ARGUMENTS_START = 48,
    PROCESS_ARGUMENTS_END = 49,
};

/* Returns 0 if the field cannot be read. */
uint64_t process_stat(pid_t pid, enum process_field field);

#endif
