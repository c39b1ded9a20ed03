"""Helpers for tests with hostile clients and peers: raw connections, and a well-behaved client that measures the
damage.

    bystander = Bystander(cluster)      a well-behaved client, in a process of its own
    with bystander.watch(self, "slow headers"):
        ...                             an attack

After each attack this checks that the client's requests succeeded with about their usual latency, no node exited,
the leader is unchanged, memory stayed within the limits of holdfast-server(8), and all descriptors were released."""

import contextlib
import math
import multiprocessing
import os
import resource
import socket
import struct
import time
import unittest

from support.cluster import HANG_S, PATIENT, SANITIZED, STABLE_LEADER, Cluster, path_of, wait_for

# The limits in holdfast-server(8), MEMORY: the baseline, large requests in flight, and each connection.
MIB = 1 << 20
OWN_BYTES = 256 * MIB
HTTP_BYTES = 128 * MIB
CONNECTION_BYTES = 64 * 1024
BODY_MAX = 1536 * 1024  # of the largest raw value

# The environment of an attacked cluster.  A long election timeout would hide a starved leader.  The plain build
# checks that, because a sanitizer multiplies the time of each piece of work.
ATTACKED = (
    STABLE_LEADER if SANITIZED else {"HOLDFAST_ELECTION_TIMEOUT": "600-1000ms", "HOLDFAST_HEARTBEAT_INTERVAL": "50ms"}
)
# An attack may add this much to the latency that the machine explains.
DELAY_MAX_S = 1.0


def memory_bound(connections):
    return OWN_BYTES + HTTP_BYTES + connections * CONNECTION_BYTES


def raise_descriptor_limit():
    """Raises this process's limit of file descriptors to the hard limit."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def affordable(connections):
    """That many, or as many as the hard limit of file descriptors allows."""
    raise_descriptor_limit()
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1] - 200  # for files, pipes and other clients
    if connections > most:
        print(f"ulimit -n allows only {most} of {connections} connections")
    return min(connections, most)


def with_descriptors(n):
    """A command prefix that limits file descriptors to n."""
    return ["sh", "-c", f'ulimit -n {n}; exec "$@"', "sh"]


# ---- resource usage


def private_bytes(pid):
    with open(f"/proc/{pid}/status", encoding="ascii") as file:
        for line in file:
            if line.startswith("RssAnon:"):
                return int(line.split()[1]) * 1024
    return 0


def descriptors(pid):
    return len(os.listdir(f"/proc/{pid}/fd"))


def cpu_seconds(pid):
    with open(f"/proc/{pid}/stat", encoding="ascii") as file:
        fields = file.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


# ---- raw connections


def dial(port):
    return socket.create_connection(("127.0.0.1", port), timeout=HANG_S)


def reset(connection):
    """Ends it with an RST."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


@contextlib.contextmanager
def many(port, n):
    """n connections, closed on exit."""
    connections = []
    try:
        for _ in range(n):
            connections.append(dial(port))
        yield connections
    finally:
        for connection in connections:
            connection.close()


def push(connection, data):
    """Sends without blocking; False if the connection is closed."""
    connection.setblocking(False)
    try:
        connection.send(data)
    except BlockingIOError:
        pass
    except OSError:
        return False
    return True


def response_statuses(data, heads=()):
    """The status of each complete response. `heads` has the indexes of the responses to HEAD."""
    statuses = []
    while data:
        head, end, rest = data.partition(b"\r\n\r\n")
        if not end or not head.startswith(b"HTTP/1.1 "):
            return statuses + [f"broken: {data[:60]!r}"]
        status, size = int(head[9:12]), 0
        for line in head.split(b"\r\n")[1:]:
            name, _, value = line.partition(b":")
            if name.lower() == b"content-length" and len(statuses) not in heads:
                size = int(value)
        if status == 100:
            size = 0
        elif len(rest) < size:
            return statuses + [f"cut short: {data[:60]!r}"]
        statuses.append(status)
        data = rest[size:]
    return statuses


def send_raw(port, data, heads=(), end=True):
    """Sends the data, half-closes, and returns the statuses of all responses. The server must close the connection."""
    with dial(port) as connection:
        try:
            connection.sendall(data)
            if end:
                connection.shutdown(socket.SHUT_WR)
        except OSError:
            pass  # refused before it was all sent: the response may still be read
        return response_statuses(drain(connection), heads)


def drain(connection):
    """Reads until the other side closes the connection."""
    got = []
    try:
        while True:
            part = connection.recv(65536)
            if not part:
                break
            got.append(part)
    except ConnectionResetError:
        pass
    return b"".join(got)


# ---- the well-behaved client


def percentile99(latencies):
    return sorted(latencies)[math.ceil(len(latencies) * 0.99) - 1]


