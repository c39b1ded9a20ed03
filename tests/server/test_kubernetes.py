#!/usr/bin/env python3
"""The example for Kubernetes: its own arguments start a cluster that grows and heals, on addresses that stand for its
pods.

tests/kubernetes tests the chart on real pods.  This file tests the mechanisms that the chart relies on.
HOLDFAST_ROUNDS repeats the race between restores."""

import contextlib
import http.client
import http.server
import itertools
import json
import os
import pathlib
import re
import resource
import shutil
import subprocess
import threading
import time
import unittest
import urllib.request

from support import ram_disk
from support.cluster import HANG_S, PROGRAM, STABLE_LEADER, TOP, Cluster, Node, ask, main, wait_for
from support.disk_faults import HOLD_WAITING, SIZE_LIMIT, STATE_HOLD, Faults
from support.dns import Dns

MANIFEST = os.path.join(os.environ.get("top_srcdir", "."), "deploy", "kubernetes", "holdfast.yaml")
DOMAIN = "holdfast-peers.default.svc.cluster.local"

setUpModule = ram_disk.use_in_module


def manifest():
    with open(MANIFEST, encoding="utf-8") as file:
        return file.read()


class Pod(Node):
    """What Kubernetes would run as holdfast-N; its names and ports are those of an address of this machine."""

    def __init__(self, cluster, number, dns):
        self.host = f"127.0.9.{number + 1}"
        super().__init__(cluster, f"holdfast-{number}", cluster.http_port, cluster.raft_port)
        self.http_addr = f"{self.host}:{self.http_port}"
        self.url = f"http://{self.http_addr}"
        words = re.findall(r'^            - "?([^\s"]+)"?$', manifest(), re.MULTILINE)
        assert words[0] == "server" and len(words) > 8, words
        replaced = {
            "$(POD_NAMESPACE)": "default",
            "$(POD_NAME)." + DOMAIN: self.host,
            "$(POD_NAME)": self.name,
            "[::]": self.host,
            "/etc/holdfast/cluster.key": cluster.key,
            "/data": cluster.directory + "/data",
            ":8001": f":{self.http_port}",
            ":9001": f":{self.raft_port}",
        }
        self.words = [dns.flag]
        for word in words[1:]:
            for name, value in replaced.items():
                word = word.replace(name, value)
            self.words.append(word)
        cluster.nodes.append(self)

    def flags(self):
        return self.words


def command(*words):
    return subprocess.run([PROGRAM, *words], capture_output=True, text=True, check=False)


def voters(pod):
    """The names of the voters, or None while there is no leader, or the members change."""
    try:
        found = pod.request("GET", "/cluster/members").json()
    except (OSError, http.client.HTTPException):
        return None
    if not found.get("from_leader") or found["change_under_way"]:
        return None
    return sorted(member["name"] or "" for member in found["members"] if member["role"] in ("voter", "leader"))


def wait_for_voters(pods):
    wait_for(f"{len(pods)} pods are the voters", lambda: voters(pods[0]) == [pod.name for pod in pods], every=0.1)


class PodTest(unittest.TestCase):
    def make_pods(self, *flags):
        """Returns three pods that do not run yet.  In `flags`, {} stands for the cluster's directory."""
        self.dns = self.enterContext(Dns())
        self.cluster = cluster = self.enterContext(Cluster(0, environment=STABLE_LEADER))
        cluster.http_port, cluster.raft_port = cluster.ports.take(), cluster.ports.take()
        cluster.key = cluster.directory + "/cluster.key"
        cluster.extra = [flag.format(cluster.directory) for flag in flags]
        subprocess.run([PROGRAM, "keygen", cluster.key], check=True, stdout=subprocess.DEVNULL)
        self.dns.addresses[DOMAIN] = [f"127.0.9.{i}" for i in range(1, 4)]
        return [Pod(cluster, i, self.dns) for i in range(3)]

    @staticmethod
    def lose_volumes(pods):
        for pod in pods:
            pod.kill()
            shutil.rmtree(pod.data)
            os.remove(pod.log_path)
        for pod in pods:
            pod.start()


