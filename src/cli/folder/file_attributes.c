/* file_attributes.c - copies a file's attributes.  The extended attributes come first, while we may
 * still write to the new file.  The ACL and the permissions come after the owner, so that they
 * never apply to the wrong group. */
#include <cli/folder/file_attributes.h>

#include <base/blob.h>
#include <base/encoding/text.h>

#include <endian.h>
#include <errno.h>
#include <grp.h>
#include <linux/fs.h>
#include <linux/limits.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ACL "system.posix_acl_access"

struct copy {
    int from, to;
    bool has_acl;
    struct error_text *why;
    size_t names_size;
    /* Each name ends with a NUL. */
    char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX], present[XATTR_SIZE_MAX];
};

static bool fail(const struct copy *copy, const char *what)
{
    return reject(copy->why, "cannot keep its %s: %s", what, strerror(errno));
}

/* ---- the owner */

static bool is_member(uid_t user, gid_t group)
{
    const struct passwd *account = getpwuid(user);
    if (account == NULL)
        return false;
    int n = NGROUPS_MAX;
    gid_t *groups = memory_grow(NULL, NGROUPS_MAX, sizeof *groups);
    bool is_found = false;
    if (getgrouplist(account->pw_name, account->pw_gid, groups, &n) >= 0)
        for (int i = 0; i < n; i++)
            is_found |= groups[i] == group;
    free(groups);
    return is_found;
}

/* We become the owner, which gives us nothing: we can already read the file, and replace it. */
static bool changes_access(const struct stat *old, const struct stat *now, mode_t mode,
                           bool has_acl)
{
    mode_t of_owner = mode >> 6 & 7, of_group = mode >> 3 & 7, of_others = mode & 7;
    if (now->st_gid != old->st_gid && (has_acl || of_group != of_others))
        return true;
    if (now->st_uid == old->st_uid)
        return false;
    if ((mode & S_IRUSR) == 0)
        return true;
    if (old->st_uid == 0)
        return false; /* Root needs no permissions. */
    return has_acl || of_owner != (is_member(old->st_uid, now->st_gid) ? of_group : of_others);
}

/* EINVAL means that our user namespace lacks the id. */
static bool try_chown(int fd, uid_t user, gid_t group)
{
    return fchown(fd, user, group) == 0 || errno == EPERM || errno == EINVAL;
}

static bool copy_owner(const struct copy *copy, const struct stat *old, mode_t mode,
                       bool *has_other_owner)
{
    struct stat now;
    if (!try_chown(copy->to, (uid_t)-1, old->st_gid) ||
        !try_chown(copy->to, old->st_uid, (gid_t)-1) || fstat(copy->to, &now) != 0)
        return fail(copy, "owner");
    *has_other_owner = now.st_uid != old->st_uid || now.st_gid != old->st_gid;
    if (!changes_access(old, &now, mode, copy->has_acl))
        return true;
    return reject(copy->why,
                  "its owner and group would change from %u:%u to %u:%u, so somebody would gain or "
                  "lose access; pull as root, or change the file's owner",
                  old->st_uid, old->st_gid, now.st_uid, now.st_gid);
}

/* ---- extended attributes */

static bool list_names(struct copy *copy)
{
    ssize_t size = flistxattr(copy->from, copy->names, sizeof copy->names);
    if (size < 0 && errno != ENOTSUP)
        return fail(copy, "attributes");
    copy->names_size = size < 0 ? 0 : (size_t)size;
    copy->has_acl = false;
    for (size_t at = 0; at < copy->names_size; at += strlen(copy->names + at) + 1)
        copy->has_acl |= strcmp(copy->names + at, ACL) == 0;
    return true;
}

/* A security label is usually right already, and we may lack the right to set it. */
static bool copy_attribute(struct copy *copy, const char *name)
{
    ssize_t size = fgetxattr(copy->from, name, copy->value, sizeof copy->value);
    if (size >= 0 && fgetxattr(copy->to, name, copy->present, sizeof copy->present) == size &&
        memcmp(copy->value, copy->present, (size_t)size) == 0)
        return true;
    if (size >= 0 && fsetxattr(copy->to, name, copy->value, (size_t)size, 0) == 0)
        return true;
    const char *cause = strerror(errno);
    return reject(copy->why, "cannot keep its attribute %s: %s", SHELL_WORD(name), cause);
}

