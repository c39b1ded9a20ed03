"""The disks on which a benchmark's nodes keep their data: this machine's, or a model of one that users have."""

import contextlib
import os
import subprocess
import tempfile

from clusters import BenchError, wait_until

MODELS = {"cloud": (1000, 0), "consumer": (0, 3000)}  # microseconds for a write, and for a flush


def add_disk_flags(parser):
    parser.add_argument(
        "--disk",
        choices=["local", "ram", *MODELS],
        default="local",
        help="`local` is --directory, and `ram` is /dev/shm. The others are models, and need root: on `cloud` a write"
        " takes 1 ms and a flush no time, and on `consumer`, an SSD without a capacitor, a flush takes 3 ms",
    )
    parser.add_argument("--slow-disk", default="./slow_disk", metavar="PROGRAM")


def must(*command):
    ran = subprocess.run(command, capture_output=True, text=True, check=False)
    if ran.returncode != 0:
        raise BenchError(f"{' '.join(command)} failed: {ran.stderr.strip()}")
    return ran.stdout.strip()


@contextlib.contextmanager
def disk(args):
    """Yields an empty folder on the chosen disk. A model is ext4 on a loop device over slow_disk.c."""
    with contextlib.ExitStack() as stack:
        parent = args.directory if args.disk == "local" else "/dev/shm"
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="bench-disk-", dir=parent))
        if args.disk in MODELS:
            image = f"{folder}/image"
            must("truncate", "--size=20G", image)
            must("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", image)
            os.mkdir(fuse := f"{folder}/fuse")
            os.mkdir(folder := f"{folder}/mount")
            # In a session of its own, so that it outlives Ctrl-C until the file system is unmounted.
            command = [args.slow_disk, image, fuse, *map(str, MODELS[args.disk])]
            server = stack.enter_context(subprocess.Popen(command, start_new_session=True))
            wait_until("mounting", lambda: os.path.ismount(fuse) or server.poll() is not None, every=0.02)
            if server.poll() is not None:
                raise BenchError(f"--disk={args.disk} needs root, and /dev/fuse")
            stack.callback(must, "umount", "--lazy", fuse)
            device = must("losetup", "--find", "--show", "--direct-io=on", f"{fuse}/disk")
            stack.callback(must, "losetup", "--detach", device)
            must("mount", device, folder)
            stack.callback(must, "umount", folder)
        yield folder


@contextlib.contextmanager
def on_own_disks(cluster, args):
    """Gives each node of a cluster that has not started a disk of its own."""
    with contextlib.ExitStack() as stack:
        cluster.disks = [stack.enter_context(disk(args)) for _ in cluster.disks]
        yield cluster
