"""A damaged state is found, never served or copied, and repaired from another member."""

import http.client
import os
import shutil
import signal
import subprocess
import time
import unittest

from support.auth import ROOT, make_token, root_file, set_role
from support.chaos_cluster import ChaosCluster
from support.cluster import HANG_S, PATIENT, PROGRAM, Cluster, main, metrics, series, wait_for
from support.disk_faults import flip
from support.members import settle

CORRUPT = 65
FLAGS = ("--flush-interval=100ms", "--log-keep=0")
VALUES = {f"key-{i:04d}": b"value-%04d" % i for i in range(20)}
ROUTINE_CHECK_BYTES = 16 << 20


def state_file(node):
    return os.path.join(node.data, "state", "data.mdb")


def read_file(path):
    with open(path, "rb") as file:
        return file.read()


def enlarge(node):
    """Beyond the size that every start checks."""
    os.truncate(state_file(node), ROUTINE_CHECK_BYTES + 4096)


def wait_flushed(cluster):
    cluster.wait_applied()
    wait_for(
        "everything is in the state files",
        lambda: all(
            (status := node.status()) and status["durable_index"] == status["applied_index"]
            for node in cluster.running()
        ),
    )


def wait_log_dropped(node):
    wait_for(
        f"{node.name} has dropped its log",
        lambda: (status := node.status()) and status["log_first_index"] > status["log_last_index"],
    )


def fill(cluster):
    cluster.wait_ready()
    with cluster.client() as client:
        for key, value in VALUES.items():
            client.put(key, value)
    wait_flushed(cluster)
    return cluster.wait_leader()


def read_all(node):
    with node.client() as client:
        return {key: client.get(key).value for key in VALUES}


def try_get(node, key, query="?raw&consistency=stale"):
    try:
        return node.get(key, query)
    except (OSError, http.client.HTTPException):
        return None


def wait_alarm(node):
    return wait_for(
        f"{node.name} raises the alarm",
        lambda: (status := node.status()) and "state_damaged" in status["alarms"] and status,
    )


def exit_status(node):
    node.process.ended_by_us = True
    return node.process.wait(HANG_S)


def holdfast(node, *arguments):
    return subprocess.run(
        [PROGRAM, *arguments, f"--endpoints={node.url}"], capture_output=True, text=True, timeout=HANG_S
    )


