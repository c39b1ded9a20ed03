#!/usr/bin/env python3
"""Nodes and tools with default flags under the restrictions of containers and small machines."""

import contextlib
import fcntl
import os
import pathlib
import re
import shutil
import signal
import subprocess
import unittest

from support import auth, commands, overload, ram_disk
from support.cluster import HANG_S, PROGRAM, SANITIZED, STABLE_LEADER, Cluster, ask, main, metrics, series, wait_for

MIB = 1 << 20
# The command is process 1 of a new pid namespace, and dies with `unshare`.
OWN_PIDS = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]


def works(*wrapper):
    return shutil.which(wrapper[0]) and subprocess.run([*wrapper, "true"], capture_output=True).returncode == 0


def run(*command):
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=HANG_S)
    return done.returncode, done.stdout


def write(node, key, value):
    wait_for(f"{key} is written", lambda: node.put(key, value).status == 200)


def catch_up_by_snapshot(cluster):
    """Needs --log-keep=10 and --flush-interval=100ms."""
    leader, follower = cluster.wait_ready(), cluster.followers()[0]
    follower.kill()
    last = leader.status()["commit_index"]
    wait_for(
        "the leader drops entries that the follower needs",
        lambda: leader.put("k", bytes(100)) and leader.status()["log_first_index"] > last + 1,
        every=0,
    )
    follower.start()
    cluster.wait_ready()
    cluster.wait_applied()
    return follower


@unittest.skipIf(SANITIZED, "sanitizers need terabytes of address space")
class AddressSpace(unittest.TestCase):
    def setUp(self):
        self.enterContext(ram_disk.used())

    def test_snapshots_backups_and_tools_work_under_a_limit(self):
        for mib in (16384, 512):
            limit = ["prlimit", f"--as={mib * MIB}"]
            with (
                self.subTest(mib),
                Cluster(
                    3, "--log-keep=10", "--flush-interval=100ms", wrapper=limit, environment=STABLE_LEADER
                ) as cluster,
            ):
                for i in range(10):
                    write(cluster.wait_leader(), f"large{i}", bytes(500_000))
                follower = catch_up_by_snapshot(cluster)
                self.assertEqual(len(follower.get("large9").body), 500_000)
                file, restored = f"{cluster.directory}/backup", f"--data-dir={cluster.directory}/restored"
                for words in (
                    ["backup", file, f"--endpoints={follower.http_addr}", "--timeout=60s"],
                    ["doctor", f"--data-dir={follower.data}"],
                    ["restore", file, restored],
                    ["inspect", "state", restored],
                ):
                    status, output = run(*limit, PROGRAM, *words)
                    self.assertEqual(status, 0, output)

    def test_a_tool_with_less_address_space_than_the_node_reports_the_same(self):
        with Cluster(1) as cluster:
            node = cluster.wait_ready()
            status, output = run("prlimit", f"--as={400 * MIB}", PROGRAM, "inspect", "meta", f"--data-dir={node.data}")
            self.assertEqual(status, 0, output)
            self.assertRegex(output, r"\(map\).* 64(\.0)? GiB")

    def test_smaller_maps_are_not_advised_if_the_smallest_do_not_fit(self):
        with Cluster(1, wrapper=["prlimit", f"--as={300 * MIB}"]) as cluster:
            node = cluster.nodes[0]
            self.assertEqual(node.process.wait(HANG_S), 2)
            self.assertRegex(node.log(), r"raise it with ulimit -v \d+\n")

    def test_maps_that_leave_no_space_for_a_copy_are_refused_with_a_limit_that_works(self):
        for state, log in ("4GiB", "64MiB"), ("64MiB", "4GiB"):
            with (
                self.subTest(state=state, log=log),
                Cluster(
                    1, f"--state-map-size={state}", f"--log-map-size={log}", wrapper=["prlimit", f"--as={7680 * MIB}"]
                ) as cluster,
            ):
                node = cluster.nodes[0]
                self.assertEqual(node.process.wait(HANG_S), 2)
                self.assertIn("or lower --log-map-size", node.log())
                cluster.wrapper = ["prlimit", f"--as={int(re.search(r'ulimit -v ([0-9]+)', node.log())[1]) * 1024}"]
                cluster.start().wait_ready()
                self.assertEqual(ask(node, "POST", "/defrag").status, 200)


