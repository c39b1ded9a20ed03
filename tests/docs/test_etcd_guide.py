#!/usr/bin/env python3
"""The commands of docs/ETCD.md, and the README's etcdctl, do what these pages say."""
import unittest

from support.etcd_programs import Etcdctl, need, real_etcd
from support import ram_disk
from support.cluster import ask, main, wait_for
from support.guides import ReadmeCluster, blocks

PAGE = "docs/ETCD.md"

setUpModule = ram_disk.use_in_module


class Guide(unittest.TestCase):
    def setUp(self):
        need("etcdctl")
        self.cluster = self.enterContext(ReadmeCluster())
        self.paste, self.node = self.cluster.paste, self.cluster.nodes[0]

    def test_both_apis_see_the_same_keys(self):
        self.assertEqual(self.node.put("app/owner", b"alice").status, 200)
        self.assertEqual(self.paste(blocks("README.md", "A tour with curl")[-1]), "app/owner\nalice\n")
        (commands,) = blocks(PAGE, "etcd compatibility")
        self.assertRegex(self.paste(commands), r'(?s)"value":"hello".*"value":"aGVsbG8="')

    def test_adding_a_member_works_as_documented(self):
        (commands,) = blocks(PAGE, "Operating with etcdctl")
        add, start = commands.splitlines()
        self.paste(add)
        wait_for("the new node votes", self.cluster.start_node(start).votes, 60)

    def test_the_guides_import_commands_work(self):
        etcd = Etcdctl(self.enterContext(real_etcd())).wait_ready()
        revision = ask(self.node, "DELETE", "/kv/ready", key="delete").json()["revision"]
        while etcd.json("put", "greeting", "hello")["header"]["revision"] < revision:
            pass
        check, follow, cut_over = (command.strip().replace("http://etcd1:2379", etcd.url)
                                   for command in blocks(PAGE, "Moving from etcd"))
        self.paste(check)
        self.paste(f"{follow} | {{ grep -m1 'following etcd' && {cut_over} && cat; }}")
        self.assertEqual(ask(self.node, "GET", "/kv/greeting?raw").body, b"hello")


if __name__ == "__main__":
    main()
