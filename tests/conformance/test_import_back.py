#!/usr/bin/env python3
"""The way back of docs/etcd/migrate.md, with an etcd whose revision etcdutl has raised."""

import re
import unittest

from support.cluster import main
from support.etcd_programs import Etcdctl, need, real_etcd, single_node
from support.guides import blocks
from support.manual import ManualCluster


class WayBack(unittest.TestCase):
    def test_the_guide_and_the_printed_advice_make_an_etcd_that_takes_the_keys(self):
        need("etcdutl")
        shell, node = self.enterContext(ManualCluster()), self.enterContext(single_node())
        revision = Etcdctl(node.url).json("put", "a", "1")["header"]["revision"]
        save, restore, copy_back = blocks("docs/etcd/migrate.md", "Go back later")

        def paste(script, url):
            return shell.paste(
                script.replace("http://etcd1:2379", url).replace("localhost:8001", f"{node.url} --timeout=60s")
            )

        with real_etcd() as url:
            Etcdctl(url).wait_ready()
            paste(save, url)
            advice = re.search("etcdutl .*", paste(f"! {copy_back}", url))[0]
        shell.paste(f"{restore}{advice.replace('FILE', 'empty.db')} --data-dir=advised.etcd")
        for directory in "new.etcd", "advised.etcd":
            with real_etcd(f"--data-dir={shell.directory}/{directory}") as url:
                etcd = Etcdctl(url).wait_ready()
                paste(copy_back, url)
                self.assertGreater(etcd.json("get", "a")["kvs"][0]["create_revision"], revision)
                self.assertIn("compacted", etcd.run("watch", "a", f"--rev={revision + 1}").stderr)


if __name__ == "__main__":
    main(timeouts={})
