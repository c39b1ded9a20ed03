"""What is measured: the rows of the table."""
import time

from clusters import BenchError, get_json, post_json, run_wrk

KEYS = 10000


class Row:
    compare_with_etcd = True

    def __init__(self, name, load, connections, size=256, at="leader", sets=1, compare_with_echo=False):
        self.name, self.load, self.connections, self.size = name, load, connections, size
        self.at, self.sets, self.compare_with_echo = at, sets, compare_with_echo

    def prepare(self, cluster):
        if self.load != "put" and cluster.dialect in BATCHES:
            fill(cluster)

    def measure(self, cluster, seconds):
        """One run: numbers by name."""
        self.prepare(cluster)
        leader = cluster.await_leader()
        target = leader if self.at == "leader" else (leader + 1) % len(cluster.urls)
        lease = grant(cluster, cluster.urls[leader]) if self.load == "keepalive" else ""
        term, cpu, loop = cluster.term(), cluster.cpu_seconds(), cluster.loop_cpu_us(leader)
        result = run_wrk(cluster.urls[target], cluster.dialect, self.load, self.connections, seconds,
                         size=self.size, keys=KEYS, lease=lease)
        per_request = 1 / max(1, result["requests"])
        result["cpu_ms"] = (cluster.cpu_seconds() - cpu) * 1000 * per_request
        result["elections"] = cluster.term() - term
        if loop is not None:
            result["loop_us"] = (cluster.loop_cpu_us(leader) - loop) * per_request
        result["rate"] *= self.sets
        return result


class Jobs(Row):
    """Jobs through a queue, while `claims` other jobs stay claimed.  The rate and the processor time are per job, which
    takes three requests.  The latencies are per request."""
    compare_with_etcd = False # etcd has no queue operations

    def __init__(self, name, connections, claims):
        super().__init__(name, "jobs", connections)
        self.claims = claims

    def prepare(self, cluster):
        url = cluster.urls[cluster.await_leader()] + "/batch"
        append = {"type": "append", "prefix": "jobs/", "value": "v" * self.size}
        claim = {"type": "pop", "prefix": "jobs/", "to": "running/", "ttl": "1h"}
        for first in range(0, self.claims, 100):
            n = min(100, self.claims - first)
            post_json(url, {"operations": [append] * n + [claim] * n})
        post_json(url, {"operations": [append] * 1000}) # so that every pop finds a job

    def measure(self, cluster, seconds):
        result = super().measure(cluster, seconds)
        result["rate"] /= 3
        result["cpu_ms"] *= 3
        result["loop_us"] *= 3
        return result


def grant(cluster, url):
    if cluster.dialect == "etcd":
        return post_json(url + "/v3/lease/grant", {"TTL": 3600})["ID"]
    return post_json(url + "/leases", {"ttl": "1h"})["lease"]


def fill(cluster):
    """Every key is there, by batches of a hundred."""
    url = cluster.urls[cluster.await_leader()]
    path, made = BATCHES[cluster.dialect]
    for first in range(0, KEYS, 100):
        get_json(url + path, data=made(first).encode(), timeout=10)


def holdfast_batch(first):
    sets = ",".join('{"type":"set","key":"bench-%05d","value":"%s"}' % (i, "v" * 256) for i in range(first, first + 100))
    return '{"operations":[%s]}' % sets


def etcd_batch(first):
    from base64 import b64encode
    value = b64encode(b"v" * 256).decode()
    puts = ",".join('{"requestPut":{"key":"%s","value":"%s"}}' % (b64encode(b"bench-%05d" % i).decode(), value)
                    for i in range(first, first + 100))
    return '{"success":[%s]}' % puts


BATCHES = {"holdfast": ("/batch", holdfast_batch), "etcd": ("/v3/kv/txn", etcd_batch)}


class FailOver:
    """The leader is killed: how long until a write is accepted again, by whichever node."""
    name, at, compare_with_echo, compare_with_etcd = "fail-over", "", False, True

    def measure(self, cluster, seconds):
        took = []
        for _ in range(max(3, int(seconds))):
            leader = cluster.await_leader()
            self.wait_write(cluster, leader)
            time.sleep(0.5)
            cluster.kill(leader)
            began = time.monotonic()
            self.wait_write(cluster, leader)
            took.append(time.monotonic() - began)
            cluster.start(leader)
            time.sleep(1)
        took.sort()
        return {"requests": len(took), "p50_us": took[len(took) // 2] * 1e6, "p99_us": took[-1] * 1e6,
                "p999_us": took[-1] * 1e6, "max_us": took[-1] * 1e6, "errors": 0, "refused": 0, "elections": 0}

    @staticmethod
    def wait_write(cluster, dead):
        end = time.monotonic() + 30
        while time.monotonic() < end:
            for i, url in enumerate(cluster.urls):
                try:
                    if i != dead or cluster.processes[i].poll() is None:
                        if cluster.write_once(url):
                            return
                except OSError:
                    time.sleep(0.002)
        raise BenchError(f"{cluster.name} takes no write for 30 s")


ROWS = [
    *(Row(f"put-{n}", "put", n) for n in (1, 10, 64, 256, 1000)),
    *(Row(f"get-leader-{n}", "get", n) for n in (1, 64, 256)),
    *(Row(f"get-follower-{n}", "get", n, at="follower") for n in (1, 64, 256)),
    Row("get-stale-64", "stale", 64, compare_with_echo=True),
    Row("mix-64", "mix", 64),
    *(Row(f"batch-{n}", "batch", n, sets=100) for n in (1, 16)),
    *(Row(f"txn-{n}", "txn", n) for n in (1, 64)),
    *(Row(f"keepalive-{n}", "keepalive", n) for n in (1, 64)),
    Row("put-64KiB-16", "put", 16, size=65536),
    *(Jobs(f"jobs-claimed-{claims}", 64, claims) for claims in (10, 5000)),
    FailOver(),
]

TITLES = {
    "jobs-claimed": "jobs through a queue with {} open claims, 64 (jobs/s)",
    "keepalive": "keepalive of a lease, {}",
    "put": "PUT 256 B, {}", "get-leader": "GET linearizable, leader, {}",
    "get-follower": "GET linearizable, follower, {}", "get-stale": "GET stale, {}", "mix": "90 % GET, 10 % PUT, {}",
    "batch": "batches of 100 sets, {} (sets/s)", "txn": "transaction: PUT if the key exists, {}", "put-64KiB": "PUT 64 KiB, {}",
}


def title(name):
    kind, _, number = name.rpartition("-")
    return TITLES[kind].format(number) if kind in TITLES else "leader killed, until a write is accepted"
