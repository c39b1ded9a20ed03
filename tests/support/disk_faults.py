"""Controls tests/faults/faults.so: slow, failing and full disks, power loss, and jumps of the wall clock.

The numbers of the slots are those of tests/faults/faults.h."""

import errno
import mmap
import os
import pathlib
import struct
import unittest
from typing import NamedTuple

BUILD = os.environ.get("top_builddir", ".")
FAULTS = os.path.join(BUILD, "tests", "faults", ".libs", "faults.so")
PROXY = os.path.join(BUILD, "tests", "faults", "holdfast-proxy")

SLOTS = 32
(
    SYNC_DELAY_MS,
    CALLS,
    FILES,
    ERRNO,
    SKIP,
    SHORT,
    SIZE_LIMIT,
    WALL_MS,
    UNDO,
    LIE,
    SYNCS,
    PAGE_WRITES,
    META_WRITES,
    FAILED,
    WALL_READS,
    CONNECTS,
    SUSPENDED_MS,
    FLUSH_US,
    HICCUPS,
    BYTES_PER_MS,
    STATE_HOLD,
    DISK_BYTES,
) = range(22)
CALL_SYNC, CALL_PAGES, CALL_META, CALL_READ, CALL_RANGE = 1, 2, 4, 8, 16
FILE_LOG, FILE_STATE = 1, 2
HOLD_NONE, HOLD_NEXT, HOLD_WAITING = range(3)
UNDO_RECORD = struct.Struct("=QQQ4096s4096s")
META_PAGES_END = 2 * min(mmap.PAGESIZE, 32 << 10)


class Write(NamedTuple):
    """The part of an unflushed write that lies within one page."""

    inode: int
    offset: int
    before: bytes
    after: bytes


class Faults:
    """One node's fault settings and counters, in a shared file that outlives its process."""

    def __init__(self, folder):
        if "HOLDFAST_STATIC" in os.environ:
            raise unittest.SkipTest("a static program cannot preload the library for faults")
        self.folder = folder
        os.makedirs(folder, exist_ok=True)
        self.path = os.path.join(folder, "orders")
        with open(self.path, "wb") as file:
            file.write(bytes(8 * SLOTS))
        with open(self.path, "r+b") as file:
            self.map = mmap.mmap(file.fileno(), 8 * SLOTS)

    def close(self):
        self.map.close()

    def set(self, slot, value):
        struct.pack_into("=q", self.map, 8 * slot, value)

    def get(self, slot):
        return struct.unpack_from("=q", self.map, 8 * slot)[0]

    def environment(self, routes=None):
        # A sanitizer wants to be the first library; it need not be.
        asan = os.environ.get("ASAN_OPTIONS", "")
        # LD_PRELOAD splits at spaces, which the folder's path may contain.
        folder, name = os.path.split(os.path.abspath(FAULTS))
        libraries = ":".join(filter(None, [folder, os.environ.get("LD_LIBRARY_PATH")]))
        variables = {
            "LD_PRELOAD": name,
            "LD_LIBRARY_PATH": libraries,
            "HOLDFAST_FAULTS": self.path,
            "HOLDFAST_FAULTS_UNDO": self.folder,
            "ASAN_OPTIONS": (asan + ":" if asan else "") + "verify_asan_link_order=0",
        }
        if routes:
            variables["HOLDFAST_FAULTS_ROUTES"] = ",".join(f"{a}={b}" for a, b in routes.items())
        return variables

    def clear(self):
        """Clears all disk faults. The wall clock keeps its offset."""
        for slot in (SYNC_DELAY_MS, CALLS, SIZE_LIMIT, SKIP, SHORT):
            self.set(slot, 0)

    def fail(self, calls, files, code=errno.EIO, skip=0, short=False):
        self.set(CALLS, 0)
        for slot, value in ((FILES, files), (ERRNO, code), (SKIP, skip), (SHORT, int(short))):
            self.set(slot, value)
        self.set(CALLS, calls)

    # ---- a state file that advances only when the test says so

    def hold_state(self):
        """The next commit of the state file waits.  One that is waiting goes ahead."""
        self.set(STATE_HOLD, HOLD_NEXT)

    def release_state(self):
        self.set(STATE_HOLD, HOLD_NONE)

    def step_state_until(self, condition):
        """For wait_for, after hold_state: lets commits pass one by one, and holds the file where the condition is
        true."""
        if self.get(STATE_HOLD) != HOLD_WAITING:
            return False
        if condition():
            return True
        self.hold_state()
        return False

    # ---- power loss

    def lose_unflushed(self, data, chance, rng):
        """Undoes each unflushed write with probability `chance`; the process must be dead. Returns the numbers of
        unflushed and of undone writes."""
        seen = undone = 0
        for name in ("log", "state"):
            writes = self.unflushed(name)
            seen += len(writes)
            path = os.path.join(data, name, "data.mdb")
            if writes and os.path.exists(path):
                with open(path, "r+b") as file:
                    undone += sum(undo(file.fileno(), write) for write in reversed(writes) if rng.random() < chance)
            self.undo_file(name).write_bytes(b"")  # what has survived is on the disk
        return seen, undone

    def undo_file(self, name: str) -> pathlib.Path:
        return pathlib.Path(self.folder, name + ".undo")

    def unflushed(self, name: str) -> list[Write]:
        """The writes to the log or the state since its last flush, oldest first."""
        content = self.undo_file(name).read_bytes() if self.undo_file(name).exists() else b""
        # A process that dies while it writes a record has not written the page yet.
        whole = content[: len(content) - len(content) % UNDO_RECORD.size]
        return [
            Write(inode, offset, before[:size], after[:size])
            for inode, offset, size, before, after in UNDO_RECORD.iter_unpack(whole)
        ]

    def records(self, name: str) -> list[Write]:
        """The unflushed writes of a commit that is under way.  A finished one may leave its meta page unflushed."""
        return [write for write in self.unflushed(name) if write.offset >= META_PAGES_END]


def undo(fd: int, write: Write) -> bool:
    """Returns false if the file or these bytes have been replaced since the write."""
    if os.fstat(fd).st_ino != write.inode or os.pread(fd, len(write.after), write.offset) != write.after:
        return False
    os.pwrite(fd, write.before, write.offset)
    return True


def flip(path, text):
    """Flips a bit in every occurrence of the text, because LMDB keeps old copies of pages."""
    with open(path, "r+b") as file:
        content = file.read()
        at, copies = content.find(text), 0
        while at >= 0:
            os.pwrite(file.fileno(), bytes([content[at] ^ 1]), at)
            at, copies = content.find(text, at + 1), copies + 1
    assert copies > 0, f"{text!r} is in {path}"


def block(node, targets, port):
    """From its next start, the node's connections to the targets go to this port instead."""
    faults = Faults(os.path.join(node.cluster.directory, "faults", node.name))
    routes = faults.environment({target.raft_port: port for target in targets})
    faults.close()
    node.environment = lambda: {**node.cluster.environment, **routes}
