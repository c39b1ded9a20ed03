"""Writes that leave a follower behind the start of the log, and checks of the snapshot that it then fetches."""

import http.client
import json
import threading

from support.load import read_all

KEEP = 100
BATCH = 50  # keys in one write where only the content counts
VALUE = 500


def value_of(key, round_number=0):
    return f"{key}:{round_number}:".ljust(VALUE, "v")


def write_keys(node, count, batch=BATCH, round_number=0):
    """Writes `count` keys over several connections, and returns the responses that report a failure."""
    problems = []

    def worker(begin, end):
        connection = node.connect()
        for i in range(begin, end, batch):
            operations = [
                {"type": "set", "key": f"w{k:08d}", "value": value_of(k, round_number)}
                for k in range(i, min(i + batch, end))
            ]
            response = connection.request("POST", "/batch", json.dumps({"operations": operations}))
            if response.status != 200:
                problems.append(response)
                return
        connection.close()

    share = -(-count // 8)
    workers = [threading.Thread(target=worker, args=(b, min(b + share, count))) for b in range(0, count, share)]
    for thread in workers:
        thread.start()
    for thread in workers:
        thread.join()
    return problems


def snapshots(node):
    return node.request("GET", "/stats").json()["snapshots"]


def fetched(node):
    try:
        return snapshots(node)["installed"] > 0
    except (OSError, http.client.HTTPException, ValueError):
        return False


def compacted_beyond(node, index):
    status = node.status()
    return status and status["log_first_index"] > index + 1


def assert_same_content(test, cluster):
    cluster.wait_applied()
    contents = [read_all(node) for node in cluster.nodes]
    for node, content in zip(cluster.nodes[1:], contents[1:]):
        test.assertEqual(len(content), len(contents[0]), f"keys at {node.name}")
        test.assertTrue(content == contents[0], f"{node.name} holds the same values")
    revisions = {node.status()["revision"] for node in cluster.nodes}
    test.assertEqual(len(revisions), 1, "one revision everywhere")
    return contents[0]