static bool belongs_to_content(const char *name)
{
    return strcmp(name, "security.capability") == 0 || strcmp(name, "security.ima") == 0 ||
           strcmp(name, "security.evm") == 0;
}

static bool copy_attributes(struct copy *copy)
{
    for (size_t at = 0; at < copy->names_size; at += strlen(copy->names + at) + 1) {
        const char *name = copy->names + at;
        if (strcmp(name, ACL) != 0 && !belongs_to_content(name) && !copy_attribute(copy, name))
            return false;
    }
    return true;
}

static bool copy_acl(struct copy *copy)
{
    if (copy->has_acl)
        return copy_attribute(copy, ACL);
    /* The new file may have inherited the folder's default ACL. */
    return fremovexattr(copy->to, ACL) == 0 || errno == ENODATA || errno == ENOTSUP ||
           fail(copy, "ACL");
}

/* Only the flags that an owner may change on a file with content.  The others describe how the file
 * system stores it. */
static bool copy_flags(const struct copy *copy)
{
    const int kept = FS_NODUMP_FL | FS_NOATIME_FL | FS_SYNC_FL;
    int old = 0, now = 0;
    if (ioctl(copy->from, FS_IOC_GETFLAGS, &old) != 0 ||
        ioctl(copy->to, FS_IOC_GETFLAGS, &now) != 0)
        return errno != EIO ||
               fail(copy, "flags"); /* File systems without flags differ in errno. */
    int wanted = (now & ~kept) | (old & kept);
    return wanted == now || ioctl(copy->to, FS_IOC_SETFLAGS, &wanted) == 0 || fail(copy, "flags");
}

static struct posix_acl_xattr_entry acl_entry(int tag, bool may_read, uint32_t id)
{
    return (struct posix_acl_xattr_entry){ htole16((uint16_t)tag), htole16(may_read ? ACL_READ : 0),
                                           htole32(id) };
}

/* The file may have another owner and group than the folder, so those get entries by name. */
bool file_attributes_let_writers_read(int folder, const struct stat *status, int file)
{
    enum { ENTRIES_MAX = XATTR_SIZE_MAX / sizeof(struct posix_acl_xattr_entry) };
    struct {
        struct posix_acl_xattr_header header;
        struct posix_acl_xattr_entry entries[ENTRIES_MAX + 2];
    } *from = memory_new_array(2, sizeof *from), *to = from + 1;
    ssize_t size = fgetxattr(folder, ACL, from, XATTR_SIZE_MAX);
    struct posix_acl_xattr_entry *next = to->entries;
    to->header = from->header;
    for (const struct posix_acl_xattr_entry *at = from->entries; at->e_tag != 0; at++) {
        int tag = le16toh(at->e_tag);
        bool may_write = le16toh(at->e_perm) & ACL_WRITE;
        *next++ = acl_entry(tag, may_write && tag != ACL_GROUP_OBJ, le32toh(at->e_id));
        if (tag == ACL_USER_OBJ)
            *next++ = acl_entry(ACL_USER, may_write, status->st_uid);
        if (tag == ACL_GROUP_OBJ)
            *next++ = acl_entry(ACL_GROUP, may_write, status->st_gid);
    }
    bool ok = size > 0 && fsetxattr(file, ACL, to, (size_t)((char *)next - (char *)to), 0) == 0;
    free(from);
    return ok;
}

bool file_attributes_copy(int from, int to, mode_t permissions, bool *has_other_owner,
                          struct error_text *why)
{
    struct stat old;
    if (fstat(from, &old) != 0)
        return reject(why, "%s", strerror(errno));
    mode_t mode = permissions != 0 ? permissions : old.st_mode & (S_ISVTX | 0777);
    struct copy *copy = memory_grow(NULL, 1, sizeof *copy); /* Too large to zero for each file. */
    copy->from = from;
    copy->to = to;
    copy->why = why;
    bool ok = list_names(copy) && copy_attributes(copy) && copy_flags(copy) &&
              copy_owner(copy, &old, mode, has_other_owner) && copy_acl(copy) &&
              (fchmod(to, mode) == 0 || fail(copy, "permissions"));
    free(copy);
    return ok;
}
