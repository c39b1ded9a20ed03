"""The options of a chaos run's nodes.  Features that work alone can fail together, so each run draws its own set."""

import argparse
import contextlib
import os
import ssl
import subprocess

from support.chaos_cluster import seeded
from support.cluster import PROGRAM, ask
from support.otlp_collector import Collector


def holdfast(cluster, *words):
    return subprocess.run(
        [os.path.abspath(PROGRAM), *words], cwd=cluster.directory, check=True, capture_output=True, text=True
    ).stdout


def tls(cluster, _cleanup):
    """A cluster key between the nodes, and https for clients."""
    holdfast(cluster, "keygen", "cluster.key")
    holdfast(cluster, "cert", "init")
    # The copy of a drill listens on loopback, also if the members are in network namespaces.
    holdfast(cluster, "cert", "issue", "node", *{"127.0.0.1", *(node.host for node in cluster.slots)})
    cluster.tls = ssl.create_default_context(cafile=f"{cluster.directory}/ca.crt")
    return [
        f"--cluster-key-file={cluster.directory}/cluster.key",
        f"--tls-cert={cluster.directory}/node.crt",
        f"--tls-key={cluster.directory}/node.key",
    ]


def auth(cluster, _cleanup):
    holdfast(cluster, "keygen", "root.token")
    with open(f"{cluster.directory}/root.token", encoding="ascii") as file:
        cluster.token = file.read().strip()
    return ["--auth", f"--root-token-file={cluster.directory}/root.token"]


def audit(cluster, _cleanup):
    return [f"--audit-log={cluster.directory}/audit.log"]


def tracing(_cluster, cleanup):
    collector = cleanup.enter_context(Collector())
    cleanup.callback(collector.shutdown)
    return [f"--trace-collector={collector.url}", "--trace-rate=100000"]


def threads(_cluster, _cleanup):
    return ["--http-threads=2"]


def history(_cluster, _cleanup):
    """Compactions and sweeps all the time."""
    return ["--history-size=64KiB"]


def cache(_cluster, _cleanup):
    """The smallest write buffer: large entries are flushed in parts."""
    return ["--write-buffer=8MiB"]


ALL = {option.__name__: option for option in (tls, auth, audit, tracing, threads, history, cache)}


def draw(seed):
    rng = seeded(seed, "options")
    return [name for name in ALL if rng.random() < 0.5]


def named(text):
    names = [] if text == "none" else text.split(",")
    if not set(names) <= set(ALL):
        raise argparse.ArgumentTypeError(f"there are: none, {', '.join(ALL)}")
    return names


@contextlib.contextmanager
def applied(cluster, names):
    """Adds the options' flags to a cluster that has not started."""
    with contextlib.ExitStack() as cleanup:
        for name in names:
            cluster.extra += tuple(ALL[name](cluster, cleanup))
        yield


def admit_clients(cluster, leader):
    """With authentication, the clients get two ordinary tokens of one role, which the nodes check for each request."""
    if cluster.token is None:
        return
    role = {"permissions": [{"all": True, "access": "write"}]}
    response = ask(leader, "PUT", "/auth/roles/client", role)
    assert response.status < 300, response
    cluster.client_headers, cluster.teammate_headers = (new_client(leader, name) for name in ("client", "teammate"))


def new_client(leader, name):
    for number in range(10):  # a request whose response was lost may have taken the name
        response = ask(leader, "POST", "/auth/tokens", {"name": f"{name}{number}", "roles": ["client"]})
        if response.status != 409:
            break
    assert response.status < 300, response
    return {"authorization": f"Bearer {response.json()['token']}"}
