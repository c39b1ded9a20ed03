"""Starts, stops and queries clusters of real holdfast processes.

    with Cluster(3) as cluster:
        leader = cluster.wait_leader()
        leader.put("key", b"value")
        leader.kill()

Cluster(2, witness=True) has a third member, `cluster.witness`.  It is the last of `nodes`, and not in `data_nodes()`.
Each cluster has a temporary directory, which is kept and printed if the test fails.
"""

import contextlib
import http.client
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.parse
import zlib

from support.volume import Volume

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "../.."))
PYTHON_CLIENT = os.path.join(TOP, "clients", "python")
sys.path.insert(0, PYTHON_CLIENT)
import holdfast  # noqa: E402

PROGRAM = os.environ.get("HOLDFAST", os.path.join(os.environ.get("top_builddir", "."), "holdfast"))
SEED = int(os.environ.get("HOLDFAST_SEED", random.randrange(1 << 32)))
# A test fails if a node's log matches this.
BUG = re.compile(r"assertion failed|Sanitizer|runtime error:|Segmentation fault")
INSTRUMENTATION = set(
    re.findall(rb"__(asan|tsan|gcov)_init", pathlib.Path(PROGRAM).read_bytes()) if os.path.isfile(PROGRAM) else ()
)
# Whether the program has a sanitizer, which takes memory and address space of its own.
SANITIZED = bool(INSTRUMENTATION & {b"asan", b"tsan"})
# A test fails if nothing at all happens for this long.  It is the limit for one step, such as a request or a start,
# which takes a hundredth of it.  So it says that something hangs, and never that the machine is slow.
HANG_S = 120

# Half of the tests have HTTP threads, as nodes on larger machines do.  The name of the test decides, not this machine.
os.environ.setdefault("HOLDFAST_HTTP_THREADS", str(zlib.crc32(os.path.basename(sys.argv[0]).encode()) % 2 * 2))
# No node may send traces to a collector of the machine that runs the tests.
for variable in [name for name in os.environ if name.startswith("OTEL_")]:
    del os.environ[variable]
# Founders do not wait for calls from an earlier cluster, unless they have the environment FOUNDERS_LISTEN.
os.environ.setdefault("HOLDFAST_TEST_ADDRESSES_ARE_NEW", "1")
FOUNDERS_LISTEN = {"HOLDFAST_TEST_ADDRESSES_ARE_NEW": ""}

# Environments with the nodes' timeouts.  They are the same on every machine and in every build.
#
# What nodes get unless their test chooses otherwise.  A process that waits for a processor rarely causes an election.
USUAL_TIMEOUTS = {"HOLDFAST_ELECTION_TIMEOUT": "600-1200ms", "HOLDFAST_HEARTBEAT_INTERVAL": "200ms"}
# The program's own defaults, for tests that cause many elections, and that any further election leaves correct.
DEFAULT_TIMEOUTS = {"HOLDFAST_ELECTION_TIMEOUT": "150-300ms", "HOLDFAST_HEARTBEAT_INTERVAL": "50ms"}
# For tests that count on the leader to stay, even if a process stalls for two seconds.
STABLE_LEADER = {"HOLDFAST_ELECTION_TIMEOUT": "2400-4000ms"}
# For tests that also count on each request to succeed.  Each election among several nodes takes three seconds.
PATIENT = {"HOLDFAST_ELECTION_TIMEOUT": "3000-4000ms", "HOLDFAST_TIMEOUT": "30s"}
# For tests with huge requests, or with many that wait for each other.  A request may take up to HANG_S.
VERY_PATIENT = PATIENT | {"HOLDFAST_TIMEOUT": f"{HANG_S}s", "HOLDFAST_MAX_TIMEOUT": f"{HANG_S}s"}
# The shortest and the longest pause between two tries of wait_for.
POLL_MIN_S, POLL_MAX_S = 0.02, 0.2


def env_int(name, default):
    """An integer parameter of a test, from the environment."""
    return int(os.environ.get(name, default))


