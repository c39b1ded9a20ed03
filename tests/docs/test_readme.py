#!/usr/bin/env python3
"""The README's tour and the example in docs/index.md do what these pages say.  test_etcd_guide.py runs the tour's
etcdctl."""

import json
import re
import shutil
import unittest

from support import ram_disk
from support.cluster import HANG_S, main, wait_for
from support.examples import ROFF_PART, read, without_escapes
from support.guides import Page, ReadmeCluster, assert_shows, blocks

setUpModule = ram_disk.use_in_module


class Readme(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(ReadmeCluster())
        self.paste, self.node = self.cluster.paste, self.cluster.nodes[0]

    def first_results(self, commands):
        """The result of the first operation in each batch that the commands send."""
        return [json.loads(line)["results"][0] for line in self.paste(commands).splitlines()]

    def test_the_tour_works(self):
        key, counter, queue, retry, undo, lock, watch, _etcdctl = blocks("README.md", "A tour with curl")
        self.assertIn('"value":"world"', self.paste(key))

        counter = counter.replace('"1m"', '"1h"')
        self.assertEqual(self.first_results(counter)[0]["value"], "1")
        self.assertEqual(
            self.node.request("POST", "/batch", '{"operations":[{"type":"add","key":"hits/ann","by":98}]}').status, 200
        )
        self.assertEqual(self.first_results(counter)[0]["value"], "100")
        self.assertIn("out_of_range", self.paste(f"! {counter}"))

        (pop,) = (result for result in self.first_results(queue) if result["type"] == "pop")
        self.assertEqual((pop["value"], pop["claim"]), ("resize 7.png", f"running/{pop['key']}"))

        self.assertEqual([result["value"] for result in self.first_results(retry)], ["1", "1"])

        self.assertEqual(json.loads(self.paste(undo))["put"], 1)
        self.assertEqual(self.node.get("app/hello").body, b"world")

        self.paste(lock.replace("ttl=15s", "ttl=1h"))
        self.assertEqual(self.node.request("POST", "/locks/deploy").status, 200, "the lock was released")

        watcher = self.enterContext(self.cluster.shell(f"exec timeout {HANG_S} {watch}"))
        self.addCleanup(watcher.terminate)
        events = (
            (event["type"], event["key"]) for line in watcher.stdout for event in json.loads(line).get("events", [])
        )
        self.assertEqual(
            [next(events) for _ in range(3)], [("put", "app/hello"), ("delete", "app/hello"), ("put", "app/hello")]
        )
        self.assertEqual(self.node.put("app/new", b"x").status, 200)
        self.assertEqual(next(events), ("put", "app/new"))

    @unittest.skipUnless(shutil.which("mdb_stat"), "lmdb-utils is not installed")
    def test_lmdb_tools_find_a_key_and_its_value(self):
        """The README begins what FILES in holdfast-server(8) continues."""
        large = "large" * 1000
        for key, value in ("app/hello", "earlier"), ("app/hello", "world"), ("app/large", large):
            self.assertEqual(self.node.put(key, value.encode()).status, 200)
        (commands,) = blocks("README.md", "Look into the files")
        wait_for("the last key shows", lambda: "\n app/large\n" in self.paste(commands), every=0.2)

        files = re.search(r"(?ms)^\.Sh FILES$(.*?)^\.Sh ", read("man/holdfast-server.8"))[1]
        displays = "".join(without_escapes(part["display"] or "") for part in ROFF_PART.finditer(files))
        stat, key, value, state, log = map(self.paste, displays.splitlines())
        self.assertCountEqual(
            " , ".join(re.findall(r"(?m)^\.It Li (.*)", files)).split(" , "), re.findall(r"(?m)^Status of (\w+)$", stat)
        )
        self.assertEqual(key, " app/hello\n")
        self.assertIn("app/helloworld", value)
        self.assertRegex(state, "app/hello.*world")
        self.assertRegex(log, "app/hello.*world")
        self.assertIn("app/largelarge", self.paste("mdb_dump -p -s parts data/node1/state"))

    def test_the_example_of_the_introduction_works(self):
        page = Page("docs/index.md")
        (commands,), (shown,) = page.commands("Holdfast"), page.outputs("Holdfast")
        assert_shows(
            shown.replace('revision":2', 'revision":...'), self.paste(commands)
        )  # the fixture may have written before
        self.assertEqual(page.unused(), [])


if __name__ == "__main__":
    main()
