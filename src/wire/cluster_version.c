/* cluster_version.c - returns the highest cluster version that this program supports.
 *
 * The function is alone in this file, so that a test can replace it at link time and pose as the
 * next release. */
#include <wire/cluster_version.h>

uint16_t cluster_version_supported(void)
{
    return CLUSTER_VERSION_NEWEST;
}
