"""The faults that only a cluster with a witness has.  The witness also suffers most of the others."""

import time

from chaos_faults import ELECTION_S, PowerOne
from chaos_members import Background
from support.chaos_cluster import shuffled

MARKED = "commits that needed a mark"


class SiteLost(Background):
    """Half of the nodes fail, so the others commit by marks.  Then the halves may swap: the nodes that return are a
    majority with the witness, and only its stored mark keeps them from serving their old state."""

    name = "site lost"

    def work(self):
        members, rng, cluster = self.run.membership, self.own, self.cluster
        with members.lock:
            nodes = shuffled(rng, cluster.data_nodes())
            lost, others = nodes[::2], nodes[1::2]
            self.add_targets(*lost)
            members.fail_over(rng, lost)
            self.run.count(MARKED)
            self.let_clients_run()
            if rng.random() < 0.7:
                cluster.take_down([cluster.witness, *others])
                cluster.bring_up([cluster.witness, *lost])
                self.let_clients_run()
                self.run.count("sites swapped")
            cluster.bring_up(nodes)

    def let_clients_run(self):
        time.sleep(self.own.uniform(2, 6) * ELECTION_S)


class WitnessLosesPower(PowerOne):
    name = "witness loses power"

    def victims(self):
        return [node for node in self.cluster.nodes if node.witness]


WITNESS = (SiteLost, WitnessLosesPower)
