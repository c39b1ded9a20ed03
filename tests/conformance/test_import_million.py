#!/usr/bin/env python3
"""holdfast etcd-import copies a million keys in less than 64 MiB."""

import contextlib
import random
import subprocess
import time
import unittest

from support.cluster import PROGRAM, main
from support.etcd_programs import Etcdctl, real_etcd, single_node
from support.grpc_client import TXN, Channel, delimited, prefixed

KEYS, PER_TXN = 1_000_000, 5000


def fill(url):
    """Neighbouring keys get unrelated revisions, which is the harder case for the nodes."""
    numbers = random.sample(range(KEYS), KEYS)
    value = delimited(2, b"v" * 100)
    with contextlib.closing(Channel(("127.0.0.1", int(url.split(":")[2])), 120, flow_control=True)) as channel:
        for first in range(0, KEYS, PER_TXN):
            puts = (
                delimited(2, delimited(2, delimited(1, b"/registry/things/%07d" % n) + value))
                for n in numbers[first : first + PER_TXN]
            )
            stream = channel.open(TXN).send_bytes(prefixed(b"".join(puts))).end()
            while stream.status is None:
                channel.read_frame()
            assert stream.status.args[0] == 0, stream.status


def peak_bytes(process):
    """Not from wait4, whose figure includes the test's own memory before the exec."""
    peak = 0
    while process.poll() is None:
        with open(f"/proc/{process.pid}/status", encoding="ascii") as status:
            peak = max([peak, *(int(line.split()[1]) << 10 for line in status if line.startswith("VmHWM"))])
        time.sleep(0.05)
    return peak


class Million(unittest.TestCase):
    def test_a_million_keys_take_less_than_64_mib(self):
        with real_etcd(f"--max-txn-ops={PER_TXN}") as url, single_node() as node:
            fill(Etcdctl(url).wait_ready().url)
            began = time.monotonic()
            with subprocess.Popen(
                [PROGRAM, "etcd-import", url, f"--endpoints={node.url}", "--timeout=60s"],
                stdout=subprocess.PIPE,
                text=True,
            ) as process:
                peak = peak_bytes(process)
                self.assertIn(f"imported {KEYS} keys", process.stdout.read())
            print(f"{KEYS} keys: {peak / 2**20:.1f} MiB, {time.monotonic() - began:.0f} s")
            self.assertEqual(node.status()["keys"], KEYS)
            self.assertLess(peak, 64 << 20)


if __name__ == "__main__":
    main(timeouts={})
