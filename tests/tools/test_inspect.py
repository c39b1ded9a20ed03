"""holdfast inspect shows the data directory of a running or stopped node, as text or JSON."""

import base64
import json
import os
import shlex
import shutil
import subprocess
import tempfile
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, main, wait_for
from support.commands import run
from support.disk_faults import flip
from support.overload import put_leased

BINARY = b'\x00\xff"key'

setUpModule = ram_disk.use_in_module


def holdfast(*arguments, expect=0):
    """Standard output; with another status than 0 expected, standard error too."""
    ran = subprocess.run([PROGRAM, *arguments], capture_output=True, timeout=HANG_S, cwd=tempfile.gettempdir())
    if ran.returncode != expect:
        raise AssertionError(
            f"{arguments}: status {ran.returncode}, expected {expect}:\n{ran.stdout.decode()}\n{ran.stderr.decode()}"
        )
    return ran.stdout.decode() + (ran.stderr.decode() if expect else "")


def lines(*arguments, expect=0):
    out = holdfast(*arguments, "--output=json", expect=expect)
    return [json.loads(line) for line in out.splitlines() if line.startswith("{")]


class NodeWithKeys(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, "--flush-interval=100ms", environment=PATIENT).start()
        cls.node = cls.cluster.wait_ready()
        cls.where = f"--data-dir={os.path.dirname(cls.node.data)}"
        for i in range(5):
            assert cls.node.put(f"key{i}", b"value-%04d" % i).status == 200
        assert cls.node.put(BINARY, b"\xfe\x00").status == 200
        cls.status = wait_for("all is on the disk", lambda: cls.on_disk(cls.node))

    @staticmethod
    def on_disk(node):
        status = node.status()
        return status if status["durable_index"] == status["log_last_index"] else None

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close_and_check_logs()


class StoppedNode(NodeWithKeys):
    """Has its own node, because a restart appends entries."""

    def test_a_stopped_node_is_shown_and_corruption_is_marked(self):
        before = lines("inspect", "log", self.where)
        copy = os.path.join(self.cluster.directory, "copy")
        self.assertEqual(self.node.stop(), 0)
        try:
            self.assertEqual(lines("inspect", "log", self.where)[: len(before)], before)
            shutil.copytree(self.node.data, copy)
        finally:
            self.node.start()
            self.cluster.wait_ready()
        flip(os.path.join(copy, "log", "data.mdb"), b"value-0002")
        flip(os.path.join(copy, "state", "data.mdb"), b"value-0003")
        entries = lines("inspect", "log", f"--data-dir={copy}", expect=1)
        (damaged,) = [entry for entry in entries if entry.get("damaged")]
        (index,) = [entry["index"] for entry in before if any(op.get("key") == "key2" for op in entry.get("ops", ()))]
        self.assertEqual((damaged["index"], damaged["kind"]), (index, "damaged"))
        self.assertGreaterEqual(len(entries), len(before), "it goes on behind it")
        shown = holdfast("inspect", "state", f"--data-dir={copy}", expect=1)
        self.assertRegex(shown, r'key="key3" revision=\d+ damaged')
        self.assertRegex(shown, r'key="key4" revision=\d+ create_revision')
        self.assertIn("1 damaged", shown)
        (item,) = lines("inspect", "state", f"--data-dir={copy}", "--prefix=key3", expect=1)
        self.assertEqual((item["damaged"], item.get("value")), (True, None))
        flip(os.path.join(copy, "state", "data.mdb"), self.node.http_addr.encode())
        self.assertRegex(
            holdfast("inspect", "state", f"--data-dir={copy}", "--table=members", expect=1),
            r"(?m)^key=.* size=\d+ damaged$",
        )


class EmptyLog(unittest.TestCase):
    def test_no_range_is_suggested(self):
        cluster = Cluster(3)
        self.addCleanup(cluster.close_and_check_logs)
        node = cluster.nodes[0]  # it stores no entry until the other founders have started
        node.start()
        wait_for("it answers", node.status)
        self.assertEqual(lines("inspect", "log", f"--data-dir={node.data}"), [])
        self.assertIn(
            "the log is empty, so --first and --last select nothing",
            holdfast("inspect", "log", f"--data-dir={node.data}", "--first=1", expect=2),
        )


