"""Checks that a node which says that it is ready serves a read, once the faults have been unchanged for a while.

A node needs time to notice a fault.  So the faults stay until /readyz and a read agree on every node, several times in
a row.  Only a node that keeps claiming to be ready while its reads fail is a problem."""

import http.client
import time

from chaos_faults import ELECTION_S
from chaos_members import ATTEMPT_S

SERVED, UNREADY = "ready nodes served a read", "nodes were not ready"
AGREEMENTS = 3  # in a row, because a single one may fall into an election


def is_ready(node):
    try:
        return node.request("GET", "/readyz", timeout=ATTEMPT_S).status == 200
    except (OSError, http.client.HTTPException):
        return False


def failure_to_read(node, waited_s):
    seconds = 1 + 8 * node.cluster.commit_s + waited_s / 10
    try:
        response = node.get("probe", f"?timeout={seconds:.1f}s", timeout=seconds + 1)
        return None if response.status in (200, 404) else repr(response)
    except (OSError, http.client.HTTPException) as error:
        return repr(error)


def expect_ready_nodes_to_read(run):
    """Returns the nodes that have served a read."""
    cluster, begun = run.cluster, time.monotonic()
    agreements = waited = 0
    while agreements < AGREEMENTS:
        time.sleep(ELECTION_S / AGREEMENTS)
        running = [node for node in cluster.running() if not node.witness]
        ready = [node for node in running if is_ready(node)]
        failures = {node.name: failure for node in ready if (failure := failure_to_read(node, waited))}
        agreements = 0 if failures else agreements + 1
        waited = time.monotonic() - begun
        if failures and waited > run.step_s:
            run.problem(
                f"the faults have been unchanged for {waited:.0f} s, but nodes pass /readyz and fail a read: {failures}"
            )
            return []
    run.count(SERVED, len(ready))
    run.count(UNREADY, len(running) - len(ready))
    return ready
