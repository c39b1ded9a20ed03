"""Watchers and leases by gRPC for a long time: no event is lost, no lease ends, and memory stays level.

HOLDFAST_SOAK_SECONDS: how long (2).  From 600 on there are 1,000 watchers and 10,000 leases, and memory is checked."""

import itertools
import random
import time
import unittest

from support.cluster import PATIENT, SANITIZED, Cluster, env_int, main
from support.grpc_client import GRANT, KEEP, PUT, RANGE, REVOKE, WATCH, Channel
from support.hostile import MIB, private_bytes

SECONDS = env_int("HOLDFAST_SOAK_SECONDS", 2)
LONG = SECONDS >= 600
WATCHERS = 1000 if LONG else 100
LEASES = 10 * WATCHERS
AT_A_TIME, TTL_S = 200, 900


class Soak(unittest.TestCase):
    def write(self, slots):
        """Gives each slot's key a new lease, and revokes the old lease."""
        old = [self.leases[slot] for slot in slots if slot in self.leases]
        for slot, call in [(slot, self.writer.start(GRANT, TTL=TTL_S)) for slot in slots]:
            self.leases[slot] = call.receive()["ID"]
        puts = [
            (
                slot % WATCHERS,
                self.writer.start(
                    PUT, key=b"%d/%d" % (slot % WATCHERS, slot), value=bytes(1000), lease=self.leases[slot]
                ),
            )
            for slot in slots
        ]
        due, seen = sorted((watcher, call.receive()["header"]["revision"]) for watcher, call in puts), []
        while len(seen) < len(due):
            response = self.watch.receive()
            seen += [(response.get("watch_id", 0), event["kv"]["mod_revision"]) for event in response["events"]]
        self.assertEqual(sorted(seen, key=lambda event: event[0]), due)
        for call in [self.writer.start(REVOKE, ID=lease) for lease in old]:
            call.receive()

    def test_no_acknowledged_write_is_lost_in_a_soak_test(self):
        flags = ["--election-timeout=9000-10000ms"] if LONG else []
        with Cluster(3, *flags, environment=PATIENT) as cluster:
            cluster.wait_ready()
            channels = [Channel(("127.0.0.1", node.http_port)) for node in cluster.nodes]
            for channel in channels:
                self.addCleanup(channel.close)
            self.writer, self.watch, keep = channels[0], channels[1].open(WATCH), channels[2].open(KEEP)
            self.leases, memory = {}, []
            for i in range(WATCHERS):
                self.watch.send(create_request={"key": b"%d/" % i, "range_end": b"%d0" % i}).receive()
            for first in range(0, LEASES, AT_A_TIME):
                self.write(range(first, first + AT_A_TIME))
            slots = itertools.cycle(range(LEASES))
            for _ in range(2 * SECONDS):
                for slot in itertools.islice(slots, AT_A_TIME):
                    keep.send(ID=self.leases[slot])
                self.assertEqual({keep.receive().get("TTL") for _ in range(AT_A_TIME)}, {TTL_S})
                self.write(random.sample(range(LEASES), 50))
                memory.append(max(private_bytes(node.process.pid) for node in cluster.nodes))
                time.sleep(0.5)  # paces the load
            self.assertEqual(self.writer.call(RANGE, key=b"0", range_end=b":", count_only=1)["count"], LEASES)
            if LONG and not SANITIZED:
                peaks = [max(memory[i * len(memory) // 4 : (i + 1) * len(memory) // 4]) / MIB for i in range(4)]
                print(f"{50 * len(memory)} events; MiB in each quarter:", *(f"{peak:.1f}" for peak in peaks))
                self.assertLess(peaks[3], 1.1 * peaks[1])


if __name__ == "__main__":
    main()
