/* cluster_version.c - the highest cluster version that this program supports.
 *
 * It has a file of its own so that tests can link another. */
#include <holdfast/cluster_version.h>

uint16_t cluster_version_supported(void)
{
    return CLUSTER_VERSION_NEWEST;
}
