"""Runs `holdfast backup --follow`, and reads the folder that it writes."""
import base64
import json
import pathlib
import re
import struct

from support.cluster import PROGRAM, wait_for
from support.commands import Program, run

HEADER = struct.Struct("<8s14Q") # of a block of entries, from docs/reference/backup-format.md


def blocks_of(file):
    """Yields the offset and the revision of each whole block.  The revision is 0 if the block does not reach it."""
    data, at = file.read_bytes(), 0
    while at + HEADER.size <= len(data):
        _, _, size, _, _, after, _, n, _, applied, revision, *_ = HEADER.unpack_from(data, at)
        if size < HEADER.size or at + size > len(data):
            return
        yield at, revision if after + n == applied else 0
        at += size


def field(item, name):
    return item[name].encode() if name in item else base64.b64decode(item[name + "_b64"])


def exported(path, *flags):
    """The keys and values of a backup, as a dictionary of bytes."""
    done = run("export", f"--backup={path}", *flags)
    assert done.returncode == 0, done.stderr
    return {field(item, "key"): field(item, "value") for item in map(json.loads, done.stdout.splitlines()[:-1])}


class Follower(Program):
    def __init__(self, folder, nodes, *flags):
        super().__init__(None, PROGRAM, "backup", str(folder), "--follow",
                         "--endpoints=" + ",".join(node.url.replace("http:", "https:" if node.cluster.tls else "http:")
                                                   for node in nodes), *flags)
        self.folder = pathlib.Path(folder)

    def __exit__(self, *_):
        self.end()

    def chains(self):
        """The full backups, the oldest first."""
        return sorted(self.folder.glob("*.backup"))

    def files(self, chain=-1):
        return sorted(pathlib.Path(f"{self.chains()[chain]}.log").glob("0*"))

    def revision(self):
        """The last revision in the newest chain."""
        try:
            return max((revision for file in self.files() for _, revision in blocks_of(file)), default=0)
        except (IndexError, FileNotFoundError): # there is no chain yet, or the file has just been finished
            return 0

    def wait_saved(self, revision):
        wait_for(f"the backup has revision {revision}", lambda: self.poll() is not None or self.revision() >= revision)
        assert self.poll() is None, self.lines

    def stop(self):
        self.terminate()
        assert self.wait_end() == 0, self.lines


def covered(folder):
    """What doctor prints about the folder, and the first and last revision of each chain."""
    done = run("doctor", f"--backup={folder}")
    return done, [(int(first), int(last)) for first, last in re.findall(r"revisions (\d+) to (\d+)", done.stdout)]