@unittest.skipIf(SANITIZED, "sanitizers need memory of their own")
class SmallMemory(unittest.TestCase):
    def test_a_flood_of_large_writes_leaves_a_quarter_of_128_mib_to_the_kernel(self):
        def write_large(connection, number):
            connection.request("PUT", f"/kv/large{number}?raw", bytes(1_000_000))

        def is_over(last):
            with open(f"/proc/{node.process.pid}/status", encoding="utf-8") as file:
                self.assertLess(int(re.search(r"RssAnon:\s+(\d+)", file.read())[1]), 96 * 1024, "KiB of heap")
            return (node.status() or {}).get("revision", 0) >= last

        with Cluster(1, "--memory=128MiB") as cluster:
            node = cluster.wait_ready()
            with overload.repeating(node, 32, write_large):
                wait_for(
                    "more than the memory is written",
                    lambda: is_over(150),
                    progress=lambda: (node.status() or {}).get("revision"),
                )


class FullPipe(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1, "--log-level=debug")
        self.node = self.cluster.nodes[0]
        self.config = pathlib.Path(self.cluster.directory, *["x" * 250] * 3)
        self.config.parent.mkdir(parents=True)
        self.config.touch()
        self.cluster.extra += (f"--config={self.config}",)
        os.mkfifo(self.node.log_path)
        self.pipe = os.open(self.node.log_path, os.O_RDWR | os.O_NONBLOCK)
        self.addCleanup(os.close, self.pipe)
        self.addCleanup(self.cluster.close)
        os.write(self.pipe, bytes(fcntl.fcntl(self.pipe, fcntl.F_SETPIPE_SZ, 4096)))
        self.cluster.start().wait_ready()

    def test_lines_are_dropped_and_counted_while_the_node_serves(self):
        def dropped():
            for _ in range(20):
                self.assertEqual(self.node.request("POST", "/admin/reload").status, 400)
            return series(metrics(self.node))["holdfast_stderr_dropped_lines_total"]

        self.config.unlink()  # Each reload now logs the long path, so a few hundred fill the queue.
        wait_for("lines are dropped", dropped, every=0)
        write(self.node, "key", b"value")
        text = bytearray()

        def reported():
            with contextlib.suppress(BlockingIOError):
                text.extend(os.read(self.pipe, MIB))
            return re.search(rb"log lines were dropped .* lines=[1-9]", text)

        wait_for("the log reports the loss", reported, every=0.001)

    def test_the_node_stops(self):
        self.assertEqual(self.node.stop(), 0)