def run_client(pipe, node, pids, pause_s):
    """Sends requests in sequence on one connection, and reports its measurements on demand."""
    connection, errors, latencies = None, [], []
    peak, sampled_at, i = {pid: 0 for pid in pids}, 0.0, 0
    while True:
        if pipe.poll(pause_s):
            if pipe.recv() == "end":
                if connection is not None:
                    connection.close()
                return
            pipe.send((latencies, errors, peak))
            errors, latencies, peak = [], [], {pid: 0 for pid in pids}
        if time.monotonic() > sampled_at + 0.03:
            sampled_at = time.monotonic()
            try:
                peak = {pid: max(seen, private_bytes(pid)) for pid, seen in peak.items()}
            except OSError:
                errors.append("a node has ended")
        i += 1
        key, value = f"well/{i % 50}", f"{i}".encode() * 20
        began = time.monotonic()
        try:
            if connection is None:
                connection = node.connect()
            for response in (
                connection.request(
                    "PUT", path_of(key) + "?timeout=60s", value, {"Content-Type": "application/octet-stream"}
                ),
                connection.request("GET", path_of(key) + "?raw&timeout=60s"),
            ):
                if response.status != 200:
                    errors.append(str(response))
            if response.body != value:
                errors.append(f"wrote {value!r}, read {response.body!r}")
        except Exception as problem:
            errors.append(repr(problem))
            if connection is not None:
                connection.close()
            connection = None
        latencies.append(time.monotonic() - began)


class MeasuringClient:
    """Runs run_client in a process of its own."""

    def __init__(self, node, pids, pause_s):
        self.pipe, other = multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=run_client, daemon=True, args=(other, node, pids, pause_s))
        self.process.start()

    def collect(self):
        """The latencies, the errors and each node's peak memory since the last call."""
        self.pipe.send("report")
        if not self.pipe.poll(HANG_S):
            raise AssertionError("the well-behaved client hangs")
        return self.pipe.recv()

    def close(self):
        self.pipe.send("end")
        self.process.join(HANG_S)


class Bystander:
    """A well-behaved client of the attacked node, which is the leader by default.

    A second client, the control, uses a node that nobody attacks.  It measures how the machine stalls meanwhile."""

    def __init__(self, cluster, node=None, usual_s=0.5):
        self.cluster = cluster
        self.leader = cluster.wait_ready()
        self.node = node or self.leader
        self.pids = [each.process.pid for each in cluster.nodes]
        raise_descriptor_limit()
        self.spared = Cluster(1, environment=PATIENT)
        unittest.addModuleCleanup(self.spared.close)
        self.control = MeasuringClient(self.spared.start().wait_ready(), [], pause_s=0.02)
        self.client = MeasuringClient(self.node, self.pids, pause_s=0.002)
        time.sleep(0.2)
        self.client.collect()
        latencies = []

        def sampled():
            time.sleep(usual_s)  # the length of a sample; a slow machine takes several
            more, errors, _ = self.client.collect()
            latencies.extend(more)
            if errors:
                raise AssertionError(f"requests fail before the attack: {errors[:3]}")
            return len(latencies) >= 20

        wait_for("the usual latency is known", sampled)
        self.usual = percentile99(latencies)
        self.own = private_bytes(self.node.process.pid)
        self.figures = []

    def close(self):
        self.client.close()
        self.control.close()
        self.spared.close()
        for line in self.figures:
            print(line)

    @contextlib.contextmanager
    def watch(self, test, name, seconds=0.0, connections=0, bound=None):
        """Measures an attack for at least `seconds`. `connections` is how many the attack holds at once."""
        ours = descriptors(self.node.process.pid)
        term = wait_for("the leader reports its term", self.leader.status)["term"]
        self.control.collect()
        self.client.collect()
        began = time.monotonic()
        yield
        time.sleep(max(0.0, began + seconds - time.monotonic()))
        latencies, errors, peak = self.client.collect()
        self.check(test, name, latencies, errors, peak, bound or memory_bound(connections))
        status = wait_for("the leader reports its state", self.leader.status)
        test.assertEqual(
            (status["state"], status["term"]),
            ("leader", term),
            f"{name}: the leader is unchanged\n{self.leader.log()[-2000:]}",
        )
        test.assertEqual([each.process.pid for each in self.cluster.running()], self.pids, f"{name}: no process ended")
        self.wait_released(name, ours)

    def check(self, test, name, latencies, errors, peak, bound):
        test.assertEqual(
            errors[:3], [], f"{name}: {len(errors)} of {len(latencies)} requests of the well-behaved client failed"
        )
        test.assertGreater(len(latencies), 0, name)
        now, stall = percentile99(latencies), max(self.control.collect()[0])
        self.figures.append(
            f"{name}: p99 {now * 1e3:.1f} ms ({now / self.usual:.1f} times the usual "
            f"{self.usual * 1e3:.1f} ms) of {len(latencies)}, control at most {stall * 1e3:.1f} ms, "
            f"private memory at most {max(peak.values()) / MIB:.0f} MiB of {bound / MIB:.0f} MiB allowed"
        )
        test.assertLessEqual(now, max(10 * self.usual, 10 * stall + DELAY_MAX_S), self.figures[-1])
        if not SANITIZED:
            test.assertLessEqual(max(peak.values()), bound, self.figures[-1])

    def wait_released(self, name, ours):
        """New connections are served at once, and the attack's descriptors and memory are released soon."""
        if self.node.get("well/1").status != 200:
            raise AssertionError(f"{name}: a new connection is not served afterwards")
        pid = self.node.process.pid
        wait_for(f"{name}: the attack's descriptors are released", lambda: descriptors(pid) <= ours + 4)
        wait_for(f"{name}: its memory is released", lambda: private_bytes(pid) <= self.own + 64 * MIB or SANITIZED)
