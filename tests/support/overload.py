"""Floods of valid requests that could starve a node's other clients.

Each attack is a context manager that takes a node and a number of connections and lasts as long as its `with`.
`ATTACKS` lists them with their full number of connections, for test_overload.py and for the fault `overload` of
chaos.py.  To add one: a function and a line in the table."""

import base64
import contextlib
import http.client
import json
import threading

from support import greedy_clients
from support.cluster import HANG_S

MANY = "many/"  # written before the attacks begin, see `fill`
DOOMED = "doomed/"
BATCH = 1000


def fill(connection, prefix, n):
    """Writes `n` small keys that begin with `prefix`."""
    for first in range(0, n, BATCH):
        operations = [
            {"type": "set", "key": f"{prefix}{i:07d}", "value": "v"} for i in range(first, min(first + BATCH, n))
        ]
        response = connection.request("POST", "/batch", json.dumps({"operations": operations}))
        if response.status != 200:
            raise AssertionError(f"a batch of {len(operations)} keys: {response}")


def put_leased(node, keys, lease, value="v"):
    """Binds many keys to a lease, with transactions of etcd's API."""

    def coded(text):
        return base64.b64encode(text.encode()).decode()

    number = int.from_bytes(bytes.fromhex(lease), "big", signed=True)
    for first in range(0, len(keys), 500):
        puts = [
            {"request_put": {"key": coded(key), "value": coded(value), "lease": str(number)}}
            for key in keys[first : first + 500]
        ]
        response = node.request("POST", "/v3/kv/txn", json.dumps({"success": puts}))
        if response.status != 200:
            raise AssertionError(f"a transaction of {len(puts)} keys: {response}")


@contextlib.contextmanager
def repeating(node, n, request):
    """Calls `request(connection, number of the connection)` again and again, on `n` connections at a time."""
    stopping = threading.Event()

    def repeat(number):
        connection = node.connect()
        while not stopping.is_set():
            try:
                request(connection, number)
            except (OSError, http.client.HTTPException, AssertionError):
                connection.close()  # refused or cut off: an attacker tries again
                stopping.wait(0.05)
        connection.close()

    threads = [threading.Thread(target=repeat, args=(number,), daemon=True) for number in range(n)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stopping.set()
        for thread in threads:
            thread.join(HANG_S)


def counts(node, n, _keys):
    return repeating(node, n, lambda connection, _: connection.request("GET", f"/kv?prefix={MANY}&count_only"))


def lists(node, n, _keys):
    return repeating(node, n, lambda connection, _: connection.request("GET", f"/kv?prefix={MANY}&limit=1000"))


def deletes(node, n, keys):
    """Each connection writes a tenth of `keys` below a prefix, then deletes them by one request."""

    def write_and_delete(connection, number):
        prefix = f"{DOOMED}{number}/"
        fill(connection, prefix, keys // 10)
        connection.request("DELETE", f"/kv?prefix={prefix}")

    return repeating(node, n, write_and_delete)


def failing_deletes(node, n, _keys):
    """A batch that deletes all the keys, then fails."""
    body = json.dumps(
        {"operations": [{"type": "delete_prefix", "prefix": MANY}, {"type": "delete", "key": MANY, "if_revision": 1}]}
    )
    return repeating(node, n, lambda connection, _: connection.request("POST", "/batch", body))


def repeated_deletes(node, n, _keys):
    """A batch that deletes the same 100,000 keys 16 times, then fails."""
    body = json.dumps(
        {
            "operations": [{"type": "delete_prefix", "prefix": f"{MANY}00"}] * 16
            + [{"type": "delete", "key": MANY, "if_revision": 1}]
        }
    )
    return repeating(node, n, lambda connection, _: connection.request("POST", "/batch", body))


def comparisons(node, n, _keys):
    """A small transaction that reads a large value a thousand times, and returns nothing."""
    tests = [{"key": f"compared/{i % 2}", "exists": True} for i in range(1000)]
    body = json.dumps({"if": tests, "then": []})

    def compare(connection, number):
        if not connection.request("POST", "/txn", body).json().get("succeeded", True) and number < 2:
            connection.request("PUT", f"/kv/compared/{number}?raw", bytes(1_000_000))

    return repeating(node, n, compare)


def large_reads(node, n, _keys):
    return greedy_clients.readers(node, n)


def unread(node, n, _keys):
    return greedy_clients.unread(node, n)


def large_batches(node, n, _keys):
    return greedy_clients.batches(node, n)


def waits(node, n, _keys):
    return greedy_clients.waits(node, n)


ATTACKS = {
    "counts": (counts, 32),
    "long lists": (lists, 200),
    "deletes by prefix": (deletes, 1),
    "failing deletes by prefix": (failing_deletes, 8),
    "repeated deletes by prefix": (repeated_deletes, 8),
    "comparisons on large values": (comparisons, 32),
    "readers of 1 MiB": (large_reads, 400),
    "clients that do not read": (unread, 2000),
    "batches of large reads": (large_batches, 1000),
    "long waits": (waits, 4200),
}
