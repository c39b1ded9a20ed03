#!/usr/bin/env python3
"""A test sees the same environment, however the user has started the tests, and starts when the machine has room."""

import json
import os
import runpy
import signal
import subprocess
import tempfile
import time
import unittest
from unittest import mock

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
LAUNCHERS = [f"{TESTS}/run"], [f"{TESTS}/timed", "python3"]
REPORT = """if True:
    import json, os, re
    masks = re.findall(r"Sig(?:Ign|Blk):.*", open("/proc/self/status").read())
    print(json.dumps([masks, os.umask(0), os.readlink("/proc/self/fd/0"), dict(os.environ, _="")]))"""
USER_SETTINGS = {
    "LC_ALL": "C",
    "LANGUAGE": "de",
    "TZ": "Asia/Kolkata",
    "ALL_PROXY": "socks5://127.0.0.1:1",
    "grpc_proxy": "http://127.0.0.1:1",
    "HOLDFAST_ENDPOINTS": "elsewhere",
    "HOLDFAST_DATA_DIR": "/srv",
    "ETCDCTL_USER": "u",
    "XDG_CONFIG_HOME": "/home",
    "NOTIFY_SOCKET": "/run/notify",
}


def like_nohup_in_the_background():
    for number in signal.SIGHUP, signal.SIGINT, signal.SIGQUIT:
        signal.signal(number, signal.SIG_IGN)
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGUSR1})
    os.umask(0o077)


class Launch(unittest.TestCase):
    def test_a_test_inherits_nothing_from_the_users_shell(self):
        test = self.enterContext(tempfile.NamedTemporaryFile("w", suffix=".py"))
        print(REPORT, file=test, flush=True)
        for launcher in LAUNCHERS:

            def report(launcher=launcher, **options):
                return json.loads(
                    subprocess.run([*launcher, test.name], capture_output=True, check=True, **options).stdout
                )

            self.assertEqual(
                report(env={**os.environ, **USER_SETTINGS}, preexec_fn=like_nohup_in_the_background, input=b"typed"),
                report(),
            )

    def test_a_mistyped_test_is_named(self):
        ran = subprocess.run([f"{TESTS}/run", "tests/raft/test_thesys.c"], capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, 2)
        self.assertIn("there is no file tests/raft/test_thesys.c", ran.stderr)

    def test_a_proxy_is_left_to_npm_and_the_settings_of_tests_stay(self):
        given = {
            "PATH": os.environ["PATH"],
            "http_proxy": "http://proxy:1",
            "HOLDFAST_SEED": "7",
            "HOLDFAST_HTTP_THREADS": "2",
        }
        seen = subprocess.check_output([f"{TESTS}/launch", "env"], env=given, text=True).splitlines()
        self.assertNotIn("http_proxy=http://proxy:1", seen)
        self.assertLessEqual(
            {"npm_config_https_proxy=http://proxy:1", "HOLDFAST_SEED=7", "HOLDFAST_HTTP_THREADS=2"}, set(seen)
        )

    def test_under_nohup_a_test_survives_a_logout_and_can_be_stopped(self):
        with subprocess.Popen(
            [f"{TESTS}/launch", "sh", "-c", "echo started; exec sleep 60"],
            stdout=subprocess.PIPE,
            preexec_fn=like_nohup_in_the_background,
            start_new_session=True,
        ) as job:
            job.stdout.readline()
            os.killpg(job.pid, signal.SIGHUP)
            os.killpg(job.pid, signal.SIGTERM)
            self.assertEqual(job.wait(), 128 + signal.SIGTERM)

    def test_a_test_inherits_no_open_file(self):
        with tempfile.TemporaryFile() as file:
            command = [f"{TESTS}/launch", "test", "!", "-e", f"/proc/self/fd/{file.fileno()}"]
            subprocess.run(command, pass_fds=[file.fileno()], check=True)


class Turns(unittest.TestCase):
    def setUp(self):
        folder = self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-test-"))
        self.enterContext(mock.patch.dict(os.environ, top_builddir=folder))
        self.one_processor = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]

    def start(self, *command):
        process = self.enterContext(subprocess.Popen([*self.one_processor, *command], stdout=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def start_test(self):
        process = self.start(f"{TESTS}/take_turn", "/bin/sh", "-c", "echo started; exec sleep 600")
        os.set_blocking(process.stdout.fileno(), False)
        return process

    def await_start(self, process):
        while process.stdout.read() != b"started\n":
            self.assertIsNone(process.poll())
            time.sleep(0.02)

    def test_a_busy_processor_runs_two_tests_at_a_time(self):
        self.start("sh", "-c", "while :; do :; done")
        running = [self.start_test(), self.start_test()]
        for process in running:
            self.await_start(process)
        third = self.start_test()
        time.sleep(1.5)
        self.assertIsNone(third.stdout.read())
        running[0].kill()
        self.await_start(third)

    def test_an_idle_processor_runs_more(self):
        wait_for_turn = runpy.run_path(f"{TESTS}/take_turn")["wait_for_turn"]
        wait_for_turn.__globals__.update(take_seat=lambda: False, idle_s=time.monotonic)
        wait_for_turn()

    def test_work_of_a_lower_priority_counts_as_idle(self):
        idle_s = runpy.run_path(f"{TESTS}/take_turn")["idle_s"]
        user, nice, system, idle = (seconds * os.sysconf("SC_CLK_TCK") for seconds in (1, 2, 4, 8))
        idle_s.__globals__.update(PROCESSORS={0}, open=mock.mock_open(read_data=f"cpu0 {user} {nice} {system} {idle}"))
        for priority, expected in (0, 10), (5, 8):
            with mock.patch("os.getpriority", return_value=priority):
                self.assertEqual(idle_s(), expected)


if __name__ == "__main__":
    unittest.main(verbosity=2)
