"""Waits for the states of a cluster with a witness."""

from support.cluster import wait_for


def wait_redundant(cluster):
    """Any member may fail now.  Returns the running nodes with data, the leader first."""

    def redundant():
        leader = cluster.wait_announced()
        nodes = [node for node in cluster.data_nodes() if node.running()]
        statuses = [node.status() for node in nodes]
        return all(
            status and not status["fewer_copies_ms"] and len(status["can_lead"]) == len(nodes) for status in statuses
        ) and sorted(nodes, key=lambda node: node is not leader)

    return wait_for("writes have all their copies", redundant, every=0.1)


def wait_fewer_copies(node):
    wait_for(f"{node.name} reports fewer copies", lambda: (node.status() or {}).get("fewer_copies_ms"), every=0.1)


def wait_probe(node, path, status=200):
    wait_for(
        f"{path} of {node.name} is {status}",
        lambda: node.status() and node.request("GET", path).status == status,
        every=0.05,
    )
