"""Three nodes with TLS and tokens."""

import contextlib
import ssl

from programs import run

from support.auth import ROOT, root_file
from support.cluster import HANG_S, PROGRAM
from support.secure_cluster import SecureCluster


@contextlib.contextmanager
def secured_cluster():
    """Its directory has the authority ca.crt."""
    cluster = SecureCluster(3, lambda node: flags)
    flags = [
        f"--tls-cert={cluster.path('node.crt')}",
        f"--tls-key={cluster.path('node.key')}",
        f"--root-token-file={root_file(cluster)}",
        "--auth",
    ]
    cluster.make("cert", "init", ".")
    cluster.make("cert", "issue", "node", "127.0.0.1")
    cluster.tls, cluster.token = ssl.create_default_context(cafile=cluster.path("ca.crt")), ROOT
    with cluster:
        cluster.wait_ready()
        yield cluster


def urls(cluster):
    return [f"https://{node.http_addr}" for node in cluster.nodes]


def administer(cluster, *words):
    """The output of a holdfast command that root runs."""
    return run(
        PROGRAM,
        *words,
        f"--endpoints={','.join(urls(cluster))}",
        f"--cacert={cluster.path('ca.crt')}",
        f"--token-file={root_file(cluster)}",
        f"--timeout={HANG_S}s",
    )


def create_token(cluster, name, *permissions):
    administer(cluster, "role", "set", name, *permissions)
    return administer(cluster, "token", "create", name, f"--role={name}").strip()
