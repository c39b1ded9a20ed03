/* version_command.c - `holdfast version`. */
#include "commands.h"

#include <holdfast/client.h>
#include <holdfast/storage.h>

#include <event2/event.h>
#include <stdio.h>

int version_command(int argc, char **argv)
{
    static const struct flag none = { .name = NULL };
    static const struct usage usage = { .arguments = "",
                                        .summary =
                                            "prints the versions of the program and its libraries",
                                        .flags = &none };
    int status = command_read(&usage, &argc, argv, NULL);
    if (status != COMMAND_CONTINUE)
        return status;
    printf("holdfast %s\n"
           "lmdb %s\n"
           "libevent %s\n"
           "libcurl %s\n",
           PACKAGE_VERSION, storage_version(), event_get_version(), holdfast_curl_version());
    printf("reads log %d-%d, state %d-%d, frames %d-%d, backups %d-%d, cluster versions %d-%u\n",
           LOG_VERSION_OLDEST, LOG_VERSION_NEWEST, STATE_VERSION_OLDEST, STATE_VERSION_NEWEST,
           FRAME_VERSION_OLDEST, FRAME_VERSION_NEWEST, ROW_STREAM_VERSION_OLDEST,
           ROW_STREAM_VERSION_NEWEST, CLUSTER_VERSION_FIRST, cluster_version_supported());
    return COMMAND_OK;
}
