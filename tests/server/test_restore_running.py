#!/usr/bin/env python3
"""`holdfast restore --running` in the pods of the example for Kubernetes.

HOLDFAST_ROUNDS repeats the race between restores."""

import contextlib
import http.client
import http.server
import itertools
import json
import os
import pathlib
import resource
import subprocess
import threading
import time
import urllib.request

from pods import DOMAIN, PodTest, command, wait_for_voters

from support import ram_disk
from support.cluster import HANG_S, PROGRAM, USUAL_TIMEOUTS, Cluster, ask, main, wait_for
from support.disk_faults import HOLD_WAITING, SIZE_LIMIT, STATE_HOLD, Faults

setUpModule = ram_disk.use_in_module


class RestoreRunning(PodTest):
    """All volumes are lost, and the marker says that the cluster has existed."""

    @classmethod
    def setUpClass(cls):
        cls.backups = []
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            for value in "0", "1":
                ask(node, "PUT", "/kv/a", {"value": value})
                path = pathlib.Path(cluster.directory, value)
                command("backup", path, f"--endpoints={node.url}", f"--timeout={HANG_S}s").check_returncode()
                cls.backups.append(path.read_bytes())

    def setUp(self):
        self.pods = self.make_pods("--bootstrap-marker={}/marker")
        self.cluster.environment = USUAL_TIMEOUTS
        self.marker = pathlib.Path(self.cluster.directory, "marker")
        self.marker.touch()

    def begin(self, pod, source="-", faults=None):
        """Starts the command with no more settings than kubectl exec gives it."""
        variables = {
            **os.environ,
            "HOLDFAST_ID": pod.name,
            "HOLDFAST_DATA_DIR": os.path.dirname(pod.data),
            "TMPDIR": "/nonexistent",
            **(faults.environment() if faults else {}),
        }
        tool = self.enterContext(
            subprocess.Popen(
                [PROGRAM, "restore", "--running", source],
                env=variables,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
        )
        self.addCleanup(tool.kill)
        return tool

    @staticmethod
    def finish(tool, stream=None):
        output = tool.communicate(stream, timeout=HANG_S)[0].decode()
        return tool.returncode, output

    def wait_for_refusal(self, pod, reason, stream=None, status=2, faults=None):
        """Pods that are still starting may cause other refusals first."""

        def is_refused():
            found, output = self.finish(self.begin(pod, faults=faults), self.backups[0] if stream is None else stream)
            print(output, end="")
            self.assertIn(found, (2, status))
            return found == status and reason in output

        wait_for(f"the restore is refused with: {reason}", is_refused, every=0.1)

    def backup_file(self, number):
        path = pathlib.Path(self.cluster.directory, f"{number}.backup")
        path.write_bytes(self.backups[number])
        return path

    def make_faults(self):
        faults = Faults(self.cluster.directory + "/faults")
        self.addCleanup(faults.close)
        return faults

    def begin_and_hold(self, pod, faults):
        """Returns a restore of the second backup that has stopped in the middle of writing the state."""

        def is_held():
            tool = self.begin(pod, self.backup_file(1), faults)
            wait_for("it writes or ends", lambda: faults.get(STATE_HOLD) == HOLD_WAITING or tool.poll() is not None)
            self.assertIn(tool.poll(), (None, 2))
            return tool.poll() is None and tool

        faults.hold_state()
        return wait_for("the node has agreed", is_held, every=0.1)

    def assert_restored(self, value, witness=None):
        for pod in self.pods:
            wait_for(f"{pod.name} votes", pod.votes, every=0.1)
        self.assertEqual(len({wait_for("it answers", pod.status)["cluster_id"] for pod in self.pods}), 1)
        for pod in self.pods:
            if pod is not witness:
                self.assertEqual(ask(pod, "GET", "/kv/a?raw").body, value)

    def test_a_stream_restores_the_cluster_once_all_pods_and_the_witness_are_empty(self):
        first, second, witness = self.pods
        self.wait_for_refusal(first, "no node waits for data")
        self.assertFalse(os.path.exists(first.data))
        first.start()
        second.start()
        self.wait_for_refusal(first, f"{witness.host}:{witness.raft_port} does not answer")
        self.dns.addresses[DOMAIN].pop()
        self.wait_for_refusal(first, "found only 2 of 3 expected nodes")
        self.dns.addresses[DOMAIN].append(witness.host)
        witness.start("--witness")
        self.wait_for_refusal(witness, "a witness stores no data")

        advice = "holdfast restore --running FILE"
        wait_for("the log gives the command", lambda: advice in first.log())
        self.assertIn(advice, command("doctor", f"--data-dir={first.data}").stdout)
        wait_for(
            "doctor gives the command",
            lambda: advice in command("doctor", f"--endpoints={first.url}", "--timeout=500ms").stdout,
        )
        self.assertEqual([first.request("GET", path).status for path in ("/livez", "/readyz")], [200, 503])

        stalled = self.begin(first)
        stalled.stdin.write(self.backups[0][:100])
        wait_for("it is restored", lambda: self.finish(self.begin(first), self.backups[1])[0] == 0, every=0.1)
        self.assert_restored(b"1", witness)
        self.assertIn("has data", self.finish(stalled, self.backups[0][100:])[1])
        self.wait_for_refusal(second, "has data")

    def test_pods_that_ask_in_vain_to_join_allow_a_restore_only_when_the_survivor_is_empty_too(self):
        self.marker.unlink()
        survivor, *others = [pod.start() for pod in self.pods]
        wait_for_voters(self.pods)
        self.marker.touch()
        self.lose_volumes(others)
        for pod in others:
            wait_for("the pod asks to join", lambda pod=pod: "asking to join" in pod.log())
        self.wait_for_refusal(others[0], "has data")
        self.lose_volumes([survivor])
        wait_for("it is restored", lambda: self.finish(self.begin(survivor), self.backups[1])[0] == 0, every=0.5)
        self.assert_restored(b"1")

    def test_a_failed_restore_leaves_the_pod_waiting_as_before(self):
        self.marker.write_text("call the operator\n", "ascii")
        pod, whole, faults = self.pods[0].start("--expect=1"), self.backups[0], self.make_faults()
        self.dns.addresses[DOMAIN] = [pod.host]
        wait_for("the pod logs the marker's advice", lambda: "call the operator" in pod.log())
        self.wait_for_refusal(pod, "standard input is empty", b"", 65)
        for stream in whole[:100], whole[:-1], whole[:200] + bytes([whole[200] ^ 1]) + whole[201:]:
            self.wait_for_refusal(pod, "standard input is not a complete", stream, 65)
        tool = self.begin(pod)
        resource.prlimit(tool.pid, resource.RLIMIT_FSIZE, (100, 100))
        self.assertIn("cannot store standard input", self.finish(tool, whole)[1])
        self.assertNotIn("pausing", pod.log())
        self.assertEqual(os.listdir(pod.data), ["LOCK"])

        faults.set(SIZE_LIMIT, 8192)
        self.wait_for_refusal(pod, "No space left", faults=faults)
        faults.clear()
        self.begin_and_hold(pod, faults).kill()
        wait_for("the unfinished files are gone", lambda: os.listdir(pod.data) == ["LOCK"])
        # Deleting the marker still permits an empty cluster.
        self.marker.unlink()
        wait_for_voters([pod])
        self.assertEqual(ask(pod, "GET", "/kv/a").status, 404)

    def test_protected_data_is_restored_only_into_a_protected_pod(self):
        pod, token = self.pods[0], self.cluster.directory + "/root.token"
        command("keygen", token)
        auth, backup = ["--auth", f"--root-token-file={token}"], pathlib.Path(self.cluster.directory, "protected")
        client = [f"--endpoints={pod.url}", f"--token-file={token}", f"--timeout={HANG_S}s"]
        self.dns.addresses[DOMAIN] = [pod.host]
        self.cluster.extra.append("--expect=1")
        self.marker.unlink()
        pod.start(*auth)
        wait_for("the pod serves", lambda: command("put", "a", "secret", *client).returncode == 0)
        command("backup", backup, *client).check_returncode()
        self.marker.touch()
        self.lose_volumes([pod])
        self.wait_for_refusal(pod, "start the nodes with --auth", backup.read_bytes())
        pod.kill()
        pod.start(*auth)
        wait_for("it is restored", lambda: self.finish(self.begin(pod, backup))[0] == 0, every=0.1)
        wait_for("the pod has the data", lambda: "secret" in command("get", "a", *client).stdout)

    def test_a_restore_excludes_others_even_while_its_node_restarts(self):
        first, second, _ = [pod.start() for pod in self.pods]
        faults = self.make_faults()
        tool = self.begin_and_hold(first, faults)
        silent = f"{first.host}:{first.raft_port} does not answer"
        self.wait_for_refusal(first, "another command has already asked")
        self.wait_for_refusal(second, silent)
        first.kill()
        os.remove(first.log_path)
        first.start()
        wait_for("the new process pauses too", lambda: "pausing" in first.log())
        self.wait_for_refusal(second, silent)
        self.assertEqual(ask(first, "GET", "/livez").status, 200)
        faults.release_state()
        self.assertEqual(self.finish(tool)[0], 0)
        self.assertEqual(self.finish(self.begin(second), self.backups[0])[0], 2)
        self.assert_restored(b"1")

    def test_a_node_announces_its_restore_before_it_asks(self):
        pod, twin, _ = self.pods

        class Mirror(http.server.BaseHTTPRequestHandler):
            """A node that does everything at the same moment as `pod`."""

            def do_GET(self):
                with contextlib.suppress(OSError, http.client.HTTPException):
                    with urllib.request.urlopen(f"http://{pod.host}:{pod.raft_port}/raft/whois") as whois:
                        reply = {**json.load(whois), "waits": "0" * 15 + "1", "raft_addr": "twin:1"}
                    body = json.dumps(reply).encode()
                    self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

        mirror = self.enterContext(http.server.ThreadingHTTPServer((twin.host, twin.raft_port), Mirror))
        threading.Thread(target=mirror.serve_forever, args=[0.05]).start()
        self.addCleanup(mirror.shutdown)
        self.dns.addresses[DOMAIN].pop()
        pod.words = [word for word in pod.words if not word.startswith("--cluster-key")]
        self.wait_for_refusal(pod.start("--expect=2"), "twin:1 is being restored")

    def test_of_restores_that_race_only_one_succeeds(self):
        targets, files = [*self.pods, self.pods[0]], [self.backup_file(i % 2) for i in range(4)]

        def race():
            """All restores may be refused, so each further try starts them further apart."""
            tools, gap_s = [], next(gaps_s)
            for pod, file in zip(targets, files):
                tools.append(self.begin(pod, file))
                time.sleep(gap_s)
            return [file.stem for tool, file in zip(tools, files) if self.finish(tool)[0] == 0]

        for pod in self.pods:
            pod.start()
        for number in range(int(os.environ.get("HOLDFAST_ROUNDS", 1))):
            if number > 0:
                self.lose_volumes(self.pods)
            wait_for("all pods wait", lambda: all("has existed before" in pod.log() for pod in self.pods))
            gaps_s = itertools.count(0, 0.005)
            winners = wait_for("a restore succeeds", race)
            self.assertEqual(len(winners), 1)
            self.assert_restored(winners[0].encode())


if __name__ == "__main__":
    main()
