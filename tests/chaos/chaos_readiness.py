"""Checks that a node which says that it is ready serves a read, once the faults have been unchanged for a while.

A node needs time to notice a fault.  So the faults stay until /readyz and a read agree on every node, several times in a row.
Only a node that keeps claiming to be ready while its reads fail is a problem."""
import http.client
import time

from chaos_faults import ELECTION_S
from support.cluster import PATIENCE

SERVED, UNREADY = "ready nodes served a read", "nodes were not ready"
AGREEMENTS = 3 # in a row, because a single one may fall into an election
NOTICE_S = 20 # a node reports after about 6 s that it lags, and may first need 5 s to give up a silent connection


def is_ready(node):
    try:
        return node.request("GET", "/readyz", timeout=2).status == 200
    except (OSError, http.client.HTTPException):
        return False


def failure_to_read(node):
    seconds = 1 + 8 * node.cluster.commit_s
    try:
        response = node.get("probe", f"?timeout={seconds * PATIENCE:.1f}s", timeout=seconds + 1)
        return None if response.status in (200, 404) else repr(response)
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def expect_ready_nodes_to_read(run):
    cluster, begun = run.cluster, time.monotonic()
    agreements = 0
    while agreements < AGREEMENTS:
        time.sleep(ELECTION_S / AGREEMENTS)
        running = [node for node in cluster.running() if not node.witness]
        ready = [node for node in running if is_ready(node)]
        failures = {node.name: failure for node in ready if (failure := failure_to_read(node))}
        agreements = 0 if failures else agreements + 1
        waited = time.monotonic() - begun
        if failures and waited > NOTICE_S * PATIENCE + 20 * cluster.commit_s:
            run.problem(f"the faults have been unchanged for {waited:.0f} s, but nodes pass /readyz and fail a read: {failures}")
            return
    run.count(SERVED, len(ready))
    run.count(UNREADY, len(running) - len(ready))
