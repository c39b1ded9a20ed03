"""Adds nodes to a running cluster and waits for its membership."""
import os

from support.cluster import Node, wait_for


class Joiner(Node):
    """A node that joins with --join."""

    def __init__(self, cluster, name, *extra):
        super().__init__(cluster, name, cluster.ports.take(), cluster.ports.take())
        # The flags name the current members, and stay the same across restarts.
        self.line = [f"--id={name}", f"--raft-addr={self.raft_addr}", f"--http-addr={self.http_addr}",
                     f"--join={','.join(n.raft_addr for n in cluster.nodes)}",
                     f"--data-dir={os.path.join(cluster.directory, 'data')}", *extra]

    def flags(self):
        return self.line


def members(cluster):
    """Maps name to role, from the leader; None without a leader."""
    for node in cluster.running():
        try:
            response = node.request("GET", "/cluster/members", timeout=3.0)
            if response.status == 200 and response.json()["from_leader"]:
                return {m["name"] or m["raft_addr"]: m["role"] for m in response.json()["members"]}
        except (OSError, ValueError, KeyError):
            pass
    return None


def wait_members(cluster, voters, seconds=30.0):
    """Waits until exactly these nodes are members, all of them voters."""
    def as_wanted():
        found = members(cluster)
        return found is not None and sorted(found) == sorted(voters) and \
            all(role in ("leader", "voter") for role in found.values())
    try:
        wait_for(f"the members are {voters}", as_wanted, seconds)
    except AssertionError as problem:
        raise AssertionError(f"{problem}; they are {members(cluster)}") from None
