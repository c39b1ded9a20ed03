"""All kinds of keys and values survive holdfast export and import, which need little memory.

A sanitizer hides the use of memory, so such a build gets less data.

HOLDFAST_EXPORT_KEYS: how many keys make the round trip (20,000; a million in check-long)."""

import contextlib
import os
import random
import re
import subprocess
import time
import unittest

from support.cluster import PROGRAM, SANITIZED, STABLE_LEADER, Cluster, ask, env_int, holdfast, main
from support.commands import backup

KEYS = env_int("HOLDFAST_EXPORT_KEYS", 4000 if SANITIZED else 20_000)
KEY_MAX, VALUE_MAX = 8192, 1536 * 1024
HOUR_MS, STARTED_MS = 3600_000, time.time() * 1000
LARGEST_MIB = 3 if SANITIZED else 10  # above 2 MiB, an import sends one batch at a time


def endpoints(cluster):
    return "--endpoints=" + ",".join(node.url for node in cluster.nodes), "--timeout=60s"


def measure(*words, **streams):
    """Runs a command; returns its peak memory."""
    peak = 0
    with subprocess.Popen([PROGRAM, *words], **streams) as process:
        while process.poll() is None:
            with contextlib.suppress(OSError, TypeError), open(f"/proc/{process.pid}/status", encoding="ascii") as file:
                peak = int(re.search(r"VmHWM:\s*(\d+)", file.read())[1]) * 1024
            time.sleep(0.01)
    assert process.returncode == 0, words
    return peak


def in_hours(found):
    return b"%d %d" % (round(int(found[1]) / HOUR_MS), round((int(found[2]) - STARTED_MS) / HOUR_MS))


def comparable(path):
    """The lines of an export, with leases numbered as they appear.  Deadlines are measured, and an import shortens
    a key's own time to live to what is left, so those are rounded to hours."""
    numbers = {}
    with open(path, "rb") as file:
        for line in file:
            if not line.startswith(b'{"count"'):
                rounded = re.sub(rb'"ttl_ms":(\d+),"expires_ms":(\d+)}$', in_hours, line)
                yield re.sub(
                    rb'"lease":"(\w+)"', lambda found: b"%d" % numbers.setdefault(found[1], len(numbers)), rounded
                )


class RoundTrip(unittest.TestCase):
    @staticmethod
    def fill(cluster, db):
        """Returns the number of keys."""
        leases = [
            ask(cluster.nodes[0], "POST", "/leases", {"ttl": f"{hours}h"}).json()["lease"] for hours in range(1, 41)
        ]
        for first in range(0, KEYS, 1000):
            db.batch(
                [
                    holdfast.op.put(
                        b"bin/\xff\0%07d" % i if i % 10 == 1 else f"key/{i:07}",
                        random.randbytes(100) if i % 10 == 2 else f'"{i}" \\u0000 \n\u00e9'.ljust(100),
                        ttl=7200 if i % 20 == 3 else None,
                        lease=random.choice(leases) if i % 2000 < 50 and i % 20 != 3 else None,
                    )
                    for i in range(first, first + 1000)
                ]
            )
        db.put(b"\xff" * KEY_MAX, random.randbytes(VALUE_MAX), ttl=3600)
        db.put("k" * KEY_MAX, "\x01" * VALUE_MAX, lease=leases[0])
        db.put("empty", "")
        return KEYS + 4  # with that of wait_ready

    def test_all_kinds_of_keys_survive_in_bounded_memory(self):
        nodes = 3 if KEYS >= 1_000_000 else 1
        with Cluster(nodes, environment=STABLE_LEADER) as source, Cluster(nodes, environment=STABLE_LEADER) as target:

            def path(name):
                return os.path.join(source.directory, name)

            source.wait_ready()
            target.wait_ready()
            with source.client() as db:
                count = self.fill(source, db)

            def export(name, *flags):
                with open(path(name), "wb") as file:
                    return measure("export", *flags, stdout=file)

            export_bytes = export("first", *endpoints(source))
            with subprocess.Popen(["cat", path("first")], stdout=subprocess.PIPE) as pipe:
                import_bytes = measure("import", "-", *endpoints(target), stdin=pipe.stdout)
            export("second", *endpoints(target))
            print(f"{count} keys: export {export_bytes >> 20} MiB, import {import_bytes >> 20} MiB")
            self.assertTrue(SANITIZED or max(export_bytes, import_bytes) < 64 << 20)
            self.assertEqual(
                sum(
                    one == other
                    for one, other in zip(comparable(path("first")), comparable(path("second")), strict=True)
                ),
                count,
            )
            with source.client() as one, target.client() as other:
                for key in b"\xff" * KEY_MAX, "k" * KEY_MAX, b"bin/\xff\0%07d" % 1, "key/0000002", "key/0000003":
                    self.assertEqual(one.get(key).value, other.get(key).value)
                self.assertGreater(other.get("key/0000003").ttl, 3600)

            self.assertEqual(backup(source.nodes[0], path("backup"), "--timeout=60s").returncode, 0)
            export("third", "--backup=" + path("backup"))
            pairs = zip(comparable(path("first")), comparable(path("third")), strict=True)
            self.assertTrue(all(one == other for one, other in pairs))

    def test_values_of_the_largest_possible_size_survive(self):
        with Cluster(1, f"--max-request-size={LARGEST_MIB}MiB") as cluster, cluster.client() as db:
            cluster.wait_ready()
            path, values = (
                os.path.join(cluster.directory, "export"),
                {"large/a": random.randbytes(LARGEST_MIB << 20), "large/b": b"x" * (LARGEST_MIB << 20)},
            )
            for key, value in values.items():
                db.put(key, value)
            with open(path, "wb") as file:
                export_bytes = measure("export", *endpoints(cluster), stdout=file)
            db.batch([holdfast.op.delete_prefix("large/")])
            import_bytes = measure("import", path, *endpoints(cluster))
            print(f"export {export_bytes >> 20} MiB, import {import_bytes >> 20} MiB")
            self.assertTrue(SANITIZED or max(export_bytes, import_bytes) < 96 << 20)
            self.assertTrue(all(db.get(key).value == value for key, value in values.items()))


if __name__ == "__main__":
    main()
