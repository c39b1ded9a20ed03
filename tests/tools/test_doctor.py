"""holdfast doctor explains what is wrong with a data directory or a cluster, and reports no problem for a healthy
one."""

import json
import os
import shutil
import struct
import subprocess
import tempfile
import threading
import unittest

from support import ram_disk
from support.cluster import HANG_S, PATIENT, PROGRAM, STABLE_LEADER, Cluster, Node, main, wait_for
from support.commands import run, run_on_terminal
from support.disk_faults import flip
from support.peer_protocol import xxhash

NOOP = 0  # enum raft_kind
ROWS = "VERSION=3\nformat=print\ntype=btree\nHEADER=END\n {}\n {}\nDATA=END\n"

setUpModule = ram_disk.use_in_module


def doctor(*arguments, expect=0):
    """Findings as (severity, about, sentence)."""
    ran = subprocess.run(
        [PROGRAM, "doctor", *arguments, "--output=json"], capture_output=True, text=True, timeout=HANG_S
    )
    if ran.returncode != expect:
        raise AssertionError(f"{arguments}: status {ran.returncode}, expected {expect}:\n{ran.stdout}{ran.stderr}")
    found = [json.loads(line) for line in ran.stdout.splitlines()]
    return [(f["severity"], f["about"], f["finding"] + "; " + f.get("todo", "")) for f in found]


def problems(found):
    return [f for f in found if f[0] == "problem"]