def wait_for(what, condition, *, seconds=HANG_S, every=None, progress=lambda: None):
    """Returns the condition's first true value.  Fails with `what` if nothing happens for `seconds`.

    If many steps lead to the condition, pass a function that counts them as `progress`.  Each new value restarts the
    time.

    Asking takes processor time from the nodes, so the pause between two tries grows with the wait.  To catch a brief
    state, pass a fixed pause as `every`."""
    began = progressed_at = time.monotonic()
    steps = progress()
    while True:
        now = time.monotonic()
        value = condition()
        if value:
            return value
        earlier_steps, steps = steps, progress()
        if steps != earlier_steps:
            progressed_at = now
        if now - progressed_at > seconds:
            stuck = "" if steps is None else f" (progress stopped at {steps})"
            raise AssertionError(f"within {seconds:.0f} s this did not happen: {what}{stuck}")
        time.sleep(min(max(POLL_MIN_S, (now - began) / 10), POLL_MAX_S) if every is None else every)


class Ports:
    """Reserves free ports. They are bound but not listening, so the kernel does not reuse a stopped node's port."""

    def __init__(self):
        self.held = []

    def take(self):
        holder = socket.socket()
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("0.0.0.0", 0))  # a node may listen on all addresses, and other tests use some of them
        self.held.append(holder)
        return holder.getsockname()[1]

    def close(self):
        for holder in self.held:
            holder.close()


class Response:
    """An HTTP response: status, headers and body."""

    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()

    def json(self):
        return json.loads(self.body)

    def code(self):
        """The stable code of an error, or None."""
        try:
            return self.json()["error"]["code"]
        except (ValueError, KeyError, TypeError):
            return None

    def outcome(self):
        try:
            return self.json()["error"]["outcome"]
        except (ValueError, KeyError, TypeError):
            return None

    def __repr__(self):
        return f"<{self.status} {self.body[:300]!r}>"


class Connection:
    """One keep-alive connection to a node's client port."""

    def __init__(self, port, timeout=HANG_S, host="127.0.0.1", tls=None):
        """`tls`: an ssl.SSLContext, for https."""
        self.http = (
            http.client.HTTPSConnection(host, port, timeout=timeout, context=tls)
            if tls
            else http.client.HTTPConnection(host, port, timeout=timeout)
        )

    def request(self, method, path, body=None, headers=None):
        self.http.request(method, path, body=body, headers=headers or {})
        return Response(self.http.getresponse())

    def close(self):
        self.http.close()


def path_of(key):
    if isinstance(key, str):
        key = key.encode()
    return "/kv/" + urllib.parse.quote_from_bytes(key, safe="/")


class Process(subprocess.Popen):
    ended_by_us = False  # per process, because another thread may already be restarting the node

    def kill(self):
        if b"gcov" in INSTRUMENTATION:  # see coverage_dump.c
            self.send_signal(signal.SIGPWR)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.wait(3)
        super().kill()


