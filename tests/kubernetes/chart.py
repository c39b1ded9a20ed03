"""The fixture for tests of the Helm chart on real pods, under continuous writes.  The commands come from the guides.

Each step of a test prints its time, and what the clients saw, in a RESULT line."""

import collections
import contextlib
import glob
import http.client
import json
import os
import pathlib
import re
import shutil
import signal
import ssl
import subprocess
import tempfile
import threading
import time
import unittest

import machine
from machine import report, run

from support.cluster import TOP, holdfast, wait_for
from support.guides import PATH, Page, assert_shows, blocks

GUIDE = "docs/operations/kubernetes.md"
SERVICE = "holdfast.default.svc.cluster.local"


def attempt(script):
    """Pastes the script into a shell.  The output goes to a file, because a background job may keep it open."""
    with tempfile.TemporaryFile("w+") as output:
        status = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            env={**os.environ, "PATH": PATH},
            check=False,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            timeout=600,
        ).returncode
        output.seek(0)
        return status, output.read()


def paste(script):
    status, output = attempt(script)
    assert status == 0, f"exit status {status} of\n{script}\n{output}"
    return output


@contextlib.contextmanager
def logs_on_failure():
    try:
        yield
    except Exception:
        print(
            attempt(
                "kubectl get pod,pvc --all-namespaces -o wide; kubectl logs -l holdfast-release --all-containers"
                " --prefix --tail=40"
            )[1],
            flush=True,
        )
        raise


def upgrade(flags):
    return attempt(f"helm upgrade holdfast deploy/kubernetes/chart --reset-then-reuse-values {flags}")


def apply(*objects, namespace="default"):
    run(
        "kubectl",
        "apply",
        f"--namespace={namespace}",
        "-f",
        "-",
        input=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}),
    )


def get(*what):
    return json.loads(run("kubectl", "get", "--output=json", *what))


def pods():
    return {pod["metadata"]["name"]: pod for pod in get("pods", "--selector=app=holdfast")["items"]}


def ready_pods():
    return sorted(
        name
        for name, pod in pods().items()
        if "deletionTimestamp" not in pod["metadata"]
        and any(
            condition["type"] == "Ready" and condition["status"] == "True"
            for condition in pod["status"].get("conditions", [])
        )
    )


def pod_ids():
    return {name: pod["metadata"]["uid"] for name, pod in pods().items()}


def secrets():
    return [get("secret", f"holdfast-{name}")["data"] for name in ("cluster-key", "ca", "tls", "root-token")]


def volume_of(claim):
    return get("pv", get("pvc", claim)["spec"]["volumeName"])["spec"]["local"]["path"]


def members():
    """The members by name.  It is empty while there is no leader, or while the members change."""
    status, output = attempt("kubectl exec holdfast-0 -- holdfast member list --output=json 2>/dev/null")
    found = json.loads(output) if status == 0 else {}
    is_stable = (
        found.get("from_leader")
        and not found["change_under_way"]
        and all(m["role"] != "learner" for m in found["members"])
    )
    return {member["name"]: member for member in found["members"]} if is_stable else {}


def nodes(count):
    return [f"holdfast-{number}" for number in range(count)]


def wait_healthy(names):
    wait_for(
        f"{names} are the ready pods and the voters",
        lambda: ready_pods() == names and set(members()) == set(names),
        seconds=240,
        every=1,
    )


def signal_processes(arguments, number):
    """Signals each process of the machine that has one of these arguments."""
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        with contextlib.suppress(OSError):  # the process has ended
            if set(arguments) & set(pathlib.Path(path).read_text("utf-8").split("\0")):
                os.kill(int(path.split("/")[2]), number)


def signal_pods(names, number):
    signal_processes([f"--id={name}" for name in names], number)


def destroy(names):
    """The nodes die at the same instant, without a shutdown, and their pods return with empty volumes."""
    folders = [f"{volume_of('data-' + name)}/{name}" for name in names]
    signal_pods(names, signal.SIGSTOP)
    for folder in folders:
        shutil.rmtree(folder)
    signal_pods(names, signal.SIGKILL)
    run("kubectl", "delete", "pod", "--now", *names)


def wait_until_waiting(names):
    for name in names:
        wait_for(
            f"{name} waits for a restore",
            lambda name=name: "no node with data answers" in attempt(f"kubectl logs {name}")[1],
            every=1,
        )


def is_too_early(output):
    """Whether the node has refused because DNS does not have the new pods yet.  The guide says to run it again."""
    return re.search("the node refuses: .*(does not answer|is joining|found only)", output)


def restore(script, names):
    """Runs a restore of the guide on new, empty pods."""

    def succeeds():
        status, output = attempt(script)
        print(output, flush=True)
        assert status == 0 or is_too_early(output), f"exit status {status} of\n{script}"
        return status == 0

    wait_until_waiting(names)
    wait_for("the restore is accepted", succeeds, every=2)
    wait_healthy(names)


