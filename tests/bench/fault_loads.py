"""Steady puts from etcd's `benchmark` program while nodes pause or die: the last rows of etcd_table.py.

A result counts the `puts`, those that `failed`, and the revisions that were `applied`.  Each put makes one revision, so
more revisions than puts would prove that one was applied twice.  `slowest_ms` is the time of the slowest put that
succeeded.
"""

import contextlib
import random
import signal
import statistics
import threading
import time

from go_loads import run_benchmark

RATE = 200
PAUSE_S = 0.2, 0.6  # as under a limit on processor time
BETWEEN_PAUSES_S = 0.6
PUTS_WITH_PAUSES = 4000
KILLS = 20
BEFORE_KILL_S, AFTER_KILL_S = 1, 1


def steady_puts(cluster, args, urls, puts):
    words = [
        "--clients=64",
        f"--conns={len(urls)}",
        "put",
        "--key-size=32",
        "--val-size=256",
        "--key-space-size=100000",
        f"--rate={RATE}",
        f"--total={puts}",
    ]
    result = run_benchmark(cluster, args, words, puts, urls, may_fail=True)
    return {"puts": puts, "failed": result["failed"], "slowest_ms": result["slowest_ms"]}


@contextlib.contextmanager
def beside(work):
    """Runs `work` in a thread.  Its argument is an event that is set when the block has ended."""
    ended = threading.Event()
    thread = threading.Thread(target=work, args=(ended,))
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def pauses(cluster, args):
    """About once a second, a random node stands still.  The clients use all nodes."""

    def pause_nodes(ended):
        chance = random.Random(1)
        while not ended.wait(BETWEEN_PAUSES_S):
            process = chance.choice(cluster.processes)
            process.send_signal(signal.SIGSTOP)
            time.sleep(chance.uniform(*PAUSE_S))
            process.send_signal(signal.SIGCONT)

    before = cluster.revision()
    with beside(pause_nodes):
        result = steady_puts(cluster, args, cluster.urls, PUTS_WITH_PAUSES // args.shrink)
    return {**result, "applied": cluster.revision() - before}


def kills(cluster, args):
    """The leader gets kill -9, again and again, while the clients use the other nodes.  `slowest_ms` is the median over
    the kills."""

    def kill_leader(_ended):
        time.sleep(BEFORE_KILL_S)
        cluster.kill(leader)

    before = latest = cluster.revision()
    runs = []
    for _ in range(max(1, KILLS // args.shrink)):
        leader, survivors = cluster.await_leader(), cluster.followers()
        with beside(kill_leader):
            runs.append(steady_puts(cluster, args, survivors, RATE * (BEFORE_KILL_S + AFTER_KILL_S)))
        cluster.start(leader)
        latest = cluster.revision()
    return {
        "puts": sum(run["puts"] for run in runs),
        "failed": sum(run["failed"] for run in runs),
        "applied": latest - before,
        "slowest_ms": statistics.median(run["slowest_ms"] for run in runs),
    }
