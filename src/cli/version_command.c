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
    return COMMAND_OK;
}
