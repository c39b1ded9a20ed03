"""Disks that are lost: kill -9, the data directory gone, and the node started by the same flags.  From there
on it does what the node itself says, as an operator would, until it is a member again.

Never more of them at a time than a minority of the voters: the other disks hold every acknowledged write, even
while their nodes are down."""
import os
import re
import shlex
import shutil
import subprocess
import time

from chaos_faults import ELECTION_S, minority
from chaos_members import Change
from support.chaos_cluster import shuffled, some_of
from support.cluster import PATIENCE, wait_for

COMMAND = re.compile(r'(mv [^"\n]* && )holdfast server ([^"\n]*)')
REPLACE = re.compile("--replace=[0-9a-f]{16}")


def without(line, *flags):
    return [word for word in line if not word.startswith(flags)]


class Wiped:
    """A node without its disk, on its way back."""

    def __init__(self, run, rng, node):
        self.run, self.cluster, self.node = run, run.cluster, node
        self.as_ever = rng.random() < 0.5
        self.members = run.membership
        self.usual = node.line
        self.refused = self.back = False
        self.members.let_go(node)
        if node.running():
            node.kill()
        shutil.rmtree(node.data, ignore_errors=True)
        run.count("disks wiped")

    def start(self):
        self.name_somebody()
        started = os.path.exists(self.node.log_path) # a member that was added may not have been
        self.log_from = os.path.getsize(self.node.log_path) if started else 0
        self.node.start()

    def name_somebody(self):
        """The flags of long ago may name only nodes that have left since."""
        there = [node.raft_addr for node in self.cluster.nodes if node is not self.node]
        for word in self.node.line:
            if word.startswith("--join=") and not set(word[7:].split(",")) & set(there):
                self.node.line = [*without(self.node.line, "--join="), f"--join={','.join(there)}"]

    def is_back(self):
        """Looks, and does the next step."""
        if self.back or self.node.running():
            self.back = self.back or self.is_member()
        elif self.node in self.cluster.nodes:
            self.cluster.revive(self.node)
        else:
            self.go_on()
        return self.back

    def is_member(self):
        """It has the log, a vote, and its address for itself."""
        listed, status = self.members.listed(), self.node.status()
        if not listed or not status or status["applied_index"] == 0:
            return False
        here = [member for member in listed if member["raft_addr"] == self.node.raft_addr]
        if len(here) != 1 or here[0]["id"] != status["id"] or here[0]["role"] not in ("leader", "voter"):
            return False
        if self.node not in self.cluster.nodes:
            self.members.take_back(self.node)
        if self.as_ever:
            self.node.line = self.usual # the fleet's flags, which a data directory outranks
        self.run.count("wiped nodes told how to come back" if self.refused else "wiped nodes let in by their usual flags")
        return True

    def go_on(self):
        """It has ended: by its own decision it says how it comes back."""
        with open(self.node.log_path, encoding="utf-8", errors="replace") as file:
            file.seek(self.log_from)
            said = file.read()
        commands, replace = COMMAND.findall(said), REPLACE.findall(said)
        if self.node.process.ended_by_us:
            self.start()
        elif commands:
            self.obey(*commands[-1])
        elif replace:
            self.node.line = [*without(self.node.line, "--replace="), replace[-1]]
            self.come_again()
        else:
            raise AssertionError(f"{self.node.name} has lost its disk, ended with status "
                                 f"{self.node.process.poll()} and does not say how it comes back: {said[-600:]}")

    def obey(self, move, flags):
        subprocess.run(["sh", "-c", move + "true"], check=True)
        self.node.line = [word for word in shlex.split(flags) if word not in self.cluster.extra]
        self.come_again()

    def come_again(self):
        self.refused, self.node.is_first = True, False
        self.start()
        self.members.take_back(self.node)


def wipe(run, rng, nodes):
    return [Wiped(run, rng, node) for node in nodes]


def bring_back(run, wiped):
    run.membership.until(lambda: all([one.is_back() for one in wiped]))


def wipe_at_first_start(run):
    """The nodes have met only briefly, or not yet."""
    time.sleep(run.rng.uniform(0, 1) * PATIENCE)
    wiped = wipe(run, run.rng, [run.rng.choice(run.cluster.nodes)])
    run.say(f"{wiped[0].node.name} loses its disk at its first start")
    wiped[0].start()
    wait_for("the node that lost its disk is a member again", wiped[0].is_back, 120, 0.05)
    run.membership.settle(run.rng)


class DiskWiped(Change):
    name = "disk wiped"

    def change(self, members, rng):
        how = rng.choice((self.any_moment, self.only_copies, self.newcomer))
        if not self.run.marks["only copies wiped"]: # most can go wrong with the first members
            how = self.only_copies
        bring_back(self.run, how(members, rng))

    def lose(self, rng, nodes):
        self.tell(*nodes)
        return wipe(self.run, rng, nodes)

    def any_moment(self, _members, rng):
        wiped = self.lose(rng, some_of(rng, self.cluster.nodes, rng.randint(1, minority(self.cluster))))
        for one in wiped:
            one.start()
        return wiped

    def only_copies(self, members, rng):
        """The wiped nodes had writes that of the others only the leader has, and that one is down.  Those
        that were away and the wiped ones are a majority, and must not lead without those writes."""
        leader, nodes = self.cluster.leader(), self.cluster.nodes
        if leader not in nodes:
            return self.any_moment(members, rng)
        others = shuffled(rng, [node for node in nodes if node is not leader])
        others.sort(key=lambda node: not node.is_first) # under the id of its lost disk it might vote twice
        holders, away = others[:len(nodes) // 2], others[len(nodes) // 2:]
        self.take_down(away)
        time.sleep(rng.uniform(0.5, 2) * ELECTION_S * PATIENCE)
        wiped = self.lose(rng, holders[:minority(self.cluster)])
        self.take_down([leader])
        for one in wiped:
            one.start()
        self.let_up(away)
        time.sleep(rng.uniform(2, 8) * ELECTION_S * PATIENCE)
        self.let_up([leader])
        self.run.count("only copies wiped")
        return wiped

    @staticmethod
    def take_down(nodes):
        for node in nodes:
            node.stays_down = True
            if node.running():
                node.kill()

    def let_up(self, nodes):
        for node in nodes:
            node.stays_down = False
            self.cluster.revive(node)

    def newcomer(self, members, rng):
        """It has just come, and may be a learner still."""
        if not self.cluster.vacant():
            members.leave(rng, self.any_member(rng, 0))
        node = members.come(rng)
        members.until(node.status)
        time.sleep(rng.uniform(0, 4) * ELECTION_S * PATIENCE)
        wiped = self.lose(rng, [node])
        wiped[0].start()
        return wiped


WIPES = (DiskWiped, DiskWiped)