class Tables(NodeWithKeys):
    def test_keys_history_and_leases_are_read_in_pages(self):
        keys, value = [f"many/{i:04}{'k' * 400}" for i in range(3000)], "v" * 600
        with self.node.client() as db:
            lease = db.request("POST", "/leases", {"ttl": "1h"})["lease"]
            unused = db.request("POST", "/leases", {"ttl": "1h"})["lease"]
            put_leased(self.node, keys, lease, value)
            db.delete("key1")
        wait_for("all is on the disk", lambda: self.on_disk(self.node))

        def shown(*flags):
            return lines("inspect", "state", self.where, *flags)

        self.assertEqual(
            [(item["key"], item["value"], item["lease"]) for item in shown("--prefix=many/")],
            [(key, value, lease) for key in keys],
        )
        self.assertEqual([change["key"] for change in shown("--table=history", "--prefix=many/")], keys)
        self.assertEqual(
            [(change["type"], change.get("value")) for change in shown("--table=history", "--prefix=key1")],
            [("put", "value-0001"), ("delete", None)],
        )
        rows = shown("--table=leases")
        self.assertEqual([row["lease"] for row in rows if "ttl_ms" in row], sorted([lease, unused]))
        self.assertEqual([(row["lease"], row["key"]) for row in rows if "key" in row], [(lease, key) for key in keys])
        for table in ("kv", "history", "leases"):
            self.assertEqual(
                len(holdfast("inspect", "state", self.where, f"--table={table}", "--limit=1500").splitlines()), 1500
            )


class ExpiringRows(NodeWithKeys):
    def test_an_export_has_times_to_live_and_shared_leases(self):
        with self.node.client() as db:
            lease = db.request("POST", "/leases", {"ttl": "1h"})["lease"]
        self.assertEqual(self.node.put("ttl/leased", b"a", f"?lease={lease}").status, 200)
        self.assertEqual(self.node.put("ttl/own", b"b", "?ttl=2h").status, 200)
        wait_for("all is on the disk", lambda: self.on_disk(self.node))
        exported = lines("inspect", "state", self.where, "--export", "--prefix=ttl/")
        self.assertGreater(exported[1].pop("expires_ms"), self.node.status()["cluster_time_ms"] + 3600_000)
        self.assertEqual(
            exported,
            [
                {"key": "ttl/leased", "value": "a", "ttl_ms": 3600_000, "lease": lease},
                {"key": "ttl/own", "value": "b", "ttl_ms": 7200_000},
            ],
        )

    def test_the_stored_answer_to_an_idempotent_write_is_shown(self):
        key = "order-0123456789abcdef"
        written = self.node.request("DELETE", "/kv/key0", headers={"Idempotency-Key": key}).json()
        wait_for("all is on the disk", lambda: self.on_disk(self.node))
        clock, *rows = lines("inspect", "state", self.where, "--table=idempotency")
        (row,) = [row for row in rows if row["idempotency_key"] == key]
        self.assertEqual((row["answer"], row["revision"]), ("ok", written["revision"]))
        self.assertGreater(row["until_ms"], clock["idempotency_clock_ms"])


