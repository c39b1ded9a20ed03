#!/usr/bin/env python3
"""A node reports to the service manager: ready, alive, stopping; and a loop that hangs stops reporting."""
import os
import signal
import socket
import tempfile
import time
import unittest

from support.cluster import Cluster, main, wait_for


class Service(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.TemporaryDirectory()
        self.addCleanup(self.folder.cleanup)
        self.path = os.path.join(self.folder.name, "notify")
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.addCleanup(self.socket.close)
        self.socket.bind(self.path)
        self.socket.settimeout(0.1)
        self.reports = []

    def received(self, report):
        try:
            while True:
                self.reports.append(self.socket.recv(4096).decode())
        except TimeoutError:
            return report in self.reports

    def test_sd_notify_reports_ready_watchdog_and_stopping(self):
        environment = {"NOTIFY_SOCKET": self.path, "WATCHDOG_USEC": "1500000"}
        with Cluster(1, environment=environment) as cluster:
            node = cluster.nodes[0]
            wait_for("the node is ready", lambda: self.received("READY=1"))
            for _ in range(3):
                self.reports.clear()
                wait_for("the watchdog is fed", lambda: self.received("WATCHDOG=1"))
            node.process.send_signal(signal.SIGSTOP)
            self.received("")
            self.reports.clear()
            time.sleep(1.5)
            self.assertFalse(self.received("WATCHDOG=1"), "a process that hangs feeds no watchdog")
            node.process.send_signal(signal.SIGCONT)
            node.stop()
            wait_for("the node announced its end", lambda: self.received("STOPPING=1"))


if __name__ == "__main__":
    main()
