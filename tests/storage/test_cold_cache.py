"""Nodes whose files are not in the page cache: a leader that the disk holds up stays, and a dead one is replaced.
A state that is too large for the cache is read without waste."""

import contextlib
import glob
import mmap
import os
import re
import time
import unittest

from support.cluster import DEFAULT_TIMEOUTS, Cluster, ask, main, metrics, series, wait_for

KEYS, VALUE = 48, os.urandom(256 << 10).hex()


def evict(node):
    for path in glob.glob(f"{node.data}/*/data.mdb"):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def loop_metric(node, name):
    return series(metrics(node))[f"holdfast_loop_{name}"]


def thread_file(node, thread, name):
    """Empty if the thread has ended."""
    with contextlib.suppress(OSError), open(f"/proc/{node.process.pid}/task/{thread}/{name}", encoding="ascii") as file:
        return file.read()
    return ""


def bytes_read(node, thread):
    return int(re.search(r"^read_bytes: (\d+)", thread_file(node, thread, "io"), re.M)[1])


def prefetched_bytes(node):
    return sum(
        bytes_read(node, thread)
        for thread in os.listdir(f"/proc/{node.process.pid}/task")
        if thread_file(node, thread, "comm") == "prefetcher\n"
    )


def loop_reads(node):
    """The major page faults of the event loop, and the bytes that were read from the disk by it or for it."""
    loop = node.process.pid
    return int(thread_file(node, loop, "stat").rpartition(")")[2].split()[9]), bytes_read(
        node, loop
    ) + prefetched_bytes(node)


def has_readahead(node):
    with open(f"/proc/{node.process.pid}/smaps", encoding="utf-8") as maps:
        return "rr" not in re.search(r"state/data\.mdb\n.*?VmFlags:([^\n]*)", maps.read(), re.S)[1].split()


class LargerThanMemory(unittest.TestCase):
    def test_the_disk_reads_what_is_needed_and_in_large_pieces(self):
        def fill(batches):
            for batch in batches:
                sets = [{"type": "set", "key": f"small/{batch:03}{i:03}", "value": small} for i in range(200)]
                self.assertEqual(ask(node, "POST", "/batch", {"operations": sets}).status, 200)

        def get(key, value):
            self.assertEqual(ask(node, "GET", f"/kv/{key}?raw").body.decode(), value)

        def put_all():
            sets = [{"type": "set", "key": f"small/{batch:03}100", "value": small} for batch in range(180)]
            self.assertEqual(ask(node, "POST", "/batch", {"operations": sets}).status, 200)

        def list_page():
            self.assertEqual(ask(node, "GET", "/kv?prefix=small/&limit=900").body.count(small.encode()), 900)

        def put_many():
            """More cold leaves than are fetched ahead at once, and values around the largest size that is."""
            sets = [{"type": "set", "key": key, "value": value} for key, value in many.items()]
            self.assertEqual(ask(node, "POST", "/batch", {"operations": sets}).status, 200)

        def list_mixed():
            listed = {kv["key"]: kv["value"] for kv in ask(node, "GET", "/kv?prefix=small/000&limit=900").json()["kvs"]}
            self.assertEqual(listed, {key: many.get(key, small) for key in (f"small/000{i:03}" for i in range(200))})

        def cost(read):
            """With a cold cache: (faults, bytes)."""
            node.stop()
            evict(node)
            node.start()
            cluster.wait_ready()
            before = loop_reads(node)
            read()
            faults, size = (now - then for now, then in zip(loop_reads(node), before))
            if size == 0:
                self.skipTest("this file system keeps its files in memory")
            return faults, size

        small = "x" * 1000
        many = {f"small/{i // 5:03}{i % 5 * 40:03}": "y" * (16383 + i if i < 3 else 10) for i in range(900)}
        with Cluster(1, "--memory=64MiB") as cluster:
            node = cluster.wait_ready()
            self.assertEqual(ask(node, "PUT", "/kv/large", {"value": VALUE}).status, 200)
            fill(range(60))
            self.assertTrue(has_readahead(node))
            fill(range(60, 180))  # to more than half of the memory
            wait_for("the kernel's readahead is off", lambda: get("large", VALUE) or not has_readahead(node))
            self.assertGreaterEqual(loop_metric(node, "pause_seconds"), 0.7)
            _, size = cost(lambda: [get(f"small/{batch:03}100", small) for batch in range(180)])
            self.assertLess(size, 180 * 8 * mmap.PAGESIZE)
            faults, fetched = loop_reads(node)[0], prefetched_bytes(node)
            for batch in range(180):  # other leaves under the same branches, for which the loop does not wait
                get(f"small/{batch:03}150", small)
            self.assertLess(loop_reads(node)[0] - faults, 180 // 4)
            self.assertGreater(prefetched_bytes(node) - fetched, 180 // 2 * mmap.PAGESIZE)
            faults, _ = cost(lambda: get("large", VALUE))
            self.assertLess(faults, len(VALUE) // 4096 // 2)
            faults, _ = cost(list_page)
            self.assertLess(faults, 900 * len(small) // 4096 // 2)
            wait_for("the keys of a write are fetched ahead", lambda: cost(put_all) and prefetched_bytes(node) > 0)
            sets = [
                {"type": "set", "key": f"small/{key // 200:03}{key % 200:03}", "value": small} for key in range(900)
            ]
            for i in range(90):  # now the values of adjacent keys are far apart
                self.assertEqual(ask(node, "POST", "/batch", {"operations": sets[i::90]}).status, 200)
            wait_for("the values of a list are fetched ahead", lambda: cost(list_page) and prefetched_bytes(node) > 0)
            cost(put_many)
            cost(list_mixed)


class ColdCache(unittest.TestCase):
    def read_from_disk(self, cluster):
        """Restarts the nodes, and reads all values at the leader, which it returns."""
        for node in cluster.running():
            node.stop()
        for node in cluster.nodes:
            evict(node)
            node.start()
        leader = cluster.wait_ready()
        for i in range(KEYS):
            self.assertEqual(ask(leader, "GET", f"/kv/{i}?raw").body.decode(), VALUE)
        if loop_reads(leader)[1] < KEYS // 8 * len(VALUE):  # bytes, because readahead leaves few major faults
            self.skipTest("this file system keeps its files in memory")
        waited_s = loop_metric(leader, "page_wait_seconds_total")
        self.assertGreater(waited_s, 0)
        if waited_s < 0.006:  # the leader's pause is a hundred times its recent waits
            self.skipTest("this disk is too fast to hold up a leader")
        return leader

    def test_a_leader_that_reads_from_disk_is_given_more_time(self):
        def survives_a_hiccup():  # a busy test machine may cause an election of its own
            leader = self.read_from_disk(cluster)
            term, pause = leader.status()["term"], loop_metric(leader, "pause_seconds")
            leader.pause()
            time.sleep(0.4)  # longer than the election timeout
            leader.resume()
            ask(leader, "PUT", "/kv/after", {"value": "1"})
            return pause >= 0.4 and leader.status()["term"] == term

        with Cluster(3, environment=DEFAULT_TIMEOUTS) as cluster:
            leader = cluster.wait_ready()
            for i in range(KEYS):
                self.assertEqual(ask(leader, "PUT", f"/kv/{i}", {"value": VALUE}).status, 200)
            wait_for("the leader stays", survives_a_hiccup)
            cluster.wait_leader().kill()
            wait_for("another node leads", cluster.leader)


if __name__ == "__main__":
    main()
