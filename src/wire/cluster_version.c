/* cluster_version.c - the highest cluster version that this program supports.
 *
 * It has a file of its own so that the upgrade test gets a newer program by compiling one file. */
#include <holdfast/wire.h>

#ifndef CLUSTER_VERSION
#define CLUSTER_VERSION 1
#endif

uint16_t cluster_version_supported(void)
{
    return CLUSTER_VERSION;
}
