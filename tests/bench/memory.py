"""How much memory a process has for itself."""

import contextlib
import re
import threading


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
            for process in self.processes:
                with contextlib.suppress(OSError, AttributeError):  # it has ended
                    self.bytes = max(self.bytes, anonymous_bytes(process.pid))
