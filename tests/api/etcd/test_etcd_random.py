"""The same random requests to a real etcd and to a follower of Holdfast: every response, error and
event must be the same.

HOLDFAST_ETCD_REQUESTS: how many (1,500).  A tenth as many are on long keys, large values and many keys."""

import json
import os
import random
import shutil
import subprocess
import unittest

from support.cluster import PATIENT, Cluster, Connection, env_int, main, wait_for
from support.grpc_client import COMPACT, DELETE, GRANT, PUT, RANGE, REVOKE, TIME_TO_LIVE, TXN, WATCH, Channel, Status

REQUESTS = env_int("HOLDFAST_ETCD_REQUESTS", 1500)
# Few enough for etcd's sorting to be stable.
KEYS = [b"a", b"a\0", b"ab", b"b", b"c", b"\xff"]
VALUES = [b"", b"1", b"2", b"\0\xff"]
LEASES = [7, (1 << 62) + 1, -5]


def some(chance, **fields):
    return {name: value for name, value in fields.items() if random.random() < chance}


class Requests:
    def __init__(self, latest=1):
        self.latest = latest

    def revision(self):
        return max(1, self.latest + 1 - random.randrange(12))

    @staticmethod
    def keys():
        return {"key": random.choice(KEYS), **some(0.5, range_end=random.choice(KEYS + [b"\0"] * 3))}

    def range(self):
        # Without an order, etcd applies the limit before it sorts by the target.
        order = random.randrange(3)
        return {
            **self.keys(),
            "sort_order": order,
            "sort_target": random.randrange(5) if order else 0,
            **some(0.3, limit=random.randrange(4)),
            **some(
                0.08,
                keys_only=1,
                count_only=1,
                serializable=1,
                min_mod_revision=self.revision(),
                max_mod_revision=self.revision(),
                min_create_revision=self.revision(),
                max_create_revision=self.revision(),
            ),
        }

    @staticmethod
    def put():
        return {"key": random.choice(KEYS), **some(0.7, value=random.choice(VALUES), prev_kv=1)}

    def delete(self):
        return {**self.keys(), **some(0.5, prev_kv=1)}

    def comparison(self):
        target, (name, value) = random.choice(
            list(
                enumerate(
                    {
                        "version": random.randrange(-1, 3),
                        "create_revision": self.revision(),
                        "mod_revision": self.revision(),
                        "value": random.choice(VALUES),
                        "lease": random.choice(LEASES + [0]),
                    }.items()
                )
            )
        )
        return {**self.keys(), "result": random.randrange(4), "target": target, name: value}

    def operation(self, depth):
        kind = random.randrange(5 if depth < 3 else 4)
        if kind == 4:
            return {"request_txn": self.txn(depth + 1)}
        if kind == 3:
            return {"request_delete_range": self.delete()}
        return {"request_put": self.put()} if kind == 2 else {"request_range": self.range()}

    def txn(self, depth=0):
        n = random.randrange(3)
        return {
            "compare": [self.comparison() for _ in range(n)],
            "success": [self.operation(depth) for _ in range(random.randrange(4))],
            "failure": [self.operation(depth) for _ in range(random.randrange(3) if n else 0)],
        }

    def next(self):
        lease = random.choice(LEASES)
        past = {**self.range(), "revision": self.revision()}
        return random.choices(
            [
                (RANGE, self.range()),
                (RANGE, past),
                (TXN, self.txn()),
                (
                    PUT,
                    {
                        **self.put(),
                        **some(0.1, ignore_lease=1),
                        **(some(0.2, lease=lease) or some(0.15, ignore_value=1)),
                    },
                ),
                (DELETE, self.delete()),
                (TXN, {"success": [{"request_range": past}]}),
                (GRANT, {"ID": lease, "TTL": 9999}),
                (REVOKE, {"ID": lease}),
                (COMPACT, {"revision": self.revision()}),
            ],
            [15, 10, 30, 35, 4, 2, 2, 1, 1],
        )[0]