class Clients:
    """Two clients of the Service.  One writes numbered keys with the Python client, which retries.  The other opens a
    new connection for each of its writes, and never retries."""

    def __init__(self):
        self.token = pathlib.Path("shop.token").read_text("ascii").strip()
        self.acknowledged = {}  # key: the time of the acknowledgement
        self.counts, self.longest_s = collections.Counter(), 0.0
        self.last_refusal = ""
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=target, daemon=True) for target in (self.write, self.connect)]
        for thread in self.threads:
            thread.start()

    def stop(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    def client(self):
        return holdfast.Client(f"https://{SERVICE}:8001", token=self.token, cacert="ca.crt")

    def write(self):
        with self.client() as client:
            while not self.stopping.wait(0.05):
                key, began = f"shop/writes/{time.time_ns()}", time.monotonic()
                try:
                    client.put(key, "x")
                    self.acknowledged[key] = time.time()
                    self.counts["writes"] += 1
                    self.longest_s = max(self.longest_s, time.monotonic() - began)
                except holdfast.Error as error:
                    print(f"{time.strftime('%T')} a write has failed: {error}", flush=True)
                    self.counts["failed"] += 1

    def connect(self):
        tls = ssl.create_default_context(cafile="ca.crt")
        while not self.stopping.wait(0.1):
            self.counts["connections"] += 1
            with contextlib.closing(http.client.HTTPSConnection(SERVICE, 8001, timeout=10, context=tls)) as connection:
                try:
                    connection.request(
                        "PUT", "/kv/shop/fresh", '{"value":"x"}', {"Authorization": f"Bearer {self.token}"}
                    )
                    self.counts["errors"] += connection.getresponse().status >= 300
                except (OSError, http.client.HTTPException) as error:
                    self.last_refusal = f"{time.strftime('%T')} {error!r}"
                    self.counts["refused"] += 1

    def take_lost(self):
        """Waits for new writes.  Returns the times of the acknowledged writes that are gone, and forgets those
        writes."""
        before = self.counts["writes"]
        wait_for("writes succeed", lambda: self.counts["writes"] > before + 5, every=0.1)
        expected = set(self.acknowledged.copy())
        with self.client() as client:
            lost = expected - {entry.key for entry in client.list("shop/writes/", keys_only=True)}
        return sorted(self.acknowledged.pop(key) for key in lost)


class ChartTest(unittest.TestCase):
    clients = None

    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        os.symlink(f"{TOP}/deploy", "deploy")
        machine.add_volumes(20)
        self.addCleanup(self.remove_everything)
        for block in blocks(GUIDE, "Install")[:2]:
            paste(block)
        paste(f"echo dnsCacheSeconds: {machine.DNS_CACHE_S} >> values.yaml")

    def remove_everything(self):
        if self.clients:
            self.clients.stop()
        paste(
            "helm uninstall --ignore-not-found holdfast; kubectl delete"
            " statefulset,deploy,cronjob,job,pod,pdb,pvc,secret --all --now;kubectl delete --ignore-not-found"
            " configmap/holdfast configmap/holdfast-created service/holdfast service/holdfast-peers"
        )

    @contextlib.contextmanager
    def step(self, name, is_graceful=False, may_lose=False):
        """Reports the step.  A graceful step must not fail a write of the retrying client, or refuse a connection."""
        clients, began = self.clients, time.monotonic()
        before, clients.longest_s = clients.counts.copy(), 0.0
        with logs_on_failure():
            yield
        seconds, self.lost = time.monotonic() - began, clients.take_lost()
        counts = clients.counts - before
        report(
            f"{name}: {seconds:.0f} s; retrying client: {counts['writes']} writes, {counts['failed']} failed,"
            f" {len(self.lost)} lost, slowest {clients.longest_s:.1f} s; {counts['connections']} new connections,"
            f" {counts['refused']} refused, {counts['errors']} got an error"
        )
        with self.subTest(name), logs_on_failure():
            if not may_lose:
                self.assertEqual(self.lost, [], "acknowledged writes are lost")
            if is_graceful:
                self.assertEqual(
                    (counts["failed"], counts["refused"]),
                    (0, 0),
                    f"failed writes and refused connections; {clients.last_refusal}",
                )

    def assert_lost_at_most_a_second(self):
        self.assertLessEqual(self.lost[-1] - self.lost[0] if self.lost else 0, 1, "seconds of lost writes")

    def install(self):
        began = time.monotonic()
        output = paste(blocks(GUIDE, "Install")[2])
        wait_healthy(nodes(3))
        report(f"install: {time.monotonic() - began:.0f} s")
        notes = "\n".join(line for line in output.splitlines() if line.startswith("    "))
        self.assertIn("root", paste(f"trap 'kill $(jobs -p)' EXIT\n{notes}"))
        create_token, run_pod = blocks(GUIDE, "Connect an application")
        paste(create_token)
        assert_shows(Page(GUIDE).outputs("Connect an application")[0], paste(run_pod))
        with (
            holdfast.Client(f"https://{SERVICE}:8001", cacert="ca.crt") as stranger,
            self.assertRaises(holdfast.Error) as refusal,
        ):
            stranger.get("shop/greeting")
        self.assertEqual(refusal.exception.status, 401)
        self.clients = Clients()

    def wait_for_backup(self):
        """Waits until the backup has a new write, and so follows the present cluster."""
        key = f"shop/backed-up/{time.time_ns()}"
        with self.clients.client() as client:
            client.put(key, "x")
        export = f"kubectl exec deployment/holdfast-backup -- holdfast export --backup=/backups {key}"
        wait_for("the backup has the newest write", lambda: f'"key":"{key}"' in attempt(export)[1], every=1)
