"""What the tests of pull share: a file's attributes, and a process without root's rights."""

import ctypes
import errno
import os
import stat
import struct
import unittest
from pathlib import Path
from typing import NamedTuple

ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")
CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH, CAP_FOWNER, CAP_SYS_ADMIN = 0, 1, 2, 3, 21
prctl = ctypes.CDLL(None).prctl


class Attributes(NamedTuple):
    mode: int
    owner: tuple[int, int]
    extended: dict[str, bytes]


def attributes_of(path: Path) -> Attributes:
    status = path.lstat()
    names = [] if stat.S_ISLNK(status.st_mode) else os.listxattr(path)
    return Attributes(status.st_mode, (status.st_uid, status.st_gid), {name: os.getxattr(path, name) for name in names})


def set_attribute(path: Path, name: str, value: bytes) -> None:
    try:
        os.setxattr(path, name, value)
    except OSError as error:
        if error.errno in (errno.ENOTSUP, errno.EPERM):
            raise unittest.SkipTest(f"cannot set {name} here") from error
        raise


def acl_of(owner: int, users: dict[int, int], group: int, mask: int, groups: dict[int, int] | None = None) -> bytes:
    """The entries are those of linux/posix_acl_xattr.h.  Others get nothing."""
    named = ((0x02, permissions, user) for user, permissions in users.items())
    named_groups = ((0x08, permissions, gid) for gid, permissions in (groups or {}).items())
    entries = (0x01, owner, -1), *named, (0x04, group, -1), *named_groups, (0x10, mask, -1), (0x20, 0, -1)
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def let_read(path: Path, user: int, name: str = ACL) -> None:
    """As `chmod 700` and then `setfacl -m u:USER:r` do."""
    set_attribute(path, name, acl_of(owner=7, users={user: 4}, group=0, mask=4))


def drop_capabilities(*capabilities: int) -> None:
    """For preexec_fn."""
    capbset_drop = 24
    for capability in capabilities:
        assert os.geteuid() != 0 or prctl(capbset_drop, capability, 0, 0, 0) == 0


def as_any_user() -> None:
    drop_capabilities(CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH, CAP_FOWNER, CAP_SYS_ADMIN)
