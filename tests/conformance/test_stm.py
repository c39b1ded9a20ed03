#!/usr/bin/env python3
"""The transactions of etcd's Go client (concurrency.NewSTM), through one client that uses all nodes.  See stm.go."""

import unittest

from go_suite import folder_for, go_compile
from programs import HERE, report, run

from support.cluster import PATIENT, Cluster, main


class Stm(unittest.TestCase):
    def test_transactions_that_follow_each_other_at_once_succeed_and_keep_the_balances(self):
        program = go_compile(folder_for("stm.go") / "stm", HERE, ["build"], "stm.go")
        with Cluster(3, environment=PATIENT) as cluster:
            cluster.wait_ready()
            commits = int(run(program, *(node.url for node in cluster.nodes)))
        report(f"concurrency.NewSTM: {commits} transactions through all nodes, at three levels of isolation")


if __name__ == "__main__":
    main()
