"""What Holdfast's tools and LMDB's own find in a node's log."""

import json
import os
import re
import struct
import subprocess

from support.cluster import HANG_S, Node
from support.commands import output_of, run

REPLAYED = "took entries from a slot of the log"
WITHOUT_SLOTS, WITH_SLOTS = 9, 10


def lmdb_tool(node: Node, *command: str) -> str:
    """LMDB knows nothing of slots, so the output lacks a commit that a power loss has hidden."""
    return subprocess.check_output([*command, f"{node.data}/log"], text=True, timeout=HANG_S)


def log_format(node: Node) -> int:
    meta = run("inspect", "meta", f"--data-dir={node.data}").stdout  # the state may be damaged
    return int(re.findall(r"holdfast-log (\d+)", meta)[0])


def hide_last_commit(node: Node) -> None:
    """Gives the newer meta page of a stopped node the number that it had two commits before, so that LMDB uses the
    other one."""
    transaction_at = [144, os.sysconf("SC_PAGE_SIZE") + 144]
    with open(f"{node.data}/log/data.mdb", "r+b", buffering=0) as file:
        number, at = max((struct.unpack("=Q", os.pread(file.fileno(), 8, at))[0], at) for at in transaction_at)
        os.pwrite(file.fileno(), struct.pack("=Q", number - 2), at)
        os.fsync(file.fileno())


def keys_in_log(node: Node) -> dict[str, int]:
    """The keys that `inspect log` shows, each with the index of its last entry."""
    lines = output_of("inspect", "log", "--output=json", f"--data-dir={node.data}").splitlines()
    return {op["key"]: entry["index"] for entry in map(json.loads, lines) for op in entry.get("ops", ()) if "key" in op}


def last_index_by_doctor(node: Node) -> int:
    """Fails if `doctor` finds a problem."""
    report = output_of("doctor", f"--data-dir={node.data}")
    found = re.search(r"log: .* to (\d+), all checksums match", report)
    return int(found[1]) if found else 0