@unittest.skipUnless(works("setpriv", "--reuid=5001"), "needs root")
class GroupVolume(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1)
        self.addCleanup(self.cluster.close_and_check_logs)
        self.node = self.cluster.nodes[0]
        os.chmod(self.cluster.directory, 0o755)
        self.program = shutil.copy(PROGRAM, self.cluster.directory)  # the build may be out of those users' reach
        os.chmod(self.program, 0o755)
        self.volume = os.path.dirname(self.node.data)
        os.makedirs(f"{self.volume}/lost+found")
        os.chown(self.volume, 0, 5000)
        os.chmod(self.volume, 0o2775)

    def start_as(self, user, groups, *flags):
        self.cluster.wrapper = ["setpriv", f"--reuid={user}", "--regid=4000", f"--groups={groups}"]
        self.node.launch([self.program, "server", *self.node.flags(), *flags])

    def test_each_start_may_have_another_user_of_the_group(self):
        for user in (5001, 5002, 5003):
            self.start_as(user, 5000)
            self.cluster.wait_ready()
            write(self.node, str(user), b"value")
            self.assertEqual(self.node.get("5001").body, b"value")
            backup = commands.backup(self.node, f"{self.cluster.directory}/{user}", "--timeout=60s")
            self.assertEqual(backup.returncode, 0, backup.stderr)
            self.node.kill()
        self.assertEqual(run("find", self.node.data, "-perm", "/007"), (0, ""))
        self.start_as(5004, 5999)
        self.assertEqual(self.node.process.wait(HANG_S), 2)

    def test_a_node_starts_on_the_volumes_that_etcd_accepts_and_closes_its_files(self):
        secret = shutil.copy(auth.root_file(self.cluster), self.volume)
        for user, script, warning in (
            (5001, "chown 5001 . && chmod 777 .", "removed other users' access to the data"),
            (5001, "chgrp 0 . && chmod 777 .", "cannot remove other users' access"),
            (5001, "chgrp 0 . && chmod 1777 .", "cannot remove other users' access"),
            (5001, "chmod 2777 .", "cannot remove other users' access"),  # an emptyDir with an fsGroup
            (5001, "chown 5001 . && touch .keep && mkdir -m 0 lost+found .snapshot", "holds other files"),
            (0, f"chown 5001 . && chown 0 {secret}", "belongs to another user"),
            (5001, f"chown 5001 . && chmod 644 {secret}", "removed other users' access to a file with a secret"),
            (0, f"chown 0:1 {secret} && chmod 640 {secret}", "a group has access to a file with a secret"),
        ):
            with self.subTest(script):
                self.assertEqual(
                    run(
                        "sh",
                        "-ec",
                        f"rm -rf $0 {self.node.log_path}; mkdir -m 700 $0; cd $0; chown 5001 {secret}; {script}",
                        self.node.data,
                    ),
                    (0, ""),
                )
                for _ in range(2):
                    self.start_as(user, 5000, f"--root-token-file={secret}")
                    self.cluster.wait_ready()
                    self.node.stop()
                self.assertRegex(self.node.log(), "warn .*" + warning)
                self.assertEqual(
                    run("find", f"{self.node.data}/log", f"{self.node.data}/state", secret, "-perm", "/007"), (0, "")
                )

    def test_a_service_starts_after_root_has_used_its_directory(self):
        def start_service():
            self.start_as(5001, 5999)
            return self.cluster.wait_ready()

        file = f"{self.cluster.directory}/backup"
        os.chown(self.volume, 5001, 4000)
        os.chmod(self.volume, 0o700)
        self.assertEqual(commands.backup(start_service(), file).returncode, 0)
        self.node.kill()
        os.rename(f"{self.node.data}/log", f"{self.volume}/disk")
        os.symlink("../disk", f"{self.node.data}/log")
        commands.output_of("recover", "--yes", *self.node.flags())
        commands.run("doctor", f"--data-dir={self.volume}")
        start_service().kill()
        shutil.rmtree(self.node.data)
        commands.restore(self.cluster, file)
        self.start_as(0, 0)
        self.cluster.wait_ready().kill()
        start_service()

    def test_root_does_not_follow_the_owners_links_to_its_own_files(self):
        victim = pathlib.Path(self.cluster.directory, "victim", "data.mdb")
        victim.parent.mkdir()
        victim.write_bytes(b"root's")
        self.start_as(5001, 5000)
        self.cluster.wait_ready().stop()
        server, recover = ["server", *self.node.flags()], ["recover", "--yes", *self.node.flags()]
        tools = [
            server,
            recover,
            *([*tool, f"--data-dir={self.node.data}"] for tool in (["doctor"], ["inspect", "meta"])),
        ]
        for name, target, users in (
            ("/log/lock.mdb", victim, tools),
            ("/state/lock.mdb", victim, tools),
            ("/log/new", victim.parent, [recover]),
            ("", victim.parent, [server]),
        ):
            link = self.node.data + name
            run("rm", "-rf", link)
            os.symlink(target, link)
            os.lchown(link, 5001, 5000)
            for words in users:
                self.assertNotEqual(commands.run(*words).returncode, 0, (name, words))
                self.assertEqual([file.read_bytes() for file in victim.parent.iterdir()], [b"root's"], (name, words))
            os.remove(link)

    def test_a_directory_that_any_user_could_have_created_is_refused(self):
        os.chmod(self.volume, 0o1777)
        os.mkdir(self.node.data)
        os.chown(self.node.data, 5001, 5000)
        self.assertIn("any user could have created it", commands.run("server", *self.node.flags()).stderr)
        self.assertEqual(os.listdir(self.node.data), [])

    def test_a_secret_on_the_volume_may_be_open_to_the_group_but_not_to_others(self):
        path = shutil.copy(auth.root_file(self.cluster), self.volume)
        os.chown(path, 5001, 5000)
        os.chmod(path, 0o664)
        self.start_as(5002, 5000, "--auth", f"--root-token-file={path}")
        self.assertEqual(self.node.process.wait(HANG_S), 2)
        os.chmod(path, 0o660)
        self.start_as(5002, 5000, "--auth", f"--root-token-file={path}")
        self.cluster.token = auth.ROOT
        self.cluster.wait_ready()


