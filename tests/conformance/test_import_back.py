#!/usr/bin/env python3
"""The way back of docs/ETCD.md, with an etcd whose revision etcdutl has raised."""
import re
import subprocess
import tempfile
import unittest

from support.etcd_programs import Etcdctl, need, real_etcd, single_node
from support.cluster import PROGRAM, main


class WayBack(unittest.TestCase):
    def test_the_printed_advice_makes_an_etcd_that_takes_the_keys(self):
        need("etcdutl")
        folder, node = self.enterContext(tempfile.TemporaryDirectory()), self.enterContext(single_node())
        revision = Etcdctl(node.url).json("put", "a", "1")["header"]["revision"]

        def copy_back(url):
            return subprocess.run([PROGRAM, "etcd-import", "--back", f"--endpoints={node.url}", "--timeout=60s", url],
                                  capture_output=True, text=True, check=False)
        with real_etcd() as url:
            Etcdctl(url).wait_ready()("snapshot", "save", f"{folder}/empty.db")
            advice = re.search("etcdutl .*", copy_back(url).stderr)[0]
        subprocess.run([*advice.replace("FILE", f"{folder}/empty.db").split(), f"--data-dir={folder}/data"],
                       check=True, capture_output=True)
        with real_etcd(f"--data-dir={folder}/data") as url:
            etcd = Etcdctl(url).wait_ready()
            ran = copy_back(url)
            self.assertEqual(ran.returncode, 0, ran)
            self.assertGreater(etcd.json("get", "a")["kvs"][0]["create_revision"], revision)
            self.assertIn("compacted", etcd.run("watch", "a", f"--rev={revision + 1}").stderr)


if __name__ == "__main__":
    main()
