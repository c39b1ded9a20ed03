"""Reads which checkpoints and log entries a continuous backup still has, by docs/reference/backup-format.md.

It verifies no checksum: the test does all damage through this module, which remembers where."""

import collections
import contextlib
import glob
import os
import shutil
import struct

SEGMENT_HEADER = struct.Struct("<16x Q8x QQ 16xQ8x 16xQ8x 16x Q8x 16x QQ 40x Q 32x")
BLOCK_HEADER = struct.Struct("<16x Q 16x Q8x Q 56x")
Segment = collections.namedtuple("Segment", "run number size after last revision begin_ms end_ms ends_run")


def entries_in(data):
    """Yields the index and the record of each entry in the whole blocks of a segment."""
    block = SEGMENT_HEADER.size
    while block + BLOCK_HEADER.size <= len(data):
        size, after, n = BLOCK_HEADER.unpack_from(data, block)
        if block + size > len(data):
            return
        at = block + BLOCK_HEADER.size
        for index in range(after + 1, after + 1 + n):
            end = at + 4 + int.from_bytes(data[at : at + 4], "little")
            yield index, data[at + 4 : end]
            at = end
        block += size


def revision_of(checkpoint):
    """From the table `meta`, which is the first block."""
    at, end = 40, 40 + int.from_bytes(checkpoint[32:36], "little")
    while at < end:
        key_size, value_size = struct.unpack_from("<HI", checkpoint, at)
        key, at = checkpoint[at + 6 : at + 6 + key_size], at + 6 + key_size + value_size
        if key == b"revision":
            return int(checkpoint[at - value_size : at])
    return 1


def run_of(file):
    return int(file.parent.name.split("-")[1])


class Run:
    """The intact parts of a run."""

    def __init__(self):
        self.checkpoints = {}  # log index: revision
        self.entries = {}  # log index: record
        self.segments = {}  # number: Segment, or None if its header is damaged

    def reaches(self, index):
        return any(
            all(i in self.entries for i in range(start + 1, index + 1)) for start in self.checkpoints if start <= index
        )


class Folder:
    def __init__(self, path):
        self.path = path
        self.finished = {}  # file: its bytes
        self.intact_bytes = {}  # (run, number) of a damaged segment: where the damage begins
        self.damaged = set()  # the bytes of damaged checkpoints, and of segments with a damaged header
        self.may_expire = False
        self.runs, self.head = {}, None

    def files(self):
        names = glob.glob("run-*/*", root_dir=self.path)  # Path.glob fails if a run expires meanwhile.
        return sorted(self.path / name for name in names if not name.endswith(".head"))

    def size(self):
        total = 0
        for file in self.path.rglob("*"):
            with contextlib.suppress(FileNotFoundError):  # The follower has renamed a temporary file.
                total += file.stat().st_size if file.is_file() else 0
        return total

    def read(self):
        """Updates `runs` and `head`.  Fails if a finished file has changed, or has gone without a reason."""
        self.runs, found = {}, {}
        head = self.path / "head"
        self.head = self.add_segment(head.read_bytes()) if head.exists() else None
        for file in self.files():
            try:
                data = found[file] = file.read_bytes()
            except FileNotFoundError:
                continue
            assert self.finished.get(file, data) == data, f"the finished file {file} has changed"
            run = self.runs.setdefault(run_of(file), Run())
            if file.suffix == ".entries":
                run.segments[int(file.stem)] = self.add_segment(data)
            elif data not in self.damaged:
                run.checkpoints[int(file.stem)] = revision_of(data)
        gone = self.finished.keys() - found.keys()
        assert self.may_expire or not gone, f"nothing has expired, but these files are gone: {gone}"
        self.finished = found
        return self

    def add_segment(self, data):
        if data in self.damaged:
            return None
        segment = Segment(*SEGMENT_HEADER.unpack_from(data))
        run = self.runs.setdefault(segment.run, Run())
        run.segments[segment.number] = segment
        run.entries.update(entries_in(data[: segment.size][: self.intact_bytes.get(segment[:2])]))
        return segment

    def lose(self, file):
        file.unlink()
        self.finished.pop(file, None)

    def damage(self, file, at, cuts):
        """Cuts the file off at this byte, or flips a bit there."""
        old = file.read_bytes()
        new = old[:at] if cuts else old[:at] + bytes([old[at] ^ 4]) + old[at + 1 :]
        if file.suffix == ".backup" or at < SEGMENT_HEADER.size or old in self.damaged:
            self.damaged.add(new)
        elif at < (segment := Segment(*SEGMENT_HEADER.unpack_from(old))).size:
            self.intact_bytes[segment[:2]] = min(at, self.intact_bytes.get(segment[:2], at))
        file.write_bytes(new)
        self.finished.pop(file, None)

    def copy(self, path, wanted=lambda file: True):
        """The follower may be running, so the head goes first."""
        copy = Folder(path)
        copy.intact_bytes, copy.damaged = dict(self.intact_bytes), set(self.damaged)
        path.mkdir()
        if wanted(self.path / "head"):
            shutil.copy(self.path / "head", path)
        for file in filter(wanted, self.files()):
            os.makedirs(path / file.parent.name, exist_ok=True)
            shutil.copy(file, path / file.parent.name)
        return copy.read()