class Repair(unittest.TestCase):
    def expect_repaired(self, node, repairs):
        wait_for(
            f"{node.name} has made repair {repairs}", lambda: (status := node.status()) and status["repairs"] == repairs
        )
        self.assertNotIn("state_damaged", node.status()["alarms"])
        self.assertEqual(read_all(node), VALUES)
        self.assertFalse({"CHECK", "state.empty", "state.old"} & set(os.listdir(node.data)))

    def test_a_flipped_value_or_key_is_never_served_and_the_node_repairs_itself(self):
        with Cluster(3, *FLAGS) as cluster:
            node = fill(cluster)  # it leads the first time
            identity, process = node.status()["id"], node.process
            for repairs, (text, key) in enumerate(((b"value-0011", "key-0011"), (b"key-0007", "key-0007")), 1):
                flip(state_file(node), text)
                response = try_get(node, key)
                self.assertTrue(response is None or response.status == 500, response)
                self.expect_repaired(node, repairs)
                wait_flushed(cluster)
            self.assertEqual((node.status()["id"], process.poll()), (identity, None))
            self.assertEqual(series(metrics(node))["holdfast_state_repairs_total"], 2)
            self.assertIn(f"{node.name}: has repaired its damaged state", holdfast(node, "doctor").stdout)
            self.assertEqual(read_file(f"/proc/{process.pid}/comm"), b"holdfast\n")
            # It votes and acknowledges again.
            next(other for other in cluster.nodes if other is not node).kill()
            cluster.wait_ready()

    def test_a_node_without_its_state_does_not_call_a_valid_token_wrong(self):
        cluster = Cluster(2, environment=PATIENT)
        cluster.token, cluster.extra = ROOT, (*FLAGS, "--auth", f"--root-token-file={root_file(cluster)}")
        with cluster:
            node = cluster.wait_ready()
            set_role(node, "reader", {"all": True, "access": "read"})
            headers = {"Authorization": "Bearer " + make_token(node, "app", "reader")["token"]}
            fill(cluster)
            wait_log_dropped(node)
            other = next(each for each in cluster.nodes if each is not node)
            other.kill()
            flip(state_file(node), b"value-0011")
            try_get(node, "key-0011")
            wait_alarm(node)
            # So many wrong tokens would lock this address out, which changes how requests for keys are checked.
            for path in ["/status", "/cluster/info", "/kv/key-0011"] * 50:
                self.assertEqual(node.request("GET", path, headers=headers).status, 503, path)
            self.assertEqual(node.request("GET", "/status", headers={"Authorization": "Bearer wrong"}).status, 401)
            other.start()
            self.expect_repaired(node, 1)
            self.assertEqual(node.request("GET", "/status", headers=headers).status, 200)

    def test_a_start_finds_damage_of_any_kind(self):
        def zero_meta_pages(path):
            with open(path, "r+b") as file:
                file.write(bytes(8192))

        with Cluster(3, *FLAGS) as cluster:
            fill(cluster)
            node = cluster.followers()[0]
            kinds = (
                lambda path: flip(path, b"value-0003"),
                lambda path: flip(path, b"applied_index"),
                lambda path: flip(path, b"holdfast-state"),
                zero_meta_pages,
                lambda path: os.truncate(path, 8192),
                os.unlink,
                lambda path: (flip(path, b" voter,incarnation"), enlarge(node)),
            )
            for repairs, damage in enumerate(kinds, 1):
                node.kill()
                damage(state_file(node))
                node.start()
                self.expect_repaired(node, repairs)

    def test_until_it_is_repaired_a_node_serves_nothing_and_neither_campaigns_nor_votes(self):
        """The node began its cluster alone, and its log no longer says that others have joined."""
        with ChaosCluster(1, *FLAGS, slots=3) as cluster:
            node = cluster.wait_ready()
            others = [cluster.new_node(number) for number in cluster.vacant()]
            for other in others:
                cluster.nodes = cluster.nodes + [other]
                other.start_with([f"--join={node.raft_addr}"])
                wait_for(f"{other.name} votes", other.votes)
            fill(cluster)
            wait_log_dropped(node)
            last = node.status()["log_last_index"]
            node.kill()
            for other in others:  # only a state that its log continues from can repair it
                wait_for(
                    f"{other.name} has stored entry {last}",
                    lambda other=other: (status := other.status()) and status["durable_index"] >= last,
                )
            for other in others:
                other.kill()
            flip(state_file(node), b"value-0011")
            damaged = read_file(state_file(node))
            node.start()
            term = wait_alarm(node)["term"]
            for response in (
                node.get("key-0003", "?consistency=stale"),
                node.put("new", b"x"),
                node.request("GET", "/snapshot"),
                node.request("GET", "/health"),
            ):
                self.assertEqual(response.status, 503)
                self.assertIn(b"repairing its damaged state", response.body)
            self.assertEqual(series(metrics(node))['holdfast_alarm{alarm="state_damaged"}'], 1)
            doctor = holdfast(node, "doctor")
            self.assertEqual(doctor.returncode, 1)
            self.assertIn("alarm state_damaged", doctor.stdout)
            time.sleep(3)  # several election timeouts, in which nothing may happen
            status = node.status()
            self.assertEqual((status["state"], status["term"], status["leader"]), ("follower", term, None))
            self.assertEqual(read_file(state_file(node)), damaged, "the damaged file is kept")
            wait_for("it says what it waits for", lambda: "waiting for another member to repair" in node.log())
            self.assertNotIn("of=0", node.log())
            # One other member is enough: it needs no leader to send its state.
            others[1].start()
            self.expect_repaired(node, 1)
            cluster.wait_ready()

    def test_a_repaired_node_serves_nothing_until_it_has_caught_up(self):
        with Cluster(5, FLAGS[0]) as cluster:
            fill(cluster)
            node, source, *others = cluster.nodes
            for each in (node, *others):
                each.kill()
            flip(state_file(node), b"value-0011")
            node.start()
            for _ in range(2):  # also after a restart
                wait_for("it has a state", lambda: wait_alarm(node)["applied_index"] > 0)
                self.assertEqual(node.get("key-0003", "?consistency=stale").status, 503)
                node.kill()
                node.start()
            others[0].start()
            self.expect_repaired(node, 1)

    def test_damage_just_after_the_check_that_follows_a_crash_is_repaired(self):
        with Cluster(3, *FLAGS) as cluster:
            node = fill(cluster)
            node.stop()
            open(os.path.join(node.data, "CHECK"), "wb").close()
            wait_for("it has started", node.start().status)
            flip(state_file(node), b"value-0011")
            wait_for("a read meets the damage", lambda: (got := try_get(node, "key-0011")) is None or got.status == 500)
            self.expect_repaired(node, 1)

    def test_the_scrub_finds_damage_that_nothing_reads(self):
        with Cluster(3, *FLAGS, "--scrub-interval=200ms") as cluster:
            fill(cluster)
            node = cluster.followers()[0]
            wait_for("it has scrubbed twice", lambda: series(metrics(node))["holdfast_state_scrubs_total"] >= 2)
            status = node.status()
            self.assertLessEqual(status["scrubbed_at_ms"], status["time_ms"])
            self.assertEqual(status["repairs"], 0)
            flip(state_file(node), b"value-0011")
            self.expect_repaired(node, 1)

    def test_a_damaged_state_becomes_neither_a_backup_nor_a_snapshot(self):
        with Cluster(3, *FLAGS, environment=PATIENT) as cluster:  # only the leader is asked for a snapshot
            _, behind, _ = settle(cluster)
            behind.kill()
            leader = fill(cluster)
            wait_log_dropped(leader)
            flip(state_file(leader), b"value-0011")
            behind.start()
            self.expect_repaired(leader, 1)
            self.expect_repaired(behind, 0)
            self.assertEqual(series(metrics(behind))["holdfast_snapshots_damaged_total"], 0)

            cluster.wait_ready()
            wait_flushed(cluster)
            flip(state_file(behind), b"value-0012")
            try:
                self.assertEqual(behind.request("GET", "/snapshot").status, 500)
            except (OSError, http.client.HTTPException):
                pass  # it restarted before it could answer
            self.expect_repaired(behind, 1)

    def test_a_large_state_is_checked_only_after_a_crash(self):
        with Cluster(
            3,
            *FLAGS,
            wrapper=("prlimit", "--core=0"),
            environment={"ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":handle_segv=0"},
        ) as cluster:
            fill(cluster)
            node = cluster.followers()[0]
            node.kill()
            enlarge(node)
            flip(state_file(node), b"value-0000")
            node.start()
            cluster.wait_applied()
            self.assertEqual(node.status()["repairs"], 0)
            node.process.send_signal(signal.SIGSEGV)
            self.assertEqual(exit_status(node), -signal.SIGSEGV)
            node.start()
            self.expect_repaired(node, 1)


class SingleNode(unittest.TestCase):
    def test_it_stops_with_advice_and_starts_again_when_its_file_is_sound(self):
        with Cluster(1, *FLAGS) as cluster:
            node = fill(cluster)
            sound = read_file(state_file(node))
            flip(state_file(node), b"value-0011")
            backup = os.path.join(cluster.directory, "backup.mdb")
            self.assertNotEqual(holdfast(node, "backup", backup, "--timeout=8s").returncode, 0)
            self.assertFalse(os.path.exists(backup))
            self.assertEqual(exit_status(node), CORRUPT)
            self.assertRegex(node.log().splitlines()[-1], "only copy.*holdfast recover")
            self.assertNotIn("--replace", node.log())
            with open(state_file(node), "wb") as file:
                file.write(sound)
            node.start()
            self.assertEqual(read_all(node), VALUES)
            self.assertFalse({"CHECK", "state.empty"} & set(os.listdir(node.data)))

    def test_a_wrong_offset_in_the_page_of_the_identity_ends_in_a_message(self):
        with Cluster(1, FLAGS[0]) as cluster:
            node, log = fill(cluster), os.path.join(cluster.nodes[0].data, "log", "data.mdb")
            self.assertEqual(node.stop(), 0)
            data = bytearray(read_file(log))
            for page in range(2 * 4096, len(data), 4096):
                if b"incarnation" in data[page : page + 4096]:
                    data[page + 16] ^= 8  # the offset of its first row
                    data[page + 19] ^= 0x80
            with open(log, "wb") as file:
                file.write(data)
            self.assertEqual(exit_status(node.start()), CORRUPT)
            self.assertIn("is damaged", node.log())
            self.assertEqual(
                subprocess.run([PROGRAM, "resume", *node.flags()], capture_output=True).returncode, CORRUPT
            )

    def test_a_zeroed_page_ends_in_all_keys_or_a_message(self):
        with Cluster(1, FLAGS[0]) as cluster:
            node = fill(cluster)
            self.assertEqual(node.stop(), 0)
            sound = shutil.copytree(node.data, os.path.join(cluster.directory, "sound"))
            for name in ("state", "log"):
                data = read_file(os.path.join(sound, name, "data.mdb"))
                for page in (page for page in range(2, len(data) // 4096) if any(data[page * 4096 :][:4096])):
                    shutil.rmtree(node.data)
                    shutil.copytree(sound, node.data)
                    with open(os.path.join(node.data, name, "data.mdb"), "r+b") as file:
                        os.pwrite(file.fileno(), bytes(4096), page * 4096)
                    node.start()
                    wait_for("it serves or ends", lambda: not node.running() or node.status())
                    if node.running():
                        self.assertEqual(read_all(node), VALUES)
                        node.kill()
                    else:
                        self.assertEqual(exit_status(node), CORRUPT, f"page {page} of the {name}")
                        self.assertRegex(node.log().splitlines()[-1], "only copy.*holdfast recover")


if __name__ == "__main__":
    main()
