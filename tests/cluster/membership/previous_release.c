/* previous_release.c - linked into the program, takes away its newest cluster version. */
#include <holdfast/cluster_version.h>

uint16_t cluster_version_supported(void)
{
    return CLUSTER_VERSION_NEWEST - 1;
}
