#!/usr/bin/env python3
"""Both client libraries work in a child that was forked while other threads held their locks.

A child would also inherit the locks of a sanitizer, so the C program does this only in a build without one.

HOLDFAST_FORKS: how often a process forks while its other threads are busy (10)."""

from test_fork import PYTHON, C, Scenarios

from support.cluster import main


class BusyThreads(Scenarios):
    def test_a_child_can_write_and_read(self):
        self.run_with_tls((C, "threads"), (PYTHON, "threads"))


if __name__ == "__main__":
    main()