class Node:
    host = "127.0.0.1"
    inside = ()  # runs a command in the node's network namespace
    witness = False

    def __init__(self, cluster, name, http_port, raft_port):
        self.cluster, self.name = cluster, name
        self.http_port, self.raft_port = http_port, raft_port
        self.raft_addr = f"127.0.0.1:{raft_port}"
        self.http_addr = f"127.0.0.1:{http_port}"
        self.url = f"http://{self.http_addr}"
        self.data = os.path.join(cluster.directory, "data", name)
        self.log_path = os.path.join(cluster.directory, name + ".log")
        self.process = None

    # ---- the process

    def flags(self):
        others = [n.raft_addr for n in self.cluster.nodes if n is not self]
        return [
            f"--id={self.name}",
            f"--raft-addr={self.raft_addr}",
            f"--http-addr={self.http_addr}",
            f"--peers={','.join(others)}",
            f"--data-dir={os.path.join(self.cluster.directory, 'data')}",
        ] + ["--witness"] * self.witness

    def start(self, *extra):
        return self.launch([PROGRAM, "server"] + self.flags() + list(self.cluster.extra) + list(extra))

    def environment(self):
        return self.cluster.environment

    def launch(self, command):
        """A test's own --peers or --join replaces that of flags(): the program refuses a repeated list."""
        for flag in "--peers=", "--join=":
            earlier = [i for i, word in enumerate(command) if str(word).startswith(flag)][:-1]
            command = [word for i, word in enumerate(command) if i not in earlier]
        has_key = any(str(word).startswith(("--cluster-key-file=", "--peer-cert=")) for word in command)
        has_login = "--auth" in command or "--tls-client-required" in command
        has_root_token = any(str(word).startswith("--root-token-file=") for word in command)
        is_new = not os.path.exists(os.path.join(self.data, "log"))
        needs_waiver = (not has_key if has_login else has_root_token and is_new) and self.cluster.trusts_local_users
        with open(self.log_path, "ab") as log:
            self.process = Process(
                [*self.inside, *self.cluster.wrapper, *command],
                stdout=log,
                stderr=log,
                stdin=subprocess.DEVNULL,
                env={**os.environ, **({"HOLDFAST_INSECURE": "true"} if needs_waiver else {}), **self.environment()},
            )
        return self

    def running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        """kill -9"""
        self.process.ended_by_us = True
        self.process.kill()
        self.process.wait()

    def stop(self):
        """Stops the node gracefully; returns the exit status."""
        self.process.ended_by_us = True
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(HANG_S)

    def pause(self):
        """Returns when the signal has taken effect.  Until the main thread gets a processor, the others still serve."""

        def is_pending():
            try:
                status = pathlib.Path(f"/proc/{pid}/status").read_text(encoding="utf-8")
            except OSError:  # it has ended
                return False
            runnable = re.search(r"(?s)State:\s+[RS].*ShdPnd:\s+(\w+)", status)
            return runnable and int(runnable[1], 16) & 1 << (signal.SIGSTOP - 1)

        pid = self.process.pid
        self.process.send_signal(signal.SIGSTOP)
        wait_for(f"{self.name} is paused", lambda: not is_pending(), every=0.001)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def may_hang(self):
        """Whether a fault may keep it from responding: it is paused, or behind a network that can be cut."""
        if self.inside and not self.host.startswith("127."):
            return True
        try:
            with open(f"/proc/{self.process.pid}/stat", encoding="utf-8") as file:
                return file.read().rpartition(")")[2].split()[0] == "T"
        except (OSError, AttributeError):  # not running, or not started by us
            return True

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as file:
            return file.read()

    def client(self, **options):
        """The Python client, for this node alone."""
        return self.cluster.client([self], **options)

    # ---- requests, each on a connection of its own

    def connect(self, timeout=None):
        return Connection(self.http_port, timeout or HANG_S, self.host, self.cluster.tls)

    def request(self, method, path, body=None, headers=None, timeout=None):
        connection = self.connect(timeout)
        if self.cluster.token is not None:
            headers = {"Authorization": f"Bearer {self.cluster.token}", **(headers or {})}
        try:
            return connection.request(method, path, body, {**self.cluster.headers, **(headers or {})})
        finally:
            connection.close()

    def put(self, key, value, query="", timeout=None):
        return self.request("PUT", path_of(key) + query, value, {"Content-Type": "application/octet-stream"}, timeout)

    def get(self, key, query="?raw", timeout=None):
        return self.request("GET", path_of(key) + query, timeout=timeout)

    def status(self):
        """The node's /status, or None if it does not respond."""
        try:
            response = self.request("GET", "/status", timeout=2.0 if self.may_hang() else HANG_S)
            return response.json() if response.status == 200 else None
        except (OSError, http.client.HTTPException, ValueError):
            return None

    def votes(self):
        """Whether the node is a voter under its current id, with no membership change in progress."""
        status = self.status()
        if status is None:
            return False
        found = self.request("GET", "/cluster/members").json()
        return (
            "members" in found
            and not found["change_under_way"]
            and any(member["id"] == status["id"] and member["role"] != "learner" for member in found["members"])
        )


class CatchUpProgress:
    """For wait_for: counts the entries that a cluster's nodes apply, and the bytes of the snapshots that they fetch.

    New entries and repeated transfers do not count, or a cluster that is stuck could seem to progress for ever."""

    EVERY_S = 5  # most waits end sooner, and so cost no requests

    def __init__(self, cluster):
        self.cluster, self.asked_at = cluster, time.monotonic()
        self.goal, self.reached = 0, {}

    def __call__(self):
        if time.monotonic() > self.asked_at + self.EVERY_S:
            for node in self.cluster.running():
                if status := node.status():
                    self.record(node.name, status)
            self.asked_at = time.monotonic()
        return dict(self.reached)

    def record(self, name, status):
        if name not in self.reached:
            self.goal = max(self.goal, status.get("log_last_index", 0))
        applied = min(status.get("applied_index", 0), self.goal)
        fetched_bytes = (status.get("snapshot_fetch") or {}).get("bytes", 0)
        self.reached[name] = max(self.reached.get(name, ()), (applied, fetched_bytes))