class Inspect(NodeWithKeys):
    def test_every_entry_of_a_running_node_is_shown(self):
        entries = lines("inspect", "log", self.where)
        self.assertEqual(
            [entry["index"] for entry in entries],
            list(range(self.status["log_first_index"], self.status["log_last_index"] + 1)),
        )
        self.assertEqual({entry["kind"] for entry in entries}, {"members", "announce", "limits", "program"})
        sets = {op.get("key", op.get("key_b64")): op for entry in entries for op in entry.get("ops", ())}
        self.assertEqual(sets["key3"], {"op": "set", "key": "key3", "value": "value-0003"})
        binary = sets[base64.b64encode(BINARY).decode()]
        self.assertEqual(base64.b64decode(binary["value_b64"]), b"\xfe\x00")
        self.assertTrue(all(entry["time"].endswith("Z") and entry["term"] for entry in entries))

    def test_the_log_is_printed_as_text(self):
        shown = holdfast("inspect", "log", self.where, f"--id={self.node.name}")
        self.assertIn('set key="key4" value="value-0004"', shown)
        self.assertIn('set key="\\x00\\xff\\"key" value="\\xfe\\x00"', shown)
        self.assertIn(f'name="{self.node.name}" raft_addr="{self.node.raft_addr}"', shown)

    def test_index_ranges_select_entries(self):
        last = self.status["log_last_index"]

        def shown(*flags):
            return [entry["index"] for entry in lines("inspect", "log", self.where, *flags)]

        self.assertEqual(shown("--first=2", "--last=4"), [2, 3, 4])
        self.assertEqual(shown("--first=2", "--limit=1"), [2])
        self.assertEqual(shown(f"--first={last}", f"--last={last + 100}"), [last])
        for flags, expected_text in (
            ((f"--first={last + 1}",), f"1 to {last}"),
            (("--first=4", "--last=3"), "is after"),
            (("--first=x",), "not a whole number"),
            (("--first=0",), "out of range"),
            (("--prefix=a",), "inspect state"),
            (("--frist=1",), "--first"),
        ):
            self.assertIn(expected_text, holdfast("inspect", "log", self.where, *flags, expect=2))

    def test_the_state_lists_keys_and_members(self):
        items = lines("inspect", "state", self.where)
        self.assertEqual(len(items), self.status["keys"])
        self.assertEqual(base64.b64decode(items[0]["key_b64"]), BINARY, "in the order of the bytes")
        found = lines("inspect", "state", self.where, "--prefix=key", "--limit=2")
        self.assertEqual(
            [(item["key"], item["value"], item["version"]) for item in found],
            [("key0", "value-0000", 1), ("key1", "value-0001", 1)],
        )
        self.assertEqual(found[0]["revision"], found[0]["create_revision"])
        self.assertEqual(len(lines("inspect", "state", self.where, "--prefix=%00%ff", "--percent")), 1)
        (member,) = lines("inspect", "state", self.where, "--table=members")
        self.assertEqual((member["id"], member["name"]), (self.status["id"], self.node.name))
        self.assertEqual(
            holdfast("inspect", "state", self.where, "--table=members"),
            f'id={member["id"]} name="node1" raft_addr="{self.node.raft_addr}" http_addr="{self.node.http_addr}"\n',
        )
        self.assertIn(
            {"table": "meta", "key": "keys", "text": str(len(items))},
            lines("inspect", "state", self.where, "--table=meta"),
        )
        self.assertIn('key="key2" revision', holdfast("inspect", "state", self.where))
        self.assertIn("one of", holdfast("inspect", "state", self.where, "--table=x", expect=2))

    def test_meta_command_shows_both_lmdb_environments(self):
        status = wait_for("all is on the disk", lambda: self.on_disk(self.node))
        log, state = lines("inspect", "meta", self.where)
        self.assertEqual((log["environment"], log["rows"]["name"]), ("log", self.node.name))
        self.assertEqual(log["last_index"], status["log_last_index"])
        self.assertEqual(state["rows"]["digest"], status["digest"])
        self.assertEqual(state["keys"], self.status["keys"])
        self.assertLess(log["used_bytes"], log["map_bytes"])
        self.assertIn(self.status["id"], holdfast("inspect", "meta", self.where))

    def test_a_path_that_is_not_a_data_directory_is_rejected(self):
        with tempfile.TemporaryDirectory() as empty:
            self.assertIn("no node has ever started", holdfast("inspect", "meta", f"--data-dir={empty}", expect=2))
            with open(os.path.join(empty, "letter"), "w", encoding="utf-8") as file:
                file.write("not a database")
            self.assertIn("contains no node data", holdfast("inspect", "log", f"--data-dir={empty}", expect=2))
            os.mkdir(os.path.join(empty, "log"))
            with open(os.path.join(empty, "log", "data.mdb"), "wb") as file:
                file.write(b"x" * 8192)
            holdfast("inspect", "log", f"--data-dir={empty}", expect=1)
            self.assertEqual(sorted(os.listdir(empty)), ["letter", "log"], "nothing is left behind")
        self.assertIn("No such file", holdfast("inspect", "log", f"--data-dir={empty}", expect=2))
        self.assertIn("log, state or meta", holdfast("inspect", "all", self.where, expect=2))


class KilledNode(unittest.TestCase):
    def test_a_write_that_only_the_log_has_is_not_passed_over_in_silence(self):
        with Cluster(1, "--flush-interval=1m", environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            self.assertEqual(node.put("unflushed", b"1").status, 200)
            node.kill()
            where = f"--data-dir={os.path.dirname(node.data)}", f"--id={node.name}"
            export = run("inspect", "state", "--export", *where)
            self.assertEqual(export.returncode, 0, export.stderr)
            advised = shlex.split(export.stderr.split("to see them: holdfast ")[1])
            self.assertIn("unflushed", export.stdout + run(*advised).stdout)
            shown = run("recover", *where).stdout
            self.assertTrue("unflushed" in export.stdout or "entries of its log add to that" in shown, shown)


if __name__ == "__main__":
    main()
