#!/usr/bin/env python3
"""etcd's settings and etcdctl's commands are answered with their equivalents."""

import os
import pathlib
import re
import tempfile
import unittest
from concurrent.futures import ThreadPoolExecutor

from support import ram_disk
from support.cluster import TOP, Cluster, main
from support.commands import run
from support.etcd_programs import Etcdctl, real_etcd

setUpModule = ram_disk.use_in_module

KUBEADM = """advertise-client-urls cert-file client-cert-auth data-dir experimental-initial-corrupt-check
    experimental-watch-progress-notify-interval feature-gates initial-advertise-peer-urls initial-cluster
    initial-cluster-state key-file listen-client-urls listen-metrics-urls listen-peer-urls name peer-cert-file
    peer-client-cert-auth peer-key-file peer-trusted-ca-file snapshot-count trusted-ca-file
    watch-progress-notify-interval""".split()
DEBIAN = ["NAME", "DATA_DIR"]
PATRONI = """LISTEN_PEER_URLS LISTEN_CLIENT_URLS INITIAL_ADVERTISE_PEER_URLS ADVERTISE_CLIENT_URLS INITIAL_CLUSTER
    INITIAL_CLUSTER_STATE INITIAL_CLUSTER_TOKEN ENABLE_V2 ELECTION_TIMEOUT HEARTBEAT_INTERVAL
    INITIAL_ELECTION_TICK_ADVANCE AUTO_COMPACTION_RETENTION""".split()
INJECTED = "PORT SERVICE_HOST SERVICE_PORT PORT_2379_TCP_ADDR METRICS_PORT DISCOVERY_SERVICE_HOST".split()


def read(path):
    return pathlib.Path(TOP, path).read_text(encoding="utf-8")


class Server(unittest.TestCase):
    def advice(self, names):
        ran = run("server", *(f"--{name}=x" for name in names))
        self.assertEqual(ran.returncode, 2, ran.stderr)
        return dict(re.findall(r"(?m)^holdfast: etcd's --(\S+): (.*)", ran.stderr))

    def test_the_guide_has_the_table_of_the_source(self):
        section = read("docs/reference/etcd-settings.md").replace("`", "")
        guide = {
            name[2:]: advice
            for names, advice in re.findall(r"(?m)^\| (--.*) \| (.*) \|$", section)
            for name in names.split(", ")
        }
        names = " ".join(re.findall(r'(?m)^    \{ "(.*?)",', read("src/server/options/etcd_settings.c"))).split()
        self.assertEqual(self.advice(names), guide)
        own = set(re.findall(r"(?m)^  (--[a-z-]+)", run("server", "--help-all").stdout))
        self.assertEqual(set(re.findall(r"--[a-z-]+", " ".join(guide.values()))) - own, set())

    def test_all_flags_of_kubeadm_are_explained_at_once(self):
        self.assertEqual(list(self.advice(KUBEADM)), KUBEADM)

    def test_settings_in_a_file_are_explained(self):
        for line in "cert-file = x", 'ETCD_CERT_FILE="x"':
            with tempfile.NamedTemporaryFile("w") as file:
                print(line, file=file, flush=True)
                self.assertIn("use --tls-cert", run("server", f"--config={file.name}").stderr)

    def test_a_yaml_file_is_recognised(self):
        for line in "name: a", "initial-cluster: a=http://a:2380":
            self.assertIn("YAML is not supported", run("server", "--config=/dev/stdin", input=line).stderr)

    def test_flags_are_explained_without_a_command(self):
        self.assertRegex(run("--name", "a").stderr, "--name: use --id\n.*holdfast server")

    def test_only_variables_that_are_settings_get_a_warning(self):
        with Cluster(1, environment={f"ETCD_{name}": "private" for name in DEBIAN + PATRONI + INJECTED}) as cluster:
            log = cluster.wait_leader().log()
        self.assertCountEqual(re.findall(r"is ignored.* variable=ETCD_(\w+) hint=", log), DEBIAN + PATRONI)
        self.assertNotIn("private", log)


class Client(unittest.TestCase):
    def test_commands_and_flags_of_etcdctl_get_their_equivalents(self):
        for line, expected in {
            "--endpoints=a alarm list": "holdfast status",
            "--insecure user list": "holdfast token list",
            "-w table endpoint status": "holdfast status",
            "endpoint health": "holdfast health",
            "snapshot status f": "doctor --backup",
            "move-leader 1": "leader transfer",
            "compaction 5": "compact --to",
            "lease keep-alive 1": "lease keepalive",
            "role get r": "role show",
            "get a --prefix": "holdfast list",
            "get a --from-key": "list --start",
            "get a --user=u:p": "--token-file",
            "watch a --rev=1": "--from-revision?",
            "watch a --prev-kv": "--previous?",
            "list --prefix --keys-only": "--prefix=PREFIX",
            "list --prefix -count": "--prefix=PREFIX",
            "list --order=ASCEND": "ascending",
            "user passwd u": "the console",
            "export --backup=-": "to a file first",
            "member add n --peer-urls=u": "member add HOST:RAFTPORT",
            "defrag --cluster": "all members",
            "member replace a b --learner": "member add",
            "token delete t --role=r": "token create",
        }.items():
            with self.subTest(line):
                ran = run(*line.split())
                self.assertEqual(ran.returncode, 2, ran.stderr)
                self.assertIn(expected, ran.stderr)

    def test_the_endpoints_of_etcdctl_are_not_ignored_silently(self):
        environment = {**os.environ, "ETCDCTL_ENDPOINTS": "a", "XDG_CONFIG_HOME": "/nonexistent"}
        for own, expected in ("", "set HOLDFAST_ENDPOINTS"), ("a", "^$"):
            self.assertRegex(run("shell", input="", env={**environment, "HOLDFAST_ENDPOINTS": own}).stderr, expected)

    def test_commands_notice_that_the_server_is_not_holdfast(self):
        with real_etcd() as url, ThreadPoolExecutor(10) as pool:
            Etcdctl(url).wait_ready()
            for ran in pool.map(
                lambda line: run(*line.split(), f"--endpoints={url}", "--timeout=8s"),
                ("status", "health", "stats", "doctor", "member", "get k", "put k v", "watch", "lock k"),
            ):
                with self.subTest(ran.args[1]):
                    self.assertNotEqual(ran.returncode, 0)
                    self.assertIn("if that is etcd", ran.stdout + ran.stderr)


if __name__ == "__main__":
    main()
