"""How much memory a process has for itself."""
import re
import threading


def private_bytes(pid):
    """Private_Clean + Private_Dirty of all that is mapped, but for LMDB's files: these pages are the page cache's, and
    'private' only as long as nobody else has mapped them."""
    total, counted = 0, True
    with open(f"/proc/{pid}/smaps", encoding="utf-8") as smaps:
        for line in smaps:
            if re.match(r"[0-9a-f]+-[0-9a-f]+ ", line):
                counted = not line.rstrip().endswith(".mdb")
            elif counted and line.startswith(("Private_Clean:", "Private_Dirty:")):
                total += int(line.split()[1]) * 1024
    return total


def anonymous_bytes(pid):
    """Cheap to ask for while a node is at work: all private pages but a few of the program's own file."""
    with open(f"/proc/{pid}/status", encoding="utf-8") as status:
        return int(re.search(r"RssAnon:\s+(\d+)", status.read()).group(1)) * 1024


class PeakHeap(threading.Thread):
    """Within `with`, samples the anonymous memory of the processes; `bytes` is the most that one of them had."""

    def __init__(self, processes):
        super().__init__()
        self.processes, self.bytes, self.over = processes, 0, threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.over.set()
        self.join()

    def run(self):
        while not self.over.wait(0.05):
            self.bytes = max([self.bytes] + [anonymous_bytes(process.pid) for process in self.processes])