class Directory(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1, "--flush-interval=100ms", environment=STABLE_LEADER).start()
        node = cls.cluster.wait_ready()
        for i in range(30):
            assert node.put(f"key{i}", b"value-%04d" % i).status == 200
        wait_for("all is on the disk", lambda: node.status()["durable_index"] == node.status()["log_last_index"])
        cls.running = doctor(f"--data-dir={node.data}")
        cls.data = node.data
        assert node.stop() == 0

    @classmethod
    def tearDownClass(cls):
        cls.cluster.close_and_check_logs()

    def setUp(self):
        self.copy = tempfile.mkdtemp(prefix="holdfast-test-")
        self.addCleanup(shutil.rmtree, self.copy)
        self.path = os.path.join(self.copy, "node1")
        shutil.copytree(self.data, self.path)

    def run_doctor(self, expect=1):
        return doctor(f"--data-dir={self.path}", expect=expect)

    def expect_problem(self, about, *words):
        found = problems(self.run_doctor())
        self.assertTrue(
            [f for f in found if f[1] == about and all(word in f[2] for word in words)],
            f"no problem of {about} with {words} in {found}",
        )
        return found

    def set_row(self, environment, key, value):
        seed = xxhash.XXH3_64bits_withSeed(key.encode(), len(key), 0)
        value += f" #{xxhash.XXH3_64bits_withSeed(value.encode(), len(value), seed):016x}"
        subprocess.run(
            ["mdb_load", "-f", "/dev/stdin", "-s", "meta", os.path.join(self.path, environment)],
            input=ROWS.format(key, value),
            text=True,
            check=True,
            timeout=HANG_S,
        )

    def test_a_healthy_directory_passes_whether_its_node_runs_or_not(self):
        stopped = doctor(f"--data-dir={os.path.dirname(self.data)}", "--id=node1")
        for found, runs in ((self.running, "a node is running here"), (stopped, "no node is running here")):
            self.assertEqual([f for f in found if f[0] == "problem"], [])
            output = "\n".join(f[2] for f in found)
            for word in (runs, "31 keys", "the digest matches", "entries, 1 to", "node node1"):
                self.assertIn(word, output)

    def test_a_corrupt_log_entry_is_reported(self):
        flip(os.path.join(self.path, "log", "data.mdb"), b"value-0013")
        shown = subprocess.run(
            [PROGRAM, "inspect", "log", f"--data-dir={self.path}", "--output=json"],
            capture_output=True,
            text=True,
            timeout=HANG_S,
        )
        (index,) = [entry["index"] for entry in map(json.loads, shown.stdout.splitlines()) if entry.get("damaged")]
        found = self.expect_problem("log", f"entry {index} does not match its checksum", "holdfast recover")
        self.assertEqual(len(found), 1, "nothing else is wrong")

    def test_a_corrupt_value_is_reported(self):
        flip(os.path.join(self.path, "state", "data.mdb"), b"value-0007")
        self.expect_problem("state", 'key "key7" does not match its checksum')
        self.expect_problem("state", "the only copy", "holdfast recover")

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_a_node_with_peers_is_advised_to_repair_its_state(self):
        self.set_row("log", "peer.0", "00000000000000a2 127.0.0.1:1")
        flip(os.path.join(self.path, "state", "data.mdb"), b"value-0007")
        advice = str(self.expect_problem("state", "run `touch ", "repairs itself"))
        subprocess.run(advice.split("`")[1], shell=True, check=True)
        self.assertNotIn("CHECK", str(self.expect_problem("state", "restart the node")))

    def test_a_corrupt_metadata_row_is_reported(self):
        flip(os.path.join(self.path, "log", "data.mdb"), b"vote")
        self.expect_problem("log", 'row "wote" of meta', "does not match its checksum")
        shown = subprocess.run(
            [PROGRAM, "inspect", "meta", f"--data-dir={self.path}"], capture_output=True, text=True, timeout=HANG_S
        )
        self.assertEqual(shown.returncode, 1)
        self.assertIn('row "wote" of meta', shown.stderr)
        flip(os.path.join(self.path, "state", "data.mdb"), b" voter,incarnation=")
        self.expect_problem("state", 'row "configuration" does not match its checksum')

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_inconsistent_metadata_is_reported(self):
        for environment, key, value, about, words in (
            ("state", "digest", "0000000000000001", "state", ("0000000000000001", "data has changed")),
            ("state", "keys", "30", "state", ("31 keys", "count is 30")),
            ("state", "incarnation", "0" * 32, "identity", ("different incarnations",)),
            ("state", "applied_index", "1000", "log", ("the state has reached 1000", "lost its tail")),
            ("state", "divergence", "differs 12", "state", ("agree on different data (differs 12)",)),
            ("state", "divergence", "undecided 12", "state", ("none has a majority (undecided 12)",)),
            ("log", "removed", "nobody wants it", "membership", ("was removed", "nobody wants it")),
            ("log", "lost_writes", "the log ends early", "log", ("has lost data that it acknowledged",)),
            ("log", "install", "5000 2", "state", ("snapshot at entry 5000", "not in snapshot.incoming")),
        ):
            with self.subTest(row=key):
                shutil.rmtree(self.path)
                shutil.copytree(self.data, self.path)
                self.set_row(environment, key, value)
                self.expect_problem(about, *words)
                subprocess.run(
                    [PROGRAM, "recover", "--yes", f"--data-dir={self.copy}"],
                    stdout=subprocess.DEVNULL,
                    check=True,
                    timeout=HANG_S,
                )
                self.run_doctor(expect=0)

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_a_gap_between_state_and_log_is_reported(self):
        self.set_row("log", "base_index", "5000")
        self.expect_problem("log", "begins after entry 5000", "entries are missing between them")

    def append_entry(self, index, term, kind=NOOP):
        """The entry has no payload, and a correct checksum.  STORAGE_FORMATS.md has the layout."""
        header = struct.pack("<QB15x", term, kind)
        seed = xxhash.XXH3_64bits_withSeed(header, len(header), index)
        record = header + struct.pack("<Q", xxhash.XXH3_64bits_withSeed(b"", 0, seed))
        table = "-s", "log", os.path.join(self.path, "log")
        last_row = subprocess.check_output(["mdb_dump", *table], text=True, timeout=HANG_S).split()[-2]
        (number,) = struct.unpack_from("<I", bytes.fromhex(last_row))
        row = struct.pack("<III", number + 1, 1, len(record)) + record
        subprocess.run(
            ["mdb_load", *table],
            text=True,
            check=True,
            timeout=HANG_S,
            input=ROWS.replace("print", "bytevalue").format(f"{index:016x}ffff", row.hex()),
        )

    def inspect_log(self, *flags, expect=0):
        ran = run("inspect", "log", f"--data-dir={self.path}", *flags)
        self.assertEqual(ran.returncode, expect, ran.stderr)
        return ran.stdout.splitlines()

    def last_entry(self):
        entry = json.loads(self.inspect_log("--output=json")[-1])
        return entry["index"], entry["term"]

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_doctor_and_inspect_find_missing_entries(self):
        last, term = self.last_entry()
        self.append_entry(last + 2, term)
        self.append_entry(last + 6, term)
        one, several = self.expect_problem("log")
        self.assertIn(f"entry {last + 1} is missing; {last + 2} comes next", one[2])
        self.assertIn(f"entry {last + 3} is missing, and others; {last + 6} comes next", several[2])
        self.assertEqual(
            json.loads(self.inspect_log("--output=json", expect=1)[-2]),
            {"index": last + 3, "kind": "missing", "up_to": last + 5, "damaged": True},
        )
        *_, entry, gap = self.inspect_log(f"--last={last + 4}", expect=1)
        self.assertRegex(entry, f"^{last + 2} .* a leader's first entry$")
        self.assertRegex(gap, f"^{last + 3} +missing up_to={last + 4} damaged$")

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_impossible_terms_and_unknown_entries_are_reported(self):
        last, term = self.last_entry()
        self.append_entry(last + 1, term + 1)
        self.append_entry(last + 2, term)
        self.append_entry(last + 3, term, kind=99)
        higher, lower, unknown = self.expect_problem("log")
        self.assertIn(f"entry {last + 1} has a higher term than the node has ever seen", higher[2])
        self.assertIn(f"entry {last + 2} has a lower term than the entry before it", lower[2])
        self.assertIn(f"entry {last + 3} has an unknown type; use the version of the program", unknown[2])
        self.assertIn("unknown to this version", self.inspect_log()[-1])

    def test_only_ten_damaged_entries_are_listed(self):
        flip(os.path.join(self.path, "log", "data.mdb"), b"value-00")
        self.assertEqual(len(self.expect_problem("log", "has 20 more damaged entries")), 11)

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils is not installed")
    def test_a_log_without_an_identity_is_reported(self):
        self.set_row("log", "node_id", "1")
        self.expect_problem("identity", "the log has no node identity")

    @unittest.skipUnless(shutil.which("mdb_dump"), "lmdb-utils is not installed")
    def test_a_stalled_reader_is_reported_once_the_file_has_changed(self):
        with Cluster(1, environment=PATIENT) as cluster:
            node = cluster.wait_ready()
            self.assertEqual(node.put("key", bytes(900_000)).status, 200)
            with subprocess.Popen(["mdb_dump", "-a", f"{node.data}/log"], stdout=subprocess.PIPE) as reader:
                self.assertTrue(reader.stdout.read(1))  # it blocks when the pipe is full
                self.assertEqual(node.put("key", b"").status, 200)
                (warning,) = [f[2] for f in doctor(f"--data-dir={node.data}") if f[:2] == ("warning", "log")]
                self.assertIn(f"process {reader.pid} has been reading since transaction", warning)
                reader.kill()
            self.assertNotIn("has been reading", str(doctor(f"--data-dir={node.data}")))

    def test_an_interrupted_swap_of_the_state_is_only_a_warning(self):
        os.rename(os.path.join(self.path, "state"), os.path.join(self.path, "state.old"))
        os.mkdir(os.path.join(self.path, "snapshot.incoming"))
        self.assertIn("the installation of a snapshot was interrupted", str(self.run_doctor(0)))

    def test_advice_names_the_node_if_the_path_is_a_dot(self):
        flip(os.path.join(self.path, "log", "data.mdb"), b"value-0013")
        self.assertIn("--id node1", run("doctor", f"--data-dir={self.path}/.").stdout)

    def test_one_of_several_nodes_must_be_chosen(self):
        shutil.copytree(self.data, os.path.join(self.copy, "node2"))
        ran = run("doctor", f"--data-dir={self.copy}")
        self.assertEqual(ran.returncode, 2)
        self.assertRegex(ran.stderr, "choose one with --id: (node1, node2|node2, node1)")

    def test_recover_on_a_terminal_needs_the_answer_yes(self):
        before = self.last_entry()
        status, screen = run_on_terminal("recover", f"--data-dir={self.copy}", typed="y\n")
        self.assertIn("Type yes to continue: nothing was done", screen)
        self.assertEqual((status, self.last_entry()), (2, before))
        status, screen = run_on_terminal("recover", f"--data-dir={self.copy}", typed="yes\n")
        self.assertEqual(status, 0, screen)
        self.assertGreater(self.last_entry(), before)

    def test_the_tools_reject_flags_that_make_no_sense(self):
        for words, reason in (
            (("doctor", "--backup=file"), "--backup checks only that backup"),
            (("doctor", "--bundle=file"), "--bundle is for a cluster"),
            (("doctor", "--id=../node1"), "--id: "),
            (("inspect", "state", "--first=1"), "are for inspect log"),
            (("inspect", "monday.backup"), "use log, state or meta"),
            (("inspect", "log", "--export"), "--export is for inspect state"),
            (("inspect", "state", "--percent", "--prefix=%f"), "two hexadecimal"),
            (("recover", "--yes", "--storage=memory"), "--storage=memory has none"),
            (("recover", "--yes", "--from-cluster=12"), "16 hexadecimal digits"),
            (("restore", "file", "--storage=memory"), "--storage=memory has none"),
            (("restore", "file", "--join=127.0.0.1:1"), "name its nodes with --peers"),
        ):
            with self.subTest(words):
                ran = run(*words, f"--data-dir={self.copy}")
                self.assertIn(reason, ran.stderr)
                self.assertEqual(ran.returncode, 2)

    def test_corrupt_pages_are_reported(self):
        """LMDB returns an error or crashes on them; doctor reports both."""
        for byte in (b"\xff", b"\x04"):
            with self.subTest(byte=byte), open(os.path.join(self.path, "log", "data.mdb"), "r+b") as file:
                size = os.fstat(file.fileno()).st_size
                os.pwrite(file.fileno(), byte * (size - 8192), 8192)
                self.expect_problem("log", "")

    def expect_refused_by_both(self, words):
        """A copy of the state's file is a backup, too."""
        self.expect_problem("state", words)
        new = os.path.join(self.copy, "new")
        ran = subprocess.run(
            [
                PROGRAM,
                "restore",
                os.path.join(self.path, "state", "data.mdb"),
                "--id=x",
                f"--data-dir={new}",
                "--raft-addr=127.0.0.1:1",
                "--http-addr=127.0.0.1:2",
            ],
            capture_output=True,
            text=True,
            timeout=HANG_S,
        )
        self.assertEqual(ran.returncode, 65, ran.stderr)
        self.assertIn(words, ran.stderr)
        self.assertFalse(os.path.exists(new))

    def zero_free_list(self, environment):
        """No read touches it, but the next write would."""
        with open(os.path.join(self.path, environment, "data.mdb"), "r+b") as file:
            metas = [struct.unpack_from("80xQ56xQ", file.read(4096)) for _ in range(2)]
            root, _ = max(metas, key=lambda meta: meta[1])
            os.pwrite(file.fileno(), bytes(4096), root * 4096)

    def test_a_corrupt_lmdb_free_list_of_the_log_is_reported(self):
        self.zero_free_list("log")
        self.expect_problem("log", "a page is damaged")

    def test_doctor_and_restore_find_a_corrupt_lmdb_free_list(self):
        self.zero_free_list("state")
        self.expect_refused_by_both("a page is damaged")

    @unittest.skipUnless(shutil.which("mdb_load"), "lmdb-utils are not installed")
    def test_doctor_and_restore_find_a_state_that_a_node_could_not_load(self):
        self.set_row("state", "configuration", "nonsense")
        self.expect_refused_by_both("cannot be loaded")

    def test_a_state_that_is_being_written_passes_verification(self):
        with Cluster(1, "--flush-interval=10ms", environment=STABLE_LEADER) as cluster:
            node, done = cluster.wait_ready(), threading.Event()

            def write():
                i = 0
                while not done.wait(0.002):
                    i += 1
                    node.put(f"key{i % 97}", bytes(i * 7919 % 50000))

            writer = threading.Thread(target=write)
            writer.start()
            try:
                digests = set()

                def check():
                    found = doctor(f"--data-dir={node.data}")
                    digests.update(f[2] for f in found if "the digest matches" in f[2])
                    return len(digests) >= 10

                wait_for("ten different states are verified", check, progress=lambda: len(digests))
            finally:
                done.set()
                writer.join()

    def test_truncated_and_missing_files_are_reported(self):
        with open(os.path.join(self.path, "state", "data.mdb"), "r+b") as file:
            file.truncate(8192)
        self.expect_problem("state", "")
        shutil.rmtree(os.path.join(self.path, "state"))
        self.expect_problem("directory", "state/data.mdb is missing")

    def test_leftovers_of_a_crash_are_not_problems(self):
        os.mkdir(os.path.join(self.path, "creating"))
        os.mkdir(os.path.join(self.path, "snapshot.incoming"))
        open(os.path.join(self.path, "letter"), "w", encoding="utf-8").close()
        output = "\n".join(f[2] for f in self.run_doctor(0))
        for word in ("creating/", "progress of a snapshot download", "letter does not belong to Holdfast"):
            self.assertIn(word, output)

    def test_a_path_that_is_not_a_data_directory_is_rejected(self):
        with tempfile.TemporaryDirectory() as empty:
            self.assertEqual(doctor(f"--data-dir={empty}", expect=2), [])
        self.assertEqual(doctor(f"--data-dir={empty}", expect=2), [])
        self.assertEqual(doctor(f"--data-dir={self.path}", "--endpoints=localhost", expect=2), [])


