"""Tests that delay a node's system calls with strace."""

import contextlib
import shutil
import subprocess
import unittest

from support.cluster import PATIENT, Cluster, Connection, main, wait_for


class Startup(unittest.TestCase):
    def test_the_first_client_that_can_connect_is_served(self):
        def status():
            with (
                contextlib.suppress(ConnectionRefusedError),
                contextlib.closing(Connection(cluster.nodes[0].http_port)) as client,
            ):
                return client.request("GET", "/status").status

        for threads in 0, 2:
            cluster = Cluster(1, environment=PATIENT)
            cluster.extra = (f"--http-threads={threads}",)
            # Leaves time to connect to a socket that is closed again at once.
            cluster.wrapper = [
                "strace",
                "-D",
                "-o",
                "/dev/null",
                "-e",
                "trace=listen",
                "-e",
                "inject=listen:delay_exit=200ms",
            ]
            with cluster:
                self.assertEqual(wait_for("it accepts a connection", status), 200)


if __name__ == "__main__":
    if shutil.which("strace") is None:
        print("SKIPPED: strace is not installed")
        raise SystemExit(77)
    if subprocess.run(["strace", "-D", "true"], capture_output=True, check=False).returncode != 0:
        print("SKIPPED: ptrace is not permitted here")
        raise SystemExit(77)
    main()
