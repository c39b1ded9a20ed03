"""Controls tests/faults/faults.so: slow, failing and full disks, power loss, and jumps of the wall clock.

The numbers of the slots are those of tests/faults/faults.h."""

import errno
import mmap
import os
import struct
import unittest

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
            records = self.records(name)
            seen += len(records)
            path = os.path.join(data, name, "data.mdb")
            if not records or not os.path.exists(path):
                continue
            with open(path, "r+b") as file:
                # Newest first, so that the oldest content wins.
                for offset, before in reversed(records):
                    if rng.random() < chance:
                        os.pwrite(file.fileno(), before, offset)
                        undone += 1
        return seen, undone

    def records(self, name):
        path, records, at = os.path.join(self.folder, name + ".undo"), [], 0
        if not os.path.exists(path):
            return records
        with open(path, "rb") as file:
            content = file.read()
        # A process that dies while it writes a record has not written the page yet.
        while at + 16 <= len(content):
            offset, size = struct.unpack_from("=QQ", content, at)
            before = content[at + 16 : at + 16 + size]
            if len(before) == size:
                records.append((offset, before))
            at += 16 + size
        return records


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