class Lone(Node):
    """Started without --join or --peers."""

    def flags(self):
        return [word for word in super().flags() if not word.startswith("--peers")]


class Online(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(3, environment=PATIENT)

    def ask(self, expect, *nodes):
        return doctor("--endpoints=" + ",".join(node.url for node in nodes or self.cluster.nodes), expect=expect)

    def is_healthy(self):
        ran = subprocess.run(
            [PROGRAM, "doctor", f"--endpoints={self.cluster.nodes[0].url}"],
            capture_output=True,
            text=True,
            timeout=HANG_S,
        )
        return ran.returncode == 0 and "nothing is wrong" in ran.stdout

    def test_quorum_is_reported_as_nodes_fail(self):
        with self.cluster as cluster:
            cluster.wait_announced()
            cluster.wait_applied()
            wait_for("one endpoint is enough to find the cluster healthy", self.is_healthy)
            found = self.ask(0)
            self.assertIn(("ok", "quorum", "3 of 3 voters are up: 1 may fail; "), found)

            lone = Lone(cluster, "lone", cluster.ports.take(), cluster.ports.take()).start()
            wait_for(
                "a node that was to join has bootstrapped its own cluster", lambda: (lone.status() or {}).get("leader")
            )
            found = self.ask(1, lone, *cluster.nodes)  # though it is the first that answers
            self.assertIn(("ok", "quorum", "3 of 3 voters are up: 1 may fail; "), found)
            ((_, about, output),) = problems(found)
            self.assertEqual(about, "lone")
            self.assertIn("to add it to this cluster, stop it, move its data directory away", output)
            lone.kill()

            gone = cluster.followers()[0]
            gone.kill()
            found = self.when(gone.name, "the leader cannot reach it", *cluster.running())
            self.assertTrue(found, "it is missed at once")
            self.assertIn("one more failure stops the cluster", "".join(f[2] for f in found if f[1] == "quorum"))
            self.assertIn(("ok", "leader"), [f[:2] for f in found])

            cluster.wait_leader().kill()
            found = self.ask(1)
            self.assertIn(("problem", "leader"), [f[:2] for f in found])
            self.assertIn("1 of 3 voters is up, and a majority is 2", "".join(f[2] for f in found if f[1] == "quorum"))
            for node in cluster.running():
                node.kill()
            self.ask(3)

    def when(self, name, words, *nodes):
        """All findings, once there is such a problem of that node."""
        ran = subprocess.run(
            [PROGRAM, "doctor", "--output=json", f"--endpoints={nodes[0].url}"],
            capture_output=True,
            text=True,
            timeout=HANG_S,
        )
        found = [json.loads(line) for line in ran.stdout.splitlines()]
        hit = [f for f in found if f["severity"] == "problem" and f["about"] == name and words in f["finding"]]
        return hit and [(f["severity"], f["about"], f["finding"] + "; " + f.get("todo", "")) for f in found]


if __name__ == "__main__":
    main()