class LargeRequests(Requests):
    """Ranges, revisions and leases of several pages.  No compaction, so that events keep `prev_kv`."""

    SLOTS = 2000

    @staticmethod
    def key(slot):
        """A tenth of the keys are long and differ only at their ends."""
        padding = [0, 0, 0, 0, 0, 0, 0, 0, 600, 8192 - 8][slot // 20 % 10]
        return b"m/%03d" % (slot // 20) + b"k" * padding + b"%03d" % (slot % 20)

    def keys(self):
        first = random.randrange(self.SLOTS)
        return {"key": self.key(first), **some(0.8, range_end=self.key(first + random.randrange(self.SLOTS)))}

    def range(self):
        # etcd's order of equal fields is arbitrary, but all values differ.
        request = {**super().range(), **some(0.3, limit=random.randrange(600))}
        return {**request, "sort_target": random.choice([0, 0, 4]) if request["sort_order"] else 0}

    def put(self):
        size = random.choice([8, 8, 5000, 70_000, 300_000])
        return {"key": self.key(random.randrange(self.SLOTS)), "value": random.randbytes(size), **some(0.5, prev_kv=1)}

    def next(self):
        lease, first = random.choice(LEASES), random.randrange(self.SLOTS - 128)
        many = [
            {
                "request_put": {
                    "key": self.key(slot),
                    "value": random.randbytes(random.choice([8, 3000])),
                    "lease": lease,
                }
            }
            for slot in range(first, first + 128)
        ]
        return random.choices(
            [
                (TXN, {"success": many}),
                (TXN, self.txn(2)),
                (PUT, self.put()),
                (DELETE, self.delete()),
                (PUT, {**self.put(), "value": random.randbytes(1_400_000)}),
                (RANGE, self.range()),
                (RANGE, {**self.range(), "revision": self.revision()}),
                (GRANT, {"ID": lease, "TTL": 9999}),
                (REVOKE, {"ID": lease}),
                (TIME_TO_LIVE, {"ID": lease, "keys": 1}),
            ],
            [35, 12, 10, 3, 2, 15, 8, 3, 1, 4],
        )[0]


def without_ids(response):
    if "header" in response:
        response["header"] = response["header"]["revision"]
    return response


def outcome(channel, method, request):
    try:
        response = without_ids(channel.call(method, **request))
    except Status as status:
        return status.args
    if method == TIME_TO_LIVE:
        response.update(TTL=response["TTL"] > 0, keys=sorted(response.get("keys", [])))
    return response


def gateway_outcome(response):
    """etcd 3.4 repeats the message as `error`, and has 412 where later releases have 400."""
    body = without_ids(json.loads(response.body))
    body.pop("error", None)
    return 400 if response.status == 412 else response.status, body


def abridged(message):
    """With hashes for long keys and values, so that a difference is readable."""
    if isinstance(message, dict):
        return {name: abridged(value) for name, value in message.items()}
    if isinstance(message, list):
        return [abridged(each) for each in message]
    return (message[:8], len(message), hash(message)) if isinstance(message, bytes) and len(message) > 32 else message


def events_until_end(watch):
    events = []
    while not events or events[-1]["kv"]["key"] != b"end":
        events += watch.receive().get("events", [])
    return events


@unittest.skipUnless(shutil.which("etcd"), "etcd is not installed (Debian: etcd-server)")
class SameAsEtcd(unittest.TestCase):
    maxDiff = None

    def start_etcd(self, cluster):
        port = cluster.ports.take()
        url, peer = (f"http://127.0.0.1:{each}" for each in (port, cluster.ports.take()))
        etcd = subprocess.Popen(
            [
                "etcd",
                f"--data-dir={cluster.directory}/etcd",
                f"--listen-client-urls={url}",
                f"--advertise-client-urls={url}",
                f"--listen-peer-urls={peer}",
            ],
            stderr=subprocess.DEVNULL,
            env={**os.environ, "ETCD_UNSAFE_NO_FSYNC": "true"},
        )  # a slow disk would time its requests out
        self.addCleanup(etcd.wait)
        self.addCleanup(etcd.kill)
        wait_for("etcd serves", lambda: subprocess.call(["curl", "-fso/dev/null", f"{url}/health"]) == 0)
        return port

    def compare_grpc(self, ours, theirs, requests, n, **watched):
        refused = 0
        watches = [
            channel.open(WATCH).send(create_request={"key": b"\0", "range_end": b"\0", **watched})
            for channel in (ours, theirs)
        ]
        self.assertEqual(*(without_ids(watch.receive()) for watch in watches))
        for _ in range(n):
            method, request = requests.next()
            got = outcome(ours, method, request)
            refused += isinstance(got, tuple)
            if isinstance(got, tuple) and "duplicate key" in got[1]:
                continue  # etcd overlooks some, and then changes a key twice in one revision
            self.assertEqual(
                abridged(got), abridged(outcome(theirs, method, request)), f"{method.path} {abridged(request)}"
            )
            requests.latest = got["header"] if isinstance(got, dict) else requests.latest
        self.assertLess(refused, n / 3)
        for channel in (ours, theirs):
            channel.call(PUT, key=b"end")
        for got, wanted in zip(*map(events_until_end, watches), strict=True):
            self.assertEqual(abridged(got), abridged(wanted))
        for watch in watches:
            watch.cancel()

    def compare_json(self, ports):
        connections = [Connection(port, 30) for port in ports]
        for path, body in [
            ("/v3/lease/grant", '{"ID":9007199254740993,"TTL":"999"}'),
            ("/v3beta/kv/put", '{"key":"eA==","value":"/w==","lease":9007199254740993,"other":[1]}'),
            ("/v3/kv/put", '{"key":"eA==","prevKv":true,"ignore_lease":true,"value":null}'),
            ("/v3/kv/range", '{"key":"AA==","rangeEnd":"AA==","sort_order":"DESCEND","limit":2}'),
            ("/v3/kv/range", '{"key":"bm8="}'),
            ("/v3/kv/range", "{}"),
            ("/v3/kv/txn", ""),
            (
                "/v3/kv/txn",
                '{"compare":[{"key":"eA==","target":0,"version":"2"}],'
                '"success":[{"requestDeleteRange":{"key":"eA==","prev_kv":true}}]}',
            ),
            ("/v3/kv/txn", '{"success":[{"request_put":{"key":"eA=="}},{"request_put":{"key":"eA=="}}]}'),
            ("/v3/kv/lease/revoke", '{"ID":"1"}'),
            ("/v3/lease/timetolive", '{"ID":"1"}'),
            ("/v3/lease/grant", '{"ID":"9007199254740993","TTL":5}'),
            # The id of an ended lease is free again, and its keys stay deleted.
            ("/v3/kv/put", '{"key":"eA==","lease":9007199254740993}'),
            ("/v3/kv/lease/revoke", '{"ID":"9007199254740993"}'),
            ("/v3/lease/grant", '{"ID":"9007199254740993","TTL":999}'),
            ("/v3/kv/range", '{"key":"eA=="}'),
        ]:
            responses = [connection.request("POST", path, body) for connection in connections]
            self.assertEqual(*map(gateway_outcome, responses), body)
        for connection in connections:
            connection.close()

    def test_random_requests_get_the_same_responses_and_events_as_from_etcd(self):
        with Cluster(3, environment=PATIENT) as cluster:
            ports = [self.start_etcd(cluster), cluster.followers()[0].http_port][::-1]
            channels = [Channel(("127.0.0.1", port), flow_control=True) for port in ports]
            for channel in channels:
                self.addCleanup(channel.close)
            self.compare_grpc(*channels, Requests(), REQUESTS)
            self.compare_json(ports)
            for channel in channels:
                channel.call(DELETE, key=b"\0", range_end=b"\0")
                for lease in LEASES:
                    outcome(channel, GRANT, {"ID": lease, "TTL": 9999})
            large = LargeRequests(latest=channels[0].call(RANGE, key=b"a")["header"]["revision"])
            self.compare_grpc(*channels, large, REQUESTS // 10, prev_kv=1)


if __name__ == "__main__":
    main()
