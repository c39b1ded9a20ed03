"""Runs `holdfast demo`."""

import re
import signal
import socket
import subprocess
import threading

from support.cluster import HANG_S, PROGRAM, Ports, wait_for


def reserve_port(ports: Ports):
    """A --port for a demo of one node.  `ports` also reserves the playground's and the Raft port."""
    while True:
        port = ports.take()
        try:
            for other in port - 1, port + 1000:
                ports.held.append(holder := socket.socket())
                holder.bind(("0.0.0.0", other))
                holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            return port
        except (OSError, OverflowError):
            continue


class Demo:
    """A running demo and its output so far."""

    def __init__(self, *flags):
        self.process = subprocess.Popen(
            [PROGRAM, "demo", *flags],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            stdin=subprocess.DEVNULL,
        )
        self.output = ""
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            self.output += line

    def __enter__(self):
        self.wait_output("Ctrl-C stops the cluster")
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.interrupt()
        self.process.stdout.close()

    def wait_output(self, words):
        wait_for(f"the demo prints: {words}", lambda: words in self.output or self.process.poll() is not None)
        if words not in self.output:
            raise AssertionError(f"the demo ended; its output:\n{self.output}")

    def interrupt(self, number=signal.SIGINT):
        self.process.send_signal(number)
        status = self.process.wait(HANG_S)
        self.reader.join()
        return status

    def nodes(self):
        return {
            name: (url, int(pid))
            for name, url, pid in re.findall(r"(node\d)  (http://\S+)   process (\d+)", self.output)
        }

    def directory(self):
        return re.search(r"the data is in (\S+)", self.output).group(1)

    def leader(self):
        return re.search(r"running; (\w+) leads", self.output).group(1)

    def page(self):
        return re.search(r"in a browser:\s+(\S+)", self.output).group(1)
