#!/usr/bin/env python3
"""The commands of docs/etcd, the README's etcdctl, and the etcdctl commands in the sentences of all of docs/ do what
these pages say.  tests/conformance has the commands that need kubeadm or etcdutl."""

import re
import unittest

from support import ram_disk
from support.cluster import ask, main, wait_for
from support.etcd_programs import Etcdctl, need, real_etcd
from support.examples import inline_command, inline_commands
from support.guides import Page, blocks
from support.manual import ManualCluster, PracticeCluster, missing_lines

CLIENTS, MIGRATE = "docs/etcd/index.md", "docs/etcd/migrate.md"
USERS, DIFFERENCES = "docs/reference/etcd-users.md", "docs/reference/etcd-differences.md"
TOKENS = "docs/operations/secure.md"
COPY = "Step 2: Copy while etcd is in use"
ENDPOINT = "export ETCDCTL_ENDPOINTS=localhost:8001\n"

setUpModule = ram_disk.use_in_module


class Guide(unittest.TestCase):
    def setUp(self):
        need("etcdctl")
        self.cluster = self.enterContext(PracticeCluster())
        self.follow, self.node = self.cluster.follow, self.cluster.nodes[0]

    def test_both_apis_see_the_same_keys_and_etcdctl_adds_a_member(self):
        self.assertEqual(self.node.put("app/owner", b"alice").status, 200)
        self.assertEqual(self.cluster.paste(blocks("README.md", "A tour with curl")[-1]), "app/owner\nalice\n")
        self.follow(CLIENTS, "Connect a client", "Add a member with etcdctl")

    def start_copy(self, url):
        """Returns the command's process, once it follows etcd."""
        (command,) = blocks(MIGRATE, COPY)
        (shown,) = Page(MIGRATE).outputs(COPY)
        copy = self.enterContext(self.cluster.shell(f"exec timeout 600 {command.replace('http://etcd1:2379', url)}"))
        self.addCleanup(copy.terminate)
        self.assertEqual(missing_lines(shown, "".join(copy.stdout.readline() for _ in shown.splitlines())), [])
        return copy

    def test_the_guides_import_commands_work(self):
        etcd = Etcdctl(self.enterContext(real_etcd())).wait_ready()
        addresses = {"http://etcd1:2379": etcd.url}
        revision = ask(self.node, "DELETE", "/kv/ready", key="delete").json()["revision"]
        etcd("put", "other", "key")
        while etcd.json("put", "greeting", "hello")["header"]["revision"] < revision:
            pass
        self.follow(MIGRATE, "Step 1: See what will not be copied", replace=addresses)
        copy = self.start_copy(etcd.url)
        copy.terminate()
        copy.wait()
        self.follow(MIGRATE, "Go back before clients have written")
        self.assertEqual(ask(self.node, "GET", "/kv/greeting").status, 404)

        etcd("put", "greeting", "hello")  # the abort has used a revision of the cluster
        copy = self.start_copy(etcd.url)
        self.follow(MIGRATE, "Step 3: Cut over", replace=addresses)
        self.assertEqual(copy.wait(), 0)
        self.assertEqual(ask(self.node, "GET", "/kv/greeting?raw").body, b"hello")


class Sentences(unittest.TestCase):
    def setUp(self):
        need("etcdctl")
        self.cluster = self.enterContext(ManualCluster())
        self.cluster.paste("umask 077; holdfast keygen > root.token")
        self.node = self.cluster.start_node(
            "holdfast server --id=node1 --raft-addr=localhost:9001 --http-addr=localhost:8001 "
            "--root-token-file=root.token --insecure"
        )
        self.cluster.wait_ready()
        self.unused = inline_commands("etcdctl ")

    def take(self, page, start):
        command = inline_command(page, start)
        self.unused = [other for other in self.unused if other != command]
        return command

    def paste(self, script):
        return self.cluster.paste(ENDPOINT + script)

    def only_names_a_command(self, command):
        """A sentence may leave out the required arguments, as in `etcdctl member add`.  The command's help then shows
        the same words, followed by an argument in angle brackets."""
        return re.search(rf"(?m)^\s*{re.escape(command)} <", self.paste(f"{command} --help"))

    def check_lost_password(self):
        self.paste(
            f"etcdctl user add root:lost; etcdctl user grant-role root root; {self.take(USERS, 'etcdctl auth enable')}"
        )
        self.assertEqual(self.node.get("key").status, 401)
        self.cluster.follow(TOKENS, "Users with passwords", replace={"PASSWORD": "lost"})
        self.assertIn("admin (token)", self.paste("holdfast whoami --token-file=admin.token"))
        # Without a terminal, etcdctl reads the password only with this flag.
        self.paste(f"echo new | {self.take(USERS, 'etcdctl --user')} --interactive=false")
        self.paste(f"{self.take(USERS, 'etcdctl auth disable')} --user root:new")
        self.assertEqual(self.node.get("key").status, 404)

    def check_locks_share_one_queue(self):
        """Each of the two commands holds the lock, or waits for it, until it is stopped."""

        def wait_queue(length):
            wait_for(
                f"the lock has {length} keys",
                lambda: self.paste("holdfast list --count jobs/") == f"{length}\n",
                every=0.1,
            )

        processes = []
        for start in "etcdctl lock ", "holdfast lock ":
            processes.append(self.enterContext(self.cluster.shell(f"{ENDPOINT}exec {self.take(DIFFERENCES, start)}")))
            self.addCleanup(processes[-1].kill)
            wait_queue(len(processes))
        self.assertRegex(processes[0].stdout.readline(), "^jobs/", "etcdctl prints its key when it holds the lock")
        while processes:
            processes.pop(0).terminate()
            wait_queue(len(processes))

    def check_deleting_all_keys(self):
        self.assertEqual(self.node.put("key", b"value").status, 200)
        self.paste(self.take(MIGRATE, "etcdctl del "))
        self.assertEqual(self.paste("holdfast list --count"), "0\n")

    def test_each_etcdctl_command_works(self):
        self.check_lost_password()
        self.check_locks_share_one_queue()
        self.check_deleting_all_keys()
        for command in self.unused:
            with self.subTest(command):
                if not self.only_names_a_command(command):
                    # For an unknown subcommand, etcdctl prints its help and exits with status 0.
                    self.assertNotIn("USAGE:", self.paste(command).upper())
        self.assertFalse(self.only_names_a_command("etcdctl user rename"), "a wrong name is noticed")


if __name__ == "__main__":
    main()