class Cluster:
    token = None  # sent with every request that has no credential of its own
    tls = None  # the clients' ssl.SSLContext, if the nodes speak https
    commit_s = 0  # what slow disks and links add to a write
    volume = None  # see use_volume
    trusts_local_users = True  # --insecure is added to a login without a key, and to a new node's idle root token

    def __init__(self, n, *extra, wrapper=(), keep=False, environment=None, witness=False):
        self.directory = tempfile.mkdtemp(prefix="holdfast-test-")
        self.extra, self.wrapper, self.keep = extra, list(wrapper), keep
        self.environment = environment or {}
        self.headers = {}  # of each request to a node, such as a token
        self.ports = Ports()
        self.nodes = []
        for i in range(n + witness):
            self.nodes.append(Node(self, f"node{i + 1}", self.ports.take(), self.ports.take()))
        if witness:
            self.nodes[-1].witness = True

    @property
    def witness(self):
        return next((node for node in self.nodes if node.witness), None)

    def data_nodes(self):
        return [node for node in self.nodes if not node.witness]

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, problem, trace):
        if kind is KeyboardInterrupt:
            self.close()
        elif kind is not None:
            self.keep = True
            self.print_logs()
            self.close()
        else:
            self.close_and_check_logs()

    def use_volume(self):
        """Before the start: gives the nodes' data a file system of its own.  False: that is not possible here."""
        volume = Volume(os.path.join(self.directory, "data"))
        self.volume = volume if volume.mount() else None
        return self.volume is not None

    def start(self):
        for node in self.nodes:
            node.start()
        return self

    def close(self):
        for node in self.nodes:
            if node.running():
                node.resume()
                node.kill()
        self.ports.close()
        if self.volume:
            self.volume.unmount()
        if not self.keep:
            shutil.rmtree(self.directory, ignore_errors=True)

    def close_and_check_logs(self):
        """Closes the cluster; fails if a node's log reports a bug."""
        bugs = [
            f"{node.name}: {line}"
            for node in self.nodes
            if os.path.exists(node.log_path)
            for line in node.log().splitlines()
            if BUG.search(line)
        ]
        if bugs:
            self.keep = True
            self.print_logs()
        self.close()
        if bugs:
            raise AssertionError("the nodes' logs report bugs:\n" + "\n".join(bugs[:5]))

    def print_logs(self):
        """Prints each node's state and the end of its log."""
        print(f"kept: {self.directory}", file=sys.stderr)
        for node in self.nodes:
            ended = node.process.poll() if node.process else "never started"
            print(f"--- {node.name} ({'running' if node.running() else f'ended: {ended}'}):", file=sys.stderr)
            if os.path.exists(node.log_path):
                print("".join(node.log().splitlines(True)[-25:]), file=sys.stderr)

    def running(self):
        return [node for node in self.nodes if node.running()]

    def client(self, nodes=None, kind=holdfast.Client, **options):
        """The Python client, for tests that are not about HTTP: it rides out leader changes."""
        return kind([node.url for node in nodes or self.nodes], **{"token": self.token, "timeout": HANG_S, **options})

    def client_environment(self):
        """For a program that uses the Python client."""
        return {
            **os.environ,
            "PYTHONPATH": PYTHON_CLIENT,
            "HOLDFAST_ENDPOINTS": ",".join(node.url for node in self.nodes),
        }

    def leader(self):
        """The node that claims leadership in the highest term, or None."""
        statuses = [(node.status(), node) for node in self.running()]
        leaders = [
            (status["term"], node.name, node) for status, node in statuses if status and status["state"] == "leader"
        ]
        return max(leaders)[2] if leaders else None

    def wait_leader(self):
        return wait_for("a node leads", self.leader)

    def wait_ready(self, seconds=HANG_S):
        """All running nodes know the same leader, and it takes writes; returns it."""

        def ready():
            for node in self.nodes:
                if node.process and not node.running() and not node.process.ended_by_us:
                    raise AssertionError(f"{node.name} ended with status {node.process.poll()}")
            leader = self.leader()
            if leader is None:
                return None
            term = leader.status()
            for node in self.running():
                status = node.status()
                if (
                    not status
                    or not term
                    or status["term"] != term["term"]
                    or not status["leader"]
                    or status.get("catching_up")
                ):
                    return None
            try:
                response = leader.put("ready", b"", timeout=2.0 + 4 * self.commit_s if leader.may_hang() else HANG_S)
            except (OSError, http.client.HTTPException):
                return None
            return leader if response.status == 200 else None

        return wait_for(
            "all nodes follow one leader that takes writes", ready, seconds=seconds, progress=CatchUpProgress(self)
        )

    def wait_announced(self):
        """As wait_ready, and each node knows the names and client addresses of all.  These come through the log."""

        def announced(node):
            members = node.request("GET", "/cluster/members").json().get("members", [])
            return {each.name for each in self.running()} <= {member["name"] for member in members}

        leader = self.wait_ready()
        wait_for("each node knows the name of each", lambda: all(map(announced, self.running())))
        return leader

    def followers(self):
        leader = self.wait_leader()
        return [node for node in self.running() if node is not leader and not node.witness]

    def wait_applied(self):
        """Every running node has applied what the leader has committed."""

        def applied():
            statuses = [node.status() for node in self.running() if not node.witness]
            if not all(statuses):
                return False
            newest = max(status["commit_index"] for status in statuses)
            return all(status["applied_index"] >= newest and not status.get("catching_up") for status in statuses)

        wait_for("every node has applied what is committed", applied, progress=CatchUpProgress(self))

    def digests(self):
        """The set of the nodes' digests after one entry.  A leader's own entries change them at any time."""

        def at_one_index():
            statuses = [node.status() for node in self.data_nodes()]
            return all(statuses) and len({status["applied_index"] for status in statuses}) == 1 and statuses

        self.wait_applied()
        return {status["digest"] for status in wait_for("all nodes have applied the same entries", at_one_index)}


