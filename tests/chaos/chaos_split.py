"""Second clusters, made by `holdfast recover` and `holdfast restore`.  A drill is a fault like any other, and must
fence nothing.  A real recovery gives up writes, so it comes after a run's history has been checked."""

import http.client
import os
import shutil
import time

from chaos_members import ATTEMPT_S, Background
from support import advice
from support.chaos_cluster import seeded, shuffled
from support.cluster import Node, ask, wait_for
from support.commands import run as command
from support.members import health_code


def save_backup(cluster, node, path):
    """False: the node has not sent one."""
    try:
        response = node.request("GET", "/snapshot", timeout=ATTEMPT_S + 8 * cluster.commit_s)
    except (OSError, http.client.HTTPException):
        return False
    with open(path, "wb") as file:
        file.write(response.body)
    return response.status == 200


def must_run(*words):
    done = command(*words)
    assert done.returncode == 0, done.stderr


class Drill(Background):
    """A copy of the cluster runs on another address, with the same secrets, while the other faults continue."""

    name = "drill"

    def work(self):
        cluster, members = self.cluster, self.run.membership
        copy = Node(cluster, f"drill{self.own.getrandbits(32)}", cluster.ports.take(), cluster.ports.take())
        flags, backup = [*copy.flags(), "--peers="], copy.log_path + ".backup"
        members.until(lambda: save_backup(cluster, self.own.choice(cluster.data_nodes()), backup))
        must_run("restore", backup, "--min-revision=1", *flags)  # the nodes' clocks may be ahead
        try:
            for _ in range(2):
                copy.start("--insecure", *flags)
                members.until(lambda: (copy.status() or {}).get("state") == "leader" or not copy.running())
                assert copy.running(), copy.log()
                copy.kill()
                must_run("recover", "--yes", "--min-revision=1", *flags)
        finally:
            if copy.running():
                copy.kill()
        shutil.rmtree(copy.data)


def elections(nodes):
    return sum(node.log().count("became leader") for node in nodes)


def lasting_keys(run, node):
    return {key: kv for key, kv in run.listing(node, "").items() if "lease" not in kv}


def found_cluster(run, rng, survivor):
    """Takes all nodes down, and makes `survivor` a cluster of its own."""
    cluster, backup = run.cluster, os.path.join(run.cluster.directory, "last.backup")
    wait_for("a backup is made", lambda: save_backup(cluster, survivor, backup))
    # The survivor goes first.  Otherwise it might commit with the witness, and the old cluster would need its log.
    cluster.take_down([survivor, *cluster.nodes, *cluster.leaving])
    survivor.line = [
        flag
        for flag in survivor.flags()
        if flag.split("=")[0] in ("--id", "--raft-addr", "--http-addr", "--data-dir", "--insecure")
    ]
    how = rng.choice(("recover", "restore"))
    run.log(f"{how}({survivor.name})")
    if how == "restore":
        shutil.rmtree(survivor.data)
    must_run(how, backup if how == "restore" else "--yes", "--min-revision=1", *survivor.line)
    survivor.start()
    wait_for("the new cluster has a leader", lambda: (survivor.status() or {}).get("state") == "leader")


def supersede(run):
    """The old members return in any order, some of them twice.  None may be elected, and all must be fenced for good.
    Then the operator goes back to the old cluster, which must have all of its data."""
    cluster, rng = run.cluster, seeded(run.seed, "supersede")
    survivor = rng.choice(cluster.data_nodes())
    old = [node for node in cluster.nodes if node is not survivor]
    if len(old) < 2:  # they are no majority
        return
    holder = next(node for node in old if not node.witness)
    content = lasting_keys(run, holder)
    found_cluster(run, rng, survivor)
    before = elections(old)
    for node in shuffled(rng, old + old[:1]):
        if node.running():
            node.kill()
        node.start()
        # A member that has not met the new cluster yet would rightly help to elect a leader.
        wait_for(
            f"{node.name} meets the new cluster", lambda node=node: "split" in (node.status() or {}).get("alarms", ())
        )
        time.sleep(rng.choice((0, 0.3)))
    for again in False, True:
        for node in old:
            if again:
                node.start()
            wait_for(f"{node.name} is fenced", lambda node=node: health_code(node) == "fenced", seconds=run.step_s)
        for node in old:
            node.stop()
        if not again:
            assert ask(survivor, "PUT", "/kv/new-cluster", {"value": ""}).status == 200
            survivor.kill()
    assert elections(old) == before, "the old cluster has elected a leader after it met the new one"
    for node in old:
        assert advice.paste(advice.logged(node)[-1]).stdout.startswith("resumed")
        node.start()
    wait_for("the old cluster has a leader", cluster.leader)
    wait_for(f"{holder.name} answers", holder.status)
    # The revision's jump ends a list that has begun before it.  A write waits for the jump.
    assert ask(holder, "DELETE", "/kv?prefix=absent/").status == 200
    assert lasting_keys(run, holder) == content, "the old cluster has lost data"