class Kubernetes(PodTest):
    def start_pods(self, *flags):
        """Returns three pods that have formed a cluster."""
        pods = [pod.start() for pod in self.make_pods(*flags)]
        wait_for_voters(pods)
        return pods

    def test_the_manifest_is_rendered_from_the_present_chart(self):
        checked = subprocess.run(
            [f"{TOP}/scripts/render-manifest", "--check"], capture_output=True, text=True, check=False
        )
        self.assertEqual(checked.returncode, 0, checked.stderr)

    def test_the_manifest_starts_a_cluster_and_pods_join_and_return(self):
        pods = self.start_pods()
        for path in re.findall(r"path: (/\w+),", manifest()):
            wait_for(f"{path} succeeds", lambda path=path: pods[1].request("GET", path).status == 200)
        self.assertEqual(ask(pods[2], "PUT", "/kv/a", {"value": "1"}, headers={"Host": "holdfast.default"}).status, 200)
        self.dns.addresses[DOMAIN].append("127.0.9.4")
        pods.append(Pod(self.cluster, 3, self.dns).start())
        wait_for_voters(pods)
        self.assertEqual(ask(pods[3], "GET", "/kv/a?raw").body, b"1")
        self.returns(pods[2], pods[2].kill, lambda: shutil.rmtree(pods[2].data))
        # This copy does not record a removal, so the node must keep it.
        self.returns(
            pods[3],
            pods[3].stop,
            lambda: shutil.copytree(pods[3].data, pods[3].data + ".old"),
            lambda: self.remove(pods[0], pods[3]),
        )
        wait_for("the data from before the removal is deleted", lambda: not os.path.exists(pods[3].data + ".old2"))

        def remove_while_running():
            self.remove(pods[0], pods[3])
            wait_for("the pod does not exit", lambda: "waiting to be stopped" in pods[3].log())
            self.assertEqual([pods[3].request("GET", path).status for path in ("/livez", "/readyz")], [200, 503])
            self.assertIn("kubectl delete pod", command("doctor", f"--endpoints={pods[3].url}").stdout)
            self.assertEqual(pods[3].stop(), 0)

        self.returns(pods[3], remove_while_running)
        wait_for_voters(pods)
        wait_for(
            "no pile has grown",
            lambda: sorted(os.listdir(os.path.dirname(pods[3].data)))[3:] == ["holdfast-3", "holdfast-3.old"],
        )

        shrink = [
            "member",
            "remove",
            "--until-restart",
            "--if-present",
            "holdfast-4",
            "holdfast-3",
            "holdfast-2",
            f"--endpoints={pods[0].url}",
        ]
        wait_for("the surplus members are removed", lambda: command(*shrink).returncode == 0)
        wait_for_voters(pods[:2])
        self.assertEqual(command(*shrink).stdout, "")
        for pod in pods:
            pod.kill()
        self.assertNotEqual(command(*shrink, "--timeout=300ms").returncode, 0)

    def test_recover_pauses_a_running_node_only_if_it_has_no_leader(self):
        pods = self.start_pods()
        recover = ["recover", "--running", f"--data-dir={self.cluster.directory}/data", "--id=holdfast-0"]
        self.assertIn("set HOLDFAST_ENDPOINTS", command(*recover, "--yes", "--http-addr=127.0.9.8:1").stderr)
        recover.append(f"--http-addr={pods[0].http_addr}")
        ask(pods[0], "PUT", "/kv/a", {"value": "1"})
        refused = command(*recover, "--yes")
        self.assertIn("it has a leader", refused.stderr)
        self.assertNotIn("pausing", pods[0].log())
        # With another cluster key, the pod is cut off from the raft ports of the others.
        other_key = self.cluster.directory + "/other.key"
        command("keygen", other_key)
        pods[0].kill()
        pods[0].start(f"--cluster-key-file={other_key}", "--election-timeout=600-1200ms")  # so it pauses sooner
        wait_for("the pod runs", pods[0].status)
        wait_for("the others have a leader", lambda: voters(pods[1]))
        answers = (command(*recover, "--yes").stderr for _ in range(10))
        self.assertIn(
            "only cut off", next((answer for answer in answers if "only just lost it" not in answer), "it never pauses")
        )
        # Now no two pods reach each other.  A voter still counts while its certificate is about to expire.
        top = self.cluster.directory
        command("cert", "init", top).check_returncode()
        command("cert", "issue", "pod", pods[1].host, "--ttl=5d", f"--dir={top}").check_returncode()
        for pod in pods[1:]:
            pod.kill()
        pods[1].start(f"--tls-cert={top}/pod.crt", f"--tls-key={top}/pod.key", "--optional=client-tls")
        self.assertIn("certificate_expires", wait_for("the pod runs", pods[1].status)["alarms"])
        wait_for("the node runs again", pods[0].status)
        answers = (command(*recover, "--yes") for _ in range(10))
        refused = next(answer for answer in answers if "only just lost it" not in answer.stderr)
        self.assertIn("a majority of the voters is still running", refused.stderr, refused.stdout)
        pods[0].kill()
        wait_for("the pod runs", pods[0].start().status)
        self.lose_volumes(pods[1:])
        wait_for("an unconfirmed recovery changes nothing", lambda: "again with --yes" in command(*recover).stderr)
        wait_for("the node runs again", pods[0].status)
        wait_for("the node is recovered", lambda: command(*recover, "--yes").returncode == 0)
        wait_for_voters(pods)
        self.assertEqual(ask(pods[2], "GET", "/kv/a?raw").body, b"1")

    @staticmethod
    def remove(other, pod):
        def removed():
            """A removal that timed out may have taken effect."""
            other.request("DELETE", f"/cluster/members/{pod.member_id}?until_restart")
            found = other.request("GET", "/cluster/members").json()
            return (
                found.get("from_leader")
                and not found["change_under_way"]
                and all(member["id"] != pod.member_id for member in found["members"])
            )

        wait_for("it is removed", removed)

    def returns(self, pod, *steps):
        """After the steps, the pod is started with the same flags and becomes a new member."""

        def votes():
            try:
                return pod.status()["id"] != pod.member_id and pod.votes() and pod.get("a").body == b"1"
            except (OSError, TypeError, http.client.HTTPException):  # it is restarting
                return False

        pod.member_id = wait_for("it has an id", pod.status)["id"]
        for step in steps:
            step()
        pod.start()
        wait_for(f"{pod.name} votes under a new id", votes, every=0.1)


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
