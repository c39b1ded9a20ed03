"""etcd's own programs, from Debian's packages."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
import unittest

from support.cluster import HANG_S, Cluster, Ports, wait_for

STEADY = "--timeout=60s", "--election-timeout=5000-10000ms"
GOPATH = "/usr/share/gocode"
SOURCE = f"{GOPATH}/src/go.etcd.io/etcd"


def need(*programs):
    for program in programs:
        if shutil.which(program) is None:
            raise unittest.SkipTest(f"{program} is not installed")


def go_build(name, folder, *command):
    """The path of a program from etcd's source; it is compiled once, into the build folder."""
    need("go")
    if not os.path.isdir(SOURCE):
        raise unittest.SkipTest("golang-etcd-server-dev is not installed")
    path = os.path.abspath(os.path.join(os.environ.get("top_builddir", "."), "tests/api/etcd", name))
    if not os.path.exists(path):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        subprocess.run(
            ["go", *command, "-o", path],
            cwd=os.path.join(SOURCE, folder),
            check=True,
            env={**os.environ, "GO111MODULE": "off", "GOPATH": GOPATH},
        )
    return path


def isolated(*command):
    """The command in namespaces of its own: it may use fixed ports, and leaves no process."""
    need("unshare", "ip")
    unshare = [
        "unshare",
        *(["--map-root-user"] if os.getuid() != 0 else []),
        "--net",
        "--pid",
        "--kill-child",
        "sh",
        "-c",
        'ip link set lo up && "$@"',
        "sh",
    ]
    tried = subprocess.run([*unshare, "true"], capture_output=True, text=True, check=False)
    if tried.returncode != 0:
        raise unittest.SkipTest(f"no namespaces: {tried.stderr.strip()}")
    return [*unshare, *command]


class Etcdctl:
    """etcdctl for one endpoint."""

    def __init__(self, url, *flags):
        need("etcdctl")
        self.url = url
        self.command = [
            "etcdctl",
            f"--endpoints={url}",
            "--dial-timeout=60s",
            "--command-timeout=60s",
            "--keepalive-time=0",
            *flags,
        ]

    def run(self, *words, stdin=""):
        return subprocess.run(
            [*self.command, *words], input=stdin, capture_output=True, errors="replace", timeout=HANG_S, check=False
        )

    def __call__(self, *words, stdin=""):
        ran = self.run(*words, stdin=stdin)
        assert ran.returncode == 0, f"etcdctl {words} failed: {ran.stderr}"
        return ran.stdout

    def json(self, *words):
        return json.loads(self(*words, "-w", "json"))

    def wait_ready(self):
        wait_for(f"{self.url} serves reads", lambda: self.run("get", "a").returncode == 0)
        return self


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def real_etcd(*flags, scheme="http"):
    """The client URL of an etcd that is starting."""
    need("etcd")
    with contextlib.closing(Ports()) as ports, tempfile.TemporaryDirectory() as folder:
        url, peer = f"{scheme}://127.0.0.1:{ports.take()}", f"http://127.0.0.1:{ports.take()}"
        with running(
            [
                "etcd",
                "--name=node1",
                f"--data-dir={folder}",
                "--unsafe-no-fsync",
                f"--listen-client-urls={url}",
                f"--advertise-client-urls={url}",
                f"--listen-peer-urls={peer}",
                f"--initial-advertise-peer-urls={peer}",
                f"--initial-cluster=node1={peer}",
                "--bcrypt-cost=4",
                *flags,
            ],
            stderr=subprocess.DEVNULL,
        ):
            yield url


@contextlib.contextmanager
def single_node(*flags):
    """An empty cluster whose leader cannot change, and whose requests outlast a busy machine."""
    with Cluster(1, *STEADY, *flags) as cluster:
        cluster.wait_leader()
        yield cluster.nodes[0]
