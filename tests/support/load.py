"""Writers that record the outcome of each write, and a check of those outcomes against the nodes."""

import http.client
import threading
import time

from support.cluster import path_of, wait_for


class Writer(threading.Thread):
    """Writes key i = value i, each key once, through one node after the other.

    `acknowledged` writes must stay readable, `refused` (not_applied) ones must never appear, `unknown` ones may."""

    def __init__(self, cluster, name, pause=0.0, nodes=None):
        super().__init__(daemon=True)
        self.cluster, self.name_of_writer, self.pause = cluster, name, pause
        self.nodes = nodes
        self.acknowledged, self.refused, self.unknown = [], [], []
        self.problems = []
        self.stopping = threading.Event()

    def key(self, i):
        return f"{self.name_of_writer}/{i:07d}"

    def value(self, i):
        return f"{self.name_of_writer}:{i}:{'x' * (i % 50)}".encode()

    def run(self):
        connections, i = {}, 0
        while not self.stopping.is_set():
            nodes = self.nodes or self.cluster.nodes
            node = nodes[i % len(nodes)]
            try:
                if node not in connections:
                    connections[node] = node.connect()
                response = connections[node].request(
                    "PUT", path_of(self.key(i)), self.value(i), {"Content-Type": "application/octet-stream"}
                )
                self.record(i, response)
            except (OSError, http.client.HTTPException) as problem:
                never_sent = isinstance(problem, ConnectionRefusedError)
                (self.refused if never_sent else self.unknown).append(i)
                connections.pop(node).close()
                if never_sent:
                    time.sleep(0.002)
            i += 1
            if self.pause:
                time.sleep(self.pause)
        for connection in connections.values():
            connection.close()

    def record(self, i, response):
        if response.status == 200:
            self.acknowledged.append(i)
        elif response.outcome() == "not_applied":
            self.refused.append(i)
            time.sleep(0.002)
        elif response.outcome() == "unknown":
            self.unknown.append(i)
        else:
            self.problems.append(f"write {i}: {response}")

    def finish(self):
        self.stopping.set()
        self.join()

    def summary(self):
        return f"{len(self.acknowledged)} acknowledged, {len(self.refused)} refused, {len(self.unknown)} unknown"


class Load:
    """A context manager that runs several writers, through all nodes of the cluster or only through `nodes`."""

    def __init__(self, cluster, writers=4, pause=0.0, nodes=None):
        self.cluster = cluster
        self.writers = [Writer(cluster, f"w{n}", pause, nodes) for n in range(writers)]

    def __enter__(self):
        for writer in self.writers:
            writer.start()
        return self

    def __exit__(self, *_):
        for writer in self.writers:
            writer.finish()

    def acknowledged(self):
        return sum(len(writer.acknowledged) for writer in self.writers)

    def wait_progress(self, writes=50):
        """Waits until `writes` more writes are acknowledged."""
        target = self.acknowledged() + writes
        wait_for(
            f"{writes} more writes are acknowledged", lambda: self.acknowledged() >= target, progress=self.acknowledged
        )

    def verify(self, test):
        """Every acknowledged write is readable from each node, no refused one is."""
        for writer in self.writers:
            print(f"{writer.name_of_writer}: {writer.summary()}")
            test.assertEqual(writer.problems[:3], [], "every response has an outcome")
        for node in self.cluster.data_nodes():
            stored = read_all(node)
            for writer in self.writers:
                lost = [i for i in writer.acknowledged if stored.get(writer.key(i)) != writer.value(i)]
                test.assertEqual(lost[:5], [], f"{len(lost)} acknowledged writes are not at {node.name}")
                present = [i for i in writer.refused if writer.key(i) in stored]
                test.assertEqual(
                    present[:5], [], f"{len(present)} writes were reported as not applied, but are at {node.name}"
                )
        print(f"all {self.acknowledged()} acknowledged writes are at each of {len(self.cluster.data_nodes())} node(s)")


def read_all(node, prefix="w", keys_per_part=50_000):
    """All keys that begin with `prefix`, linearizable.  Each part has its own deadline, so there may be millions."""
    with node.client() as db:
        items = part = db.list(prefix, limit=keys_per_part)
        while part.more:
            part = db.list(prefix, start=part[-1].key + "\0", revision=part.revision, limit=keys_per_part)
            items += part
        return {item.key: item.value for item in items}
