"""Graceful shutdown: the leader hands over, requests in flight complete, and nothing is lost. Also SIGHUP."""

import contextlib
import signal
import subprocess
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, main, metrics, series, wait_for
from support.load import Load

setUpModule = ram_disk.use_in_module


class Stop(unittest.TestCase):
    def test_a_stopping_leader_transfers_leadership(self):
        with Cluster(3) as cluster:
            leader = cluster.wait_ready()
            with Load(cluster) as load:
                load.wait_progress(100)
                self.assertEqual(leader.stop(), 0)
                self.assertIn("stopped", leader.log())
                load.wait_progress(100)
                leader.start()
                load.wait_progress(100)
            cluster.wait_ready()
            load.verify(self)

    def test_a_stopped_node_needs_no_replay(self):
        with Cluster(1, "--stop-timeout=1h", environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            self.assertEqual(node.put("k", b"v").status, 200)
            applied = node.status()["applied_index"]
            self.assertEqual(node.stop(), 0)
            node.start()
            cluster.wait_ready()
            self.assertIn(f"applied={applied} ", node.log().split("stopped")[1])
            self.assertEqual(node.get("k").body, b"v")

    def test_sigint_also_stops_gracefully(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            node.process.send_signal(signal.SIGINT)
            self.assertEqual(node.process.wait(HANG_S), 0)

    def test_a_second_signal_exits_immediately(self):
        with Cluster(1, "--stop-timeout=1h", "--max-timeout=1h") as cluster:
            node = cluster.wait_ready()
            with contextlib.closing(node.connect()) as connection:  # a graceful stop waits for this read
                connection.http.request("GET", "/kv/key?min_revision=1000&timeout=1h")
                wait_for("the read waits", lambda: series(metrics(node))["holdfast_reads_waiting"] > 0)
                node.process.send_signal(signal.SIGTERM)
                wait_for("it began to stop", lambda: "stopping" in node.log())
                self.assertEqual(node.stop(), 0)
            self.assertIn("stopped at once by a second signal", node.log())

    def test_a_response_that_is_being_sent_is_finished(self):
        for threads in (0, 2):
            with Cluster(1, "--stop-timeout=1h", f"--http-threads={threads}") as cluster:
                node, value = cluster.wait_ready(), b"v" * 1_500_000
                self.assertEqual(node.put("large", value).status, 200)
                with contextlib.closing(node.connect()) as connection:
                    connection.http.request("GET", "/kv/large?raw")
                    response = connection.http.getresponse()
                    node.process.ended_by_us = True
                    node.process.send_signal(signal.SIGTERM)
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        node.process.wait(0.5)
                    self.assertEqual(response.read(), value)
                    self.assertEqual(node.process.wait(HANG_S), 0)

    def test_a_node_without_quorum_stops_within_its_timeout(self):
        with Cluster(3, "--stop-timeout=1s") as cluster:
            alone = cluster.wait_ready()
            for node in cluster.nodes:
                if node is not alone:
                    node.kill()
            self.assertEqual(alone.stop(), 0)

    def test_slow_requests_are_logged_without_their_keys(self):
        with Cluster(1, "--slow-request=200ms") as cluster:
            node = cluster.wait_ready()
            revision = node.status()["revision"]
            self.assertEqual(node.get("secret-key", f"?min_revision={revision + 9}&timeout=300ms").status, 504)
            wait_for("it is logged", lambda: 'slow request route="GET /kv/{key}" status=504' in node.log())
            self.assertNotIn("secret-key", node.log())

    def test_sighup_reloads_the_configuration(self):
        with Cluster(1) as cluster:
            path = cluster.directory + "/holdfast.conf"

            def configure(text):
                with open(path, "w", encoding="utf-8") as file:
                    file.write(text)

            configure("log-level = warn\nmax-timeout = 1h\n")
            node = cluster.nodes[0]
            node.kill()
            with open(node.log_path, "w", encoding="utf-8"):
                pass
            node.start(f"--config={path}", "--slow-request=0")
            cluster.wait_ready()
            self.assertNotIn(" info ", node.log())  # a slow machine may cause warnings
            configure("log-level = info\nmax-timeout = 1h\n")
            node.process.send_signal(signal.SIGHUP)
            wait_for("it is logged", lambda: "reloaded the options changed=log-level" in node.log())
            configure("log-level = loud\n")
            node.process.send_signal(signal.SIGHUP)
            wait_for("it logs the error", lambda: ":1: log-level:" in node.log())
            response = node.request("POST", "/admin/reload")
            self.assertEqual((response.status, response.code()), (400, "bad_request"))
            self.assertIn(":1: log-level:", response.json()["error"]["message"])
            # Flags take precedence over the file; some options need a restart.
            configure(
                "log-level = info\ntimeout = 4s\nmax-timeout = 6s\nquota = 1GiB\nmax-connections = 99\nid = other\n"
            )
            self.assertEqual(
                node.request("POST", "/admin/reload").json(),
                {
                    "changed": ["quota", "timeout", "max-timeout"],
                    "needs_restart": ["max-connections"],
                    "files": [],
                    "refused": None,
                },
            )
            wait_for(
                "the quota is logged", lambda: node.request("GET", "/stats").json()["state"]["quota_bytes"] == 1 << 30
            )
            self.assertEqual(node.request("GET", "/kv/a?min_revision=1000&timeout=1h").status, 504)
            self.assertEqual(
                node.request("POST", "/admin/reload").json(),
                {"changed": [], "needs_restart": ["max-connections"], "files": [], "refused": None},
            )
            configure("log-level = info\nquota = 2GiB\n")
            output = subprocess.run(
                [PROGRAM, "reload", f"--endpoints={node.http_addr}"],
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                check=False,
            ).stdout
            self.assertEqual(output, f"{node.http_addr}: changed quota, timeout, max-timeout\n")
            self.assertEqual(node.put("k", b"v").status, 200)


if __name__ == "__main__":
    main()
