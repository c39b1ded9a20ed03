#!/usr/bin/env python3
"""The commands of docs/operations/standby.md, on two sites with a slow link between them."""

import pathlib

from support import advice, ram_disk
from support.cluster import HANG_S, ask, main, wait_for
from support.commands import run
from support.follower import Follower, exported
from support.guides import blocks
from support.load import Load, read_all
from support.members import wait_fenced, wait_members, wait_stored
from support.two_sites import TwoSitesCase, has_split

PAGE = "docs/operations/standby.md"

setUpModule = ram_disk.use_in_module


class StandbySite(TwoSitesCase):
    def test_the_first_site_loses_power_returns_and_is_added_again(self):
        sites, old_token = self.sites, self.token()
        with Load(sites, writers=1, pause=0.01, nodes=self.first) as load:
            load.wait_progress()
            (writer,) = load.writers
            confirmed = list(writer.acknowledged)
            wait_stored(sites)
            load.wait_progress(10)
            for node in self.first:
                node.kill()
        standby = self.switch()
        kept = read_all(standby)
        self.assertLessEqual({writer.key(i) for i in confirmed}, set(kept))
        self.assertGreater(self.token(), old_token)

        self.first = sites.restart(self.first)
        for node in self.first:
            wait_fenced(node)
            self.assertEqual(node.request("POST", "/locks/job?ttl=1m").code(), "no_leader")
        self.assertGreater(self.token(), standby.status()["revision"] - 100, "clients use the new cluster")
        self.assertIn(" is healthy", sites.paste(sites.exports + "holdfast health"))

        self.add_first_site()
        remove, retire = blocks(PAGE, "Move back to the first site")
        sites.run_block(remove.strip() + f" --timeout={HANG_S}s", "")
        standby.process.wait(HANG_S)
        self.assertIn(" --learner ", advice.logged(standby)[-1])
        sites.run_block(retire, "")
        wait_members(sites, ["node1", "node2", "node3"])
        sites.follow(PAGE, "Set up the standby", "See how far it lags")
        self.assertEqual(read_all(sites.node("node4")), kept)

    def test_a_link_that_returns_late_raises_split_and_the_backup_goes_on(self):
        sites = self.sites
        backup = self.enterContext(Follower(sites.directory + "/backup", sites.nodes)).wait_following()
        for node in self.first:
            node.kill()
        with sites.link_down():
            standby = self.switch()
            backup.wait_following(2)
            self.restart_first_site()
        wait_for("both sites raise the alarm", lambda: all(map(has_split, sites.nodes)))
        found = run("doctor", f"--endpoints={self.first[0].url},{standby.url}").stdout
        self.assertIn("send all clients to the newer one, which has taken over", found)
        finding = next(line for line in found.splitlines() if "has taken over from this one" in line)
        self.assertIn('"first"', advice.paste(*advice.quoted(finding)).stdout)
        self.assertIn(f"--join={standby.status()['raft_addr']} ", finding)
        backup.stop()  # A backup looks for other clusters when it starts, and then only now and then.
        backup = self.enterContext(Follower(backup.folder, [*self.first, standby])).wait_following()

        sites.follow(PAGE, "While the sites cannot reach each other")
        self.assertIn('"first"', pathlib.Path(sites.directory, "first-site.jsonl").read_text(encoding="utf-8"))
        self.add_first_site()
        backup.wait_saved(ask(sites.node("node1"), "PUT", "/kv/second", {"value": "site"}).json()["revision"])
        self.assertEqual({b"first", b"second"} & set(exported(backup.folder)), {b"second"})
        self.assertEqual(len(backup.runs()), 2)

    def test_after_a_drill_production_survives_a_restart_of_all_its_nodes(self):
        """The copy even takes the standby's raft address, where the first site finds it."""
        sites = self.sites
        self.assertEqual(sites.node("node4").stop(), 0)
        sites.follow(PAGE, "Hold a drill", replace={"localhost:9005": "localhost:9004"})
        for node in self.first:
            node.kill()
        self.first = sites.restart(self.first)

        def is_refused(node):
            links = (node.status() or {}).get("unreachable", ())
            return any(link["raft_addr"] == sites.standby_addr and link["step"] == "refused" for link in links)

        wait_for("the copy has refused each", lambda: all(map(is_refused, self.first)))
        for node in self.first:
            self.assertEqual(ask(node, "PUT", "/kv/after", {"value": "the drill"}).status, 200)
            self.assertFalse(has_split(node))


if __name__ == "__main__":
    main()