class SharedCluster(unittest.TestCase):
    """Tests that share one running cluster; its files are kept if one of them failed."""

    NODES = 3
    WITNESS = False
    ENVIRONMENT = PATIENT

    @classmethod
    def start(cls):
        cls.cluster.start()

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(cls.NODES, environment=cls.ENVIRONMENT, witness=cls.WITNESS)
        try:
            cls.start()
            cls.cluster.wait_announced()
        except BaseException:
            cls.cluster.__exit__(*sys.exc_info())
            raise

    @classmethod
    def tearDownClass(cls):
        if cls.cluster.keep:
            cls.cluster.print_logs()
        cls.cluster.close_and_check_logs()

    def run(self, result=None):
        failures = len(result.failures) + len(result.errors)
        try:
            super().run(result)
        except KeyboardInterrupt:  # unittest then omits tearDownClass
            self.cluster.close()
            raise
        if len(result.failures) + len(result.errors) > failures:
            self.cluster.keep = True


def series(text):
    """{name and labels: value}"""
    return {
        line.rsplit(" ", 1)[0]: float(line.rsplit(" ", 1)[1]) for line in text.splitlines() if line and line[0] != "#"
    }


def metrics(node):
    response = node.request("GET", "/metrics")
    assert response.status == 200, response
    return response.body.decode()


def polls_answered(node):
    """How often the node has answered that a request still waits."""
    return sum(
        count
        for name, count in series(metrics(node)).items()
        if name.startswith("holdfast_http_responses_total") and '"202"' in name
    )


def ask(node, method, path, body=None, key=None, headers=None):
    """Retries the request until its response is final."""
    headers = {**({} if key is None else {"Idempotency-Key": key}), **(headers or {})}
    text = None if body is None else json.dumps(body)

    def final():
        response = node.request(method, path, text, headers)
        return response if response.status not in (429, 503, 504) else None

    return wait_for(f"{method} {path} is answered", final)


def main(timeouts=USUAL_TIMEOUTS):
    print(f"seed {SEED} (HOLDFAST_SEED repeats it)")
    random.seed(SEED)
    os.environ.update(timeouts)
    # On SIGTERM, stop the nodes too, as after Ctrl-C.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    unittest.main(verbosity=2)
