"""Small disks with several file systems, and a large one that a test can freeze as backups of virtual machines do.
Needs root."""

import contextlib
import os
import re
import shutil
import subprocess
import unittest

# The shell thaws the file system even if the test is killed: a process that waits for it cannot be killed.
FREEZE = 'fsfreeze --freeze "$0" || exit; echo frozen; timeout "$1" cat; fsfreeze --unfreeze "$0"'


@contextlib.contextmanager
def small_disk(path, size):
    with Disk(path, "tmpfs", int(size.removesuffix("m"))):
        yield path


def succeeds(*command):
    return bool(shutil.which(command[0])) and subprocess.run(command, capture_output=True, check=False).returncode == 0


class Disk:
    """A file system at `path` with about `mib` MiB free.  Another program can fill it, and some take snapshots."""

    # The smallest size in MiB that each is made with.  A file takes up the surplus.
    FORMATS = {
        "ext4": (128, "mkfs.ext4", "-q", "-b4096", "-m0"),
        "xfs": (320, "mkfs.xfs", "-q", "-mreflink=1"),
        "btrfs": (320, "mkfs.btrfs", "-q"),
    }
    KINDS = ("tmpfs", *FORMATS)

    def __init__(self, path, kind, mib):
        self.path, self.kind, self.mib, self.image = path, kind, mib, path + ".img"
        self.copies_on_write = kind in ("xfs", "btrfs")

    def __enter__(self):
        os.makedirs(self.path, exist_ok=True)
        if self.kind == "tmpfs":
            if not succeeds("mount", "-t", "tmpfs", "-o", f"size={self.mib}m,mode=700", "none", self.path):
                raise unittest.SkipTest("a small disk cannot be mounted: needs root")
            return self
        size, *mkfs = self.FORMATS[self.kind]
        if not shutil.which(mkfs[0]):
            raise unittest.SkipTest(f"{mkfs[0]} is not installed")
        if not (
            succeeds("truncate", f"--size={size}M", self.image)
            and succeeds(*mkfs, self.image)
            and succeeds("mount", "-o", "loop", self.image, self.path)
        ):
            raise unittest.SkipTest(
                f"{self.kind} cannot be mounted: needs root, loop devices, and a kernel that has it"
            )
        os.chmod(self.path, 0o700)
        self.take_space("surplus", self.mib << 20)
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "-l", self.path], check=True)
        if self.kind != "tmpfs":
            os.unlink(self.image)

    def free_bytes(self):
        self.update_figures()
        return shutil.disk_usage(self.path).free

    def bytes_outside_files(self):
        """The data blocks that btrfs has in use, but that no file refers to.  The other file systems have none."""
        if self.kind != "btrfs":
            return 0
        self.update_figures()
        in_use = re.search(
            r"^Data.* used=(\d+)", subprocess.check_output(["btrfs", "filesystem", "df", "-b", self.path], text=True)
        )
        in_files = subprocess.check_output(["du", "-s", "-B1", self.path], text=True).split()[0]
        return int(in_use[1]) - int(in_files)

    def take_space(self, name="other-program", leave_bytes=0):
        """In ever smaller pieces, because the file system needs some of the free blocks for itself."""
        with contextlib.suppress(OSError), open(f"{self.path}/{name}", "ab") as file:
            size = self.free_bytes() - leave_bytes
            while size >= 4096:
                with contextlib.suppress(OSError):
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
                size = min(size // 2, self.free_bytes() - leave_bytes)

    def release_space(self):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(f"{self.path}/other-program")
        self.update_figures()

    def update_figures(self):
        """Otherwise btrfs takes half a minute."""
        if self.kind == "btrfs":
            succeeds("btrfs", "filesystem", "sync", self.path)

    def take_snapshot(self):
        """Replaces the last one.  On a full disk it may be missing, or incomplete."""
        self.drop_snapshot()
        if self.kind == "btrfs":
            succeeds("btrfs", "subvolume", "snapshot", "-r", self.path, self.path + "/snapshot")
        elif self.kind == "xfs":
            with contextlib.suppress(OSError):
                os.mkdir(self.path + "/snapshot")
            succeeds("cp", "-a", "--reflink=always", self.path + "/log", self.path + "/state", self.path + "/snapshot/")

    def has_snapshot(self):
        return os.path.exists(self.path + "/snapshot")

    def drop_snapshot(self):
        if self.kind != "btrfs":
            shutil.rmtree(self.path + "/snapshot", ignore_errors=True)
        elif self.has_snapshot() and succeeds(
            "btrfs", "subvolume", "delete", "--commit-after", self.path + "/snapshot"
        ):
            self.update_figures()


class BtrfsQuota(Disk):
    """A btrfs at `path` that is far from full, but whose subvolume has a quota of `mib` MiB.  A hidden quota belongs to
    a group of subvolumes, and a node cannot read it."""

    def __init__(self, path, mib, is_hidden=False):
        super().__init__(path, "btrfs", 300)
        self.quota_mib, self.qgroup = mib, "1/1" if is_hidden else "0/5"

    def __enter__(self):
        super().__enter__()
        os.unlink(self.path + "/surplus")
        commands = [("quota", "enable")]
        if self.qgroup != "0/5":
            commands += [("qgroup", "create", self.qgroup), ("qgroup", "assign", "0/5", self.qgroup)]
        for command in *commands, ("quota", "rescan", "-w"):
            succeeds("btrfs", *command, self.path)
        self.set_quota(self.quota_mib)
        return self

    def set_quota(self, mib):
        subprocess.run(["btrfs", "qgroup", "limit", f"{mib}M", self.qgroup, self.path], check=True)

    def use_up_quota(self):
        """Afterwards btrfs refuses even to shorten a file."""
        with open(f"{self.path}/other-program", "ab", buffering=0) as file:
            for size in 1 << 20, 1 << 16, 4096:
                with contextlib.suppress(OSError):
                    while file.write(bytes(size)):
                        os.fdatasync(file.fileno())
        self.update_figures()


class Volume:
    def __init__(self, path):
        self.path, self.image = path, path + ".img"

    def mount(self):
        """False: that is not possible here."""
        os.makedirs(self.path, exist_ok=True)
        commands = (
            ["truncate", "--size=16G", self.image],
            ["mkfs.ext4", "-q", "-T", "largefile", "-J", "size=16", self.image],
            ["mount", "-o", "loop,noinit_itable", self.image, self.path],
        )
        return all(succeeds(*command) for command in commands)

    def unmount(self):
        """The files stay in the image."""
        subprocess.run(["umount", "--lazy", self.path], check=True)

    @contextlib.contextmanager
    def frozen(self, at_most_s):
        assert os.path.ismount(self.path), "this would freeze the machine's own file system"
        with subprocess.Popen(
            ["sh", "-c", "trap '' PIPE; " + FREEZE, self.path, f"{at_most_s:.3f}"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,
        ) as shell:
            assert shell.stdout.readline() == b"frozen\n", f"{self.path} cannot be frozen"
            yield
