"""A real file system on tests/faults/power_disk.c, a disk whose power a test can cut.  Needs root."""

import contextlib
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import unittest

from support.cluster import TOP, wait_for
from support.volume import Disk, succeeds

IN_NAMESPACE = "HOLDFAST_HAS_OWN_MOUNTS"


def enter_namespace():
    """Call this first.  Re-executes the test with its own mounts, if it may."""
    if IN_NAMESPACE not in os.environ and succeeds("unshare", "--mount", "true"):
        os.execvpe("unshare", ["unshare", "--mount", sys.executable, *sys.argv], {**os.environ, IN_NAMESPACE: "1"})


def build_or_skip():
    """For setUpModule."""
    global POWER_DISK
    if not succeeds("pkg-config", "fuse3"):
        raise unittest.SkipTest("libfuse3-dev is not installed")
    if IN_NAMESPACE not in os.environ or not os.access("/dev/fuse", os.W_OK):
        raise unittest.SkipTest("needs root, and /dev/fuse")
    # Not in the Makefile, so that the other tests do not need libfuse.
    POWER_DISK = unittest.enterModuleContext(tempfile.TemporaryDirectory()) + "/power_disk"
    fuse = subprocess.check_output(["pkg-config", "--cflags", "--libs", "fuse3"], text=True).split()
    compiler = shlex.split(os.environ.get("CC", "gcc"))
    source = f"{TOP}/tests/faults/power_disk.c"
    subprocess.run([*compiler, "-std=gnu23", "-O2", "-o", POWER_DISK, source, *fuse], check=True)


class PowerDisk:
    def __init__(self, folder, kind):
        self.image, self.fuse, self.path = f"{folder}/image", f"{folder}/fuse", f"{folder}/data"
        self.device = f"{self.fuse}/disk"
        _, *mkfs = Disk.FORMATS[kind]
        if not shutil.which(mkfs[0]):
            raise unittest.SkipTest(f"{mkfs[0]} is not installed")
        os.mkdir(self.fuse)
        os.mkdir(self.path)
        subprocess.run(["truncate", "--size=2G", self.image], check=True)
        subprocess.run([*mkfs, self.image], check=True, capture_output=True)

    @contextlib.contextmanager
    def mounted(self, seed):
        with subprocess.Popen([POWER_DISK, self.image, self.fuse, str(seed)]) as server, contextlib.ExitStack() as undo:
            wait_for("the disk appears", lambda: os.path.ismount(self.fuse) or server.poll() is not None)
            undo.callback(subprocess.run, ["umount", "--lazy", self.fuse], check=True)
            subprocess.run(["mount", "-o", "loop", self.device, self.path], check=True)
            undo.callback(subprocess.run, ["umount", "--lazy", self.path], check=True)
            yield

    def cut_after(self, requests):
        os.setxattr(self.device, "user.power", b"%d" % requests)

    def is_off(self):
        try:
            os.statvfs(self.device)
        except OSError:
            return True
        return False
