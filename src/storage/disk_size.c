/* disk_size.c - measures the free disk space, taking quotas into account where possible.
 *
 * The result of statvfs reflects the project quotas of ext4 and XFS, and the quota of a ZFS
 * dataset.  It ignores the quota of a btrfs subvolume (its "qgroup").  So this file reads that
 * quota from sysfs, where Linux 5.9 and later show it to every user.
 *
 * We cannot see user quotas, group quotas, or a qgroup that spans several subvolumes.  They show
 * only when the file system refuses an allocation, which copy_on_write.c handles. */
#include <storage/disk_size.h>

#include <base/arithmetic.h>

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

static const struct disk_size UNLIMITED = { .total_bytes = 0, .free_bytes = UINT64_MAX };

static struct disk_size from_statvfs(int result, const struct statvfs *disk)
{
    if (result != 0 || disk->f_blocks == 0)
        return UNLIMITED;
    return (struct disk_size){ .total_bytes = (uint64_t)disk->f_blocks * disk->f_frsize,
                               .free_bytes = (uint64_t)disk->f_bavail * disk->f_frsize };
}

/* ---- Reading the quota of a btrfs subvolume, which btrfs calls a qgroup */

/* Opens the sysfs directory that describes the quota of the btrfs subvolume in which the file `fd`
 * lies.  Returns -1 on another file system, or if quotas are not enabled. */
static int open_qgroup(int fd)
{
    struct statfs type;
    if (fstatfs(fd, &type) != 0 || (uint32_t)type.f_type != BTRFS_SUPER_MAGIC)
        return -1;
    struct btrfs_ioctl_fs_info_args file_system = { 0 };
    /* Looking up the subvolume's root directory returns the subvolume's id, and needs no
     * privilege. */
    struct btrfs_ioctl_ino_lookup_args subvolume = { .objectid = BTRFS_FIRST_FREE_OBJECTID };
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &file_system) != 0 ||
        ioctl(fd, BTRFS_IOC_INO_LOOKUP, &subvolume) != 0)
        return -1;
    const unsigned char *id = file_system.fsid;
    char path[128];
    snprintf(path, sizeof path,
             "/sys/fs/btrfs/%02x%02x%02x%02x-%02x%02x-%02x%02x-%02x%02x-%02x%02x%02x%02x%02x%02x"
             "/qgroups/0_%llu",
             id[0], id[1], id[2], id[3], id[4], id[5], id[6], id[7], id[8], id[9], id[10], id[11],
             id[12], id[13], id[14], id[15], (unsigned long long)subvolume.treeid);
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* Reads a decimal number from the sysfs file `name`.  Returns 0 if the file cannot be read. */
static uint64_t read_number(int directory, const char *name)
{
    char text[32] = "";
    int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    ssize_t size = read(fd, text, sizeof text - 1);
    close(fd);
    return size > 0 ? strtoull(text, NULL, 10) : 0;
}

/* Applies one of a btrfs quota group's two limits, on referenced or on exclusive bytes.  If the
 * limit is set and leaves less free space than *size shows, overwrites *size: the total becomes the
 * limit, and `free_bytes` becomes the space left under the limit. */
static void apply_limit(int qgroup, const char *limit_name, const char *usage_name,
                        struct disk_size *size)
{
    uint64_t limit = read_number(qgroup, limit_name);
    if (limit == 0)
        return;
    /* btrfs adds newly written blocks to the quota's usage only at its next commit.  Until then
     * they appear in `rsv_data`, so count them as used.
     *
     * Do not count the space reserved for metadata.  btrfs reserves far more than it needs, and
     * releases that space before it refuses a write. */
    uint64_t uncommitted = read_number(qgroup, "rsv_data");
    uint64_t free_bytes = saturating_sub(limit, read_number(qgroup, usage_name) + uncommitted);
    if (free_bytes < size->free_bytes)
        *size = (struct disk_size){ limit, free_bytes, .is_quota = true };
}

/* ---- The public functions */

struct disk_size disk_size_of(int fd)
{
    struct statvfs disk;
    struct disk_size size = from_statvfs(fstatvfs(fd, &disk), &disk);
    int qgroup = open_qgroup(fd);
    if (qgroup >= 0) {
        apply_limit(qgroup, "max_referenced", "referenced", &size);
        apply_limit(qgroup, "max_exclusive", "exclusive", &size);
        close(qgroup);
    }
    return size;
}

struct disk_size disk_size_at(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    /* If the directory cannot be opened, fall back to statvfs, which needs neither a descriptor nor
     * read permission. */
    if (fd < 0) {
        struct statvfs disk;
        return from_statvfs(statvfs(path, &disk), &disk);
    }
    struct disk_size size = disk_size_of(fd);
    close(fd);
    return size;
}