@unittest.skipUnless(works("unshare", "--mount"), "needs root, for mount namespaces")
class Mounts(unittest.TestCase):
    @staticmethod
    def after(script):
        """A wrapper that runs the script in a new mount namespace first."""
        return ["unshare", "--mount", "sh", "-ec", script + '; exec "$@"', "sh"]

    @staticmethod
    def publish(folder, version, files):
        """As the kubelet does: readable by all, behind a link that is replaced at once."""
        os.makedirs(f"{folder}/..{version}")
        for name, text in files.items():
            with open(f"{folder}/..{version}/{name}", "w", encoding="utf-8") as file:
                file.write(text)
                os.chmod(file.name, 0o644)
            with contextlib.suppress(FileExistsError):
                os.symlink(f"..data/{name}", f"{folder}/{name}")
        os.symlink(f"..{version}", f"{folder}/..data_tmp")
        os.rename(f"{folder}/..data_tmp", f"{folder}/..data")

    def test_secrets_as_kubernetes_mounts_and_rotates_them(self):
        cluster = Cluster(1)
        folder, key = f"{cluster.directory}/secrets", commands.output_of("keygen")
        self.publish(folder, 1, {"token": auth.ROOT, "key": key})
        cluster.extra = "--auth", f"--root-token-file={folder}/token", f"--cluster-key-file={folder}/key"
        cluster.wrapper, cluster.token = self.after(f"mount --bind -o ro {folder} {folder}"), auth.ROOT
        with cluster:
            node = cluster.wait_ready()
            self.publish(folder, 2, {"token": auth.ROOT[::-1], "key": key})
            cluster.token = auth.ROOT[::-1]
            wait_for("the new token works", lambda: node.put("key", b"").status == 200, every=0.2)

    def test_defaults_follow_the_limit_of_the_cgroup(self):
        with open("/proc/self/mountinfo", encoding="utf-8") as file:
            mounts = [line.split()[4] for line in file if re.search(" - (cgroup2 |cgroup .*memory)", line)]
        if not mounts:
            self.skipTest("needs cgroups")
        # The node sees these files in place of the kernel's.
        wrapper = self.after(f"mount -t tmpfs none {mounts[0]}; echo {128 * MIB} > {mounts[0]}/memory.max")
        for flags, expected in (
            ((), f"memory={128 * MIB} write_buffer={16 * MIB} max_connections=512"),
            (
                ("--memory=192MiB", "--write-buffer=8MiB"),
                f"memory={192 * MIB} write_buffer={8 * MIB} max_connections=768",
            ),
        ):
            with Cluster(1, *flags, wrapper=wrapper) as cluster:
                node = cluster.wait_ready()
                wait_for("the sizes are logged", lambda: "max_connections=" in node.log())
                self.assertIn(expected, node.log())


@unittest.skipUnless(works(*OWN_PIDS), "needs root, for pid namespaces")
class PidNamespaces(unittest.TestCase):
    def setUp(self):
        # LeakSanitizer is of no use in a process that is killed, and fails as process 1.
        self.no_leak_check = ["env", f"ASAN_OPTIONS={os.environ.get('ASAN_OPTIONS', '')}:detect_leaks=0"]
        self.cluster = Cluster(1, "--log-map-size=64MiB", wrapper=OWN_PIDS + self.no_leak_check).start()
        self.addCleanup(self.cluster.close_and_check_logs)
        self.node = self.cluster.wait_ready()
        self.data = f"--data-dir={self.node.data}"

    def in_container(self, *words):
        return run(*OWN_PIDS, *self.no_leak_check, PROGRAM, *words)

    def test_a_tool_reads_the_files_of_a_node_with_the_same_pid(self):
        status, output = self.in_container("doctor", self.data)
        self.assertEqual(status, 0, output)
        self.assertIn("a node is running here, in another container", output)
        self.assertNotIn("has exited", output)
        self.assertEqual(self.in_container("inspect", "log", self.data)[0], 0)
        write(self.node, "key", b"value")

    def test_messages_name_the_pid_that_the_reader_can_use(self):
        pid = int(run("pgrep", "-P", str(self.node.process.pid))[1])
        self.assertIn(f"a node is running here, process {pid}", run(PROGRAM, "doctor", self.data)[1])
        cluster = Cluster(1)
        self.addCleanup(cluster.close)
        second = "server", *cluster.nodes[0].flags(), f"--data-dir={os.path.dirname(self.node.data)}"
        self.assertIn(f"in use by process {pid};", run(PROGRAM, *second)[1])
        self.assertIn("in use by a process in another container", self.in_container(*second)[1])

    @unittest.skipUnless(shutil.which("mdb_dump"), "mdb_dump is not installed")
    def test_a_node_restarts_beside_a_stalled_reader_with_the_same_pid_and_reports_it(self):
        write(self.node, "key", bytes(500_000))
        os.kill(int(run("pgrep", "-P", str(self.node.process.pid))[1]), signal.SIGKILL)
        self.node.process.wait()
        with subprocess.Popen([*OWN_PIDS, "mdb_dump", "-a", f"{self.node.data}/log"], stdout=subprocess.PIPE) as reader:
            try:
                self.assertTrue(reader.stdout.read(1))  # it blocks when the pipe is full
                self.node.start()
                self.cluster.wait_ready()
                wait_for(
                    "the log names the cause",
                    lambda: (
                        self.node.put("key", bytes(500_000))
                        and "a process in another container is reading" in self.node.log()
                    ),
                    every=0,
                )
                self.assertNotIn("kill -9", self.node.log())
            finally:
                reader.kill()
        write(self.node, "key", bytes(500_000))
        wait_for("the log says that the read has ended", lambda: "has finished its read" in self.node.log())


if __name__ == "__main__":
    main()
