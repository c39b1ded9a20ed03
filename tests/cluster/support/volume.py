"""A small disk in memory, and an ext4 file system in a file, which a test can freeze as backups of virtual machines do.
Needs root."""
import contextlib
import os
import shutil
import subprocess
import unittest

# The shell thaws the file system even if the test is killed: a process that waits for it cannot be killed.
FREEZE = 'fsfreeze --freeze "$0" || exit; echo frozen; timeout "$1" cat; fsfreeze --unfreeze "$0"'


@contextlib.contextmanager
def small_disk(path, size):
    os.makedirs(path)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "none", path],
                      stderr=subprocess.DEVNULL, check=False).returncode != 0:
        raise unittest.SkipTest("a small disk cannot be mounted: needs root")
    try:
        yield path
    finally:
        subprocess.run(["umount", "-l", path], check=True)


class Volume:
    def __init__(self, path):
        self.path, self.image = path, path + ".img"

    def mount(self):
        """False: that is not possible here."""
        os.makedirs(self.path, exist_ok=True)
        commands = (["truncate", "--size=16G", self.image],
                    ["mkfs.ext4", "-q", "-T", "largefile", "-J", "size=16", self.image],
                    ["mount", "-o", "loop,noinit_itable", self.image, self.path])
        return all(shutil.which(command[0]) and subprocess.run(command, capture_output=True, check=False).returncode == 0
                   for command in commands)

    def unmount(self):
        """The files stay in the image."""
        subprocess.run(["umount", "--lazy", self.path], check=True)

    @contextlib.contextmanager
    def frozen(self, at_most_s):
        assert os.path.ismount(self.path), "this would freeze the machine's own file system"
        with subprocess.Popen(["sh", "-c", "trap '' PIPE; " + FREEZE, self.path, f"{at_most_s:.3f}"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as shell:
            assert shell.stdout.readline() == b"frozen\n", f"{self.path} cannot be frozen"
            yield
