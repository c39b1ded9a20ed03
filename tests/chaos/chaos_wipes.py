"""Lost disks: kill -9, delete the data directory, and restart with the same flags. The fault then follows the advice
in the node's log, as an operator would, until the node is a member again.

At most a minority of the voters is wiped at a time: the other disks hold every acknowledged write, even
while their nodes are down.  With a witness that needs more care: see `Membership.prepare_loss`."""

import os
import re
import shlex
import shutil
import subprocess
import time

from chaos_faults import ELECTION_S, minority
from chaos_members import VOTING, Change
from support.chaos_cluster import shuffled, some_of
from support.cluster import wait_for

# There is nothing to move if the node has refused to create a directory next to former data.
COMMAND = re.compile(r'(mv [^"\n]* && |(?<=fetch the data from them command="))holdfast server ([^"\n]*)')
REPLACE = re.compile("--replace=[0-9a-f]{16}")


def without(line, *flags):
    return [word for word in line if not word.startswith(flags)]


class Wiped:
    """A node that lost its disk and is rejoining."""

    def __init__(self, run, rng, node):
        self.run, self.cluster, self.node = run, run.cluster, node
        self.restore_flags = rng.random() < 0.5
        self.members = run.membership
        self.usual = node.line
        self.refused = self.back = False
        self.members.mark_leaving(node)
        if node.running():
            node.kill()
        shutil.rmtree(node.data, ignore_errors=True)
        run.count("disks wiped")

    def start(self):
        self.update_join_flag()
        started = os.path.exists(self.node.log_path)  # a member that was added may not have been
        self.log_from = os.path.getsize(self.node.log_path) if started else 0
        self.node.start()

    def update_join_flag(self):
        """The original --join may name only nodes that have since left.  So may the --peers that a witness asks."""
        there = [node.raft_addr for node in self.cluster.data_nodes() if node is not self.node]
        for word in self.node.line:
            flag, _, named = word.partition("=")
            if (flag == "--join" or flag == "--peers" and self.node.witness) and not set(named.split(",")) & set(there):
                self.node.line = [*without(self.node.line, flag + "="), f"{flag}={','.join(there)}"]

    def is_back(self):
        """Takes the next step; returns whether the node is a member again."""
        if self.back or self.node.running():
            self.back = self.back or self.is_member()
        elif self.node in self.cluster.nodes:
            self.cluster.revive(self.node)
        else:
            self.restart()
        return self.back

    def is_member(self):
        """Whether the node has the log, is a voter, and is the only member at its address."""
        listed, status = self.members.listed(), self.node.status()
        if not listed or not status or status["log_last_index" if self.node.witness else "applied_index"] == 0:
            return False
        here = [member for member in listed if member["raft_addr"] == self.node.raft_addr]
        if len(here) != 1 or here[0]["id"] != status["id"] or here[0]["role"] not in VOTING:
            return False
        if self.node not in self.cluster.nodes:
            self.members.mark_member(self.node)
        if self.restore_flags:
            self.node.line = self.usual  # the original flags; the data directory takes precedence
        self.run.count(
            "wiped nodes that followed advice" if self.refused else "wiped nodes let in by their usual flags"
        )
        return True

    def restart(self):
        """The node has exited: restart it, following the advice in its log if it exited by itself."""
        with open(self.node.log_path, encoding="utf-8", errors="replace") as file:
            file.seek(self.log_from)
            output = file.read()
        commands, replace = COMMAND.findall(output), REPLACE.findall(output)
        if self.node.process.ended_by_us:
            self.start()
        elif commands:
            self.follow_advice(*commands[-1])
        elif replace:
            self.node.line = [*without(self.node.line, "--replace="), replace[-1]]
            self.rejoin()
        elif self.node.process.poll() in (self.node.expected_status or ()):  # another fault broke the new disk
            self.start()
        else:
            raise AssertionError(
                f"{self.node.name} has lost its disk, ended with status "
                f"{self.node.process.poll()} and does not say how it comes back: {output[-600:]}"
            )

    def follow_advice(self, move, flags):
        subprocess.run(["sh", "-c", move + "true"], check=True)
        self.node.line = [word for word in shlex.split(flags) if word not in self.cluster.extra]
        self.rejoin()

    def rejoin(self):
        if not self.refused:
            self.members.steps += 1
        self.refused, self.node.is_founder = True, False
        self.start()
        self.members.mark_member(self.node)


def wipe(run, rng, nodes):
    return [Wiped(run, rng, node) for node in nodes]


def bring_back(run, wiped):
    run.membership.until(lambda: all([one.is_back() for one in wiped]))


def wipe_at_first_start(run):
    """Wipes a node during or just after bootstrap."""
    time.sleep(run.rng.uniform(0, 1))
    wiped = wipe(run, run.rng, [run.cluster.witness or run.rng.choice(run.cluster.nodes)])
    run.log(f"{wiped[0].node.name} loses its disk at its first start")
    wiped[0].start()
    wait_for("the node that lost its disk is a member again", wiped[0].is_back)
    wait_for("its return is committed", lambda: run.membership.is_settled(run.rng))


class DiskWiped(Change):
    name = "disk wiped"

    def change(self, members, rng):
        how = rng.choice((self.any_moment, self.only_copies, self.newcomer))
        if not self.run.counts["only copies wiped"]:  # the riskiest case is with the founding members
            how = self.only_copies
        bring_back(self.run, how(members, rng))

    def lose(self, rng, nodes):
        self.add_targets(*nodes)
        return wipe(self.run, rng, nodes)

    def any_moment(self, members, rng):
        nodes = some_of(rng, self.cluster.nodes, rng.randint(1, minority(self.cluster)))
        members.prepare_loss(rng, nodes)
        wiped = self.lose(rng, nodes)
        for one in wiped:
            one.start()
        return wiped

    def only_copies(self, members, rng):
        """The wiped nodes held writes whose only other copy is on the leader, which is down. They and the lagging
        nodes form a majority, which must not elect a leader without those writes."""
        leader, nodes = self.cluster.leader(), self.cluster.nodes
        if leader not in nodes:
            return self.any_moment(members, rng)
        others = shuffled(rng, [node for node in nodes if node is not leader])
        others.sort(key=lambda node: not node.is_founder)  # under the id of its lost disk it might vote twice
        others.sort(key=lambda node: not node.witness)  # so less than half of the nodes with data are wiped
        holders, lagging = others[: len(nodes) // 2], others[len(nodes) // 2 :]
        self.cluster.take_down(lagging)
        time.sleep(rng.uniform(0.5, 2) * ELECTION_S)
        wiped = self.lose(rng, holders[: minority(self.cluster)])
        self.cluster.take_down([leader])
        for one in wiped:
            one.start()
        self.cluster.bring_up(lagging)
        time.sleep(rng.uniform(2, 8) * ELECTION_S)
        self.cluster.bring_up([leader])
        self.run.count("only copies wiped")
        return wiped

    def newcomer(self, members, rng):
        """Wipes a node that has just joined, and may still be a learner."""
        if not self.cluster.vacant():
            members.leave(rng, self.any_member(rng, 0))
        node = members.start_joiner(rng)
        members.until(node.status)
        time.sleep(rng.uniform(0, 4) * ELECTION_S)
        wiped = self.lose(rng, [node])
        wiped[0].start()
        return wiped


WIPES = (DiskWiped, DiskWiped)
