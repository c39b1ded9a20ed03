"""Adds nodes to a running cluster, waits for its members, and chooses its leader."""

import json
import os

from support.cluster import HANG_S, CatchUpProgress, Node, wait_for

MEMBERS_MAX = 16  # --join takes no more addresses, and a cluster's nodes include the replaced ones


class Joiner(Node):
    """A node that joins with --join."""

    def __init__(self, cluster, name, *extra):
        super().__init__(cluster, name, cluster.ports.take(), cluster.ports.take())
        self.witness = "--witness" in extra
        # The flags name the current members, and stay the same across restarts.
        self.line = [
            f"--id={name}",
            f"--raft-addr={self.raft_addr}",
            f"--http-addr={self.http_addr}",
            f"--join={','.join(n.raft_addr for n in cluster.nodes[-MEMBERS_MAX:])}",
            f"--data-dir={os.path.join(cluster.directory, 'data')}",
            *extra,
        ]

    def flags(self):
        return self.line


def members(cluster):
    """Maps name to role, from the leader; None without a leader."""
    for node in cluster.running():
        try:
            response = node.request("GET", "/cluster/members", timeout=3.0 if node.may_hang() else HANG_S)
            if response.status == 200 and response.json()["from_leader"]:
                return {m["name"] or m["raft_addr"]: m["role"] for m in response.json()["members"]}
        except (OSError, ValueError, KeyError):
            pass
    return None


def wait_members(cluster, voters):
    """Waits until exactly these nodes are members, all of them voters, and those that run answer."""

    def as_wanted():
        found = members(cluster)
        return (
            found is not None
            and sorted(found) == sorted(voters)
            and all(role in ("leader", "voter", "witness") for role in found.values())
            and all(node.status() for node in cluster.running() if node.name in voters)
        )

    try:
        wait_for(f"the members are {voters}", as_wanted, progress=CatchUpProgress(cluster))
    except AssertionError as problem:
        raise AssertionError(f"{problem}; they are {members(cluster)}") from None


def wait_stored(cluster):
    """Every running node has on its disk what is in the leader's log now.  A node may apply an entry before that."""
    last = cluster.wait_leader().status()["log_last_index"]
    addresses = {node.raft_addr for node in cluster.running() if not node.witness}

    def stored():
        info = cluster.wait_leader().request("GET", "/cluster/info").json()
        return info.get("from_leader") and all(
            (member["match_index"] or 0) >= min(last, info["log_last_index"])
            for member in info["members"]
            if member["raft_addr"] in addresses
        )

    wait_for("every node has stored the leader's log", stored)


def settle(cluster):
    """Waits until all members have announced their names, and have stored and applied the whole log.  Returns the
    leader and then its followers."""
    cluster.wait_ready()
    wait_members(cluster, [node.name for node in cluster.running()])
    wait_stored(cluster)
    cluster.wait_applied()
    leader = cluster.wait_leader()
    return [leader, *(node for node in cluster.running() if node is not leader)]


def lead(cluster, node):
    """Makes this node the leader.  A transfer may time out."""

    def leads():
        leader = cluster.wait_leader()
        if leader is not node:
            leader.request("POST", "/cluster/leader", json.dumps({"to": node.name}))
        return cluster.leader() is node

    wait_for(f"{node.name} leads", leads, every=0.1)


def calls_back(node):
    """The raft addresses of the members that call this node back, each with the step at which its own dial fails."""
    return {
        link["raft_addr"]: link["step"] for link in (node.status() or {}).get("unreachable", []) if link["calls_back"]
    }


def health_code(node):
    """Why the node is not healthy, as /health says it; None if it is healthy or does not answer."""
    try:
        return node.request("GET", "/health?timeout=100ms").json().get("code")
    except OSError:
        return None


def wait_fenced(node):
    wait_for(f"{node.name} is fenced", lambda: health_code(node) == "fenced", every=0.1)
