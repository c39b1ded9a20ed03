"""Writes the fixture of the version in configure.ac, which test_fixtures.py opens.

    tests/run tests/compatibility/make_fixture.py

The archive VERSION.tar.xz has the data directory of a node that was killed, a backup, the folder of a continuous
backup, and expected.json.  That file
records what was written, not what the node returned.
"""

import contextlib
import copy
import json
import os
import pathlib
import re
import sys
import tarfile

from support.auth import ROOT, expect_status, make_token, root_file
from support.cluster import PATIENT, TOP, Cluster, ask, holdfast
from support.commands import backup, output_of
from support.follower import Follower

# The data directory records this address.  The node listens on another, which the kernel chooses.
RAFT_ADDR = "localhost:9001"
LONG_KEY = "long/" + "0123456789" * 100
CENTURY_S = 100 * 365 * 24 * 3600


class Writer:
    """Writes to a node, and keeps a model of what it must contain."""

    def __init__(self, node):
        self.node, self.keys = node, {}
        self.expected = {
            "raft_addr": RAFT_ADDR,
            "compacted": 0,
            "history": [],
            "leases": {},
            "roles": {},
            "tokens": {},
            "users": {},
            "stored_results": [],
            "authors": {},
            "quotas": {},
            "role_limits": {},
        }

    def write(self, changes, lease=None, author=None):
        """One revision.  The value None deletes a key."""
        token = self.expected["tokens"][author]["token"] if author else ROOT
        with self.node.client(token=token) as db:
            revision = db.batch(
                [
                    holdfast.op.delete(key) if value is None else holdfast.op.put(key, value, lease=lease)
                    for key, value in changes.items()
                ]
            ).revision
        self.record(revision, changes, lease, author)

    def undo(self):
        """Undoes the last revision, which must have created its keys."""
        before, last = self.expected["history"][-2:]
        response = ask(self.node, "POST", "/revert", {"prefix": "app/", "undo": last["revision"]})
        self.record(expect_status(response, 200)["revision"], dict.fromkeys(last["keys"].keys() - before["keys"]))

    def record(self, revision, changes, lease=None, author=None):
        for key, value in changes.items():
            if author:
                self.expected["authors"][key] = author
            old = self.keys.pop(key, {"create_revision": revision, "version": 0})
            if value is not None:
                self.keys[key] = {
                    "value": value,
                    "revision": revision,
                    "create_revision": old["create_revision"],
                    "version": old["version"] + 1,
                    "lease": lease,
                }
        self.expected["history"].append({"revision": revision, "keys": dict(self.keys)})

    def compact(self):
        del self.expected["history"][:-1]
        self.expected["compacted"] = self.expected["history"][0]["revision"]
        with self.node.client() as db:
            db.compact(self.expected["compacted"])

    def store_result(self, status, method, path, body, author=None):
        """Sends a request with an idempotency key, and records the response that a retry must get."""
        separator = "&" if "?" in path else "?"
        request = [
            method,
            f"{path}{separator}idempotency_window=1h",
            body,
            f"request-{len(self.expected['stored_results'])}",
        ]
        if author:
            request.append({"Authorization": f"Bearer {self.expected['tokens'][author]['token']}"})
        response = ask(self.node, *request)
        self.expected["stored_results"].append(
            {"request": request, "status": status, "body": expect_status(response, status)}
        )
        return response.json()

    def store_results_of_keys(self):
        """One stored result has each kind of step, one is a failure, and one belongs to a team.  The keys end up as
        they were."""
        steps = [
            {"type": "set", "key": "tmp/a", "value": "1"},
            {"type": "add", "key": "tmp/n", "by": 5, "max": 9},
            {"type": "append", "prefix": "tmp/jobs/", "value": "job"},
            {"type": "pop", "prefix": "tmp/jobs/"},
            {"type": "get", "key": "app/config"},
            {"type": "delete_prefix", "prefix": "tmp/"},
        ]
        result = self.store_result(200, "POST", "/txn", {"if": [{"key": "app/config", "exists": True}], "then": steps})
        self.expected["history"].append({"revision": result["revision"], "keys": dict(self.keys)})
        self.store_result(412, "PUT", "/kv/app/config?if_revision=0", {"value": "refused"})
        self.store_result(412, "PUT", "/kv/app/config?if_revision=0", {"value": "refused"}, author="app")

    def grant_lease(self):
        lease = self.store_result(201, "POST", "/leases", {"ttl": f"{CENTURY_S}s"})["lease"]
        self.expected["leases"][lease] = CENTURY_S * 1000
        return lease

    def set_quota(self, prefix, max_keys, max_bytes):
        limits = self.expected["quotas"][prefix] = {"max_keys": max_keys, "max_bytes": max_bytes}
        assert ask(self.node, "PUT", f"/quotas/{prefix}", limits).status in (200, 201)

    def add_identity(self, name, permission, **limits):
        expect_status(ask(self.node, "PUT", f"/auth/roles/{name}", {"permissions": [permission], **limits}), 201)
        self.expected["role_limits"][name] = limits
        self.expected["roles"][name] = [permission]
        self.expected["tokens"][name] = {"roles": [name], "token": make_token(self.node, name, name)["token"]}

    def add_user(self, name, role):
        """A user has a password, and is created through etcd's API."""
        password = f"password of {name}"
        expect_status(ask(self.node, "POST", "/v3/auth/user/add", {"name": name, "password": password}), 200)
        expect_status(ask(self.node, "POST", "/v3/auth/user/grant", {"user": name, "role": role}), 200)
        self.expected["users"][name] = {"roles": [role], "password": password}


def write_flushed(writer):
    writer.write({"app/config": "compacted", "app/forgotten": "compacted"})
    writer.write({"app/config": "one", "app/forgotten": None, "app/deleted": "soon gone", "app/again": "first life"})
    writer.compact()
    writer.write({"app/config": "two", "app/empty": "", "app/größe": "\0\n€", "app/large": "several pages " * 1000})
    writer.write({"app/deleted": None, "app/again": None})
    writer.write({"app/again": "second life", LONG_KEY + "a": "one", LONG_KEY + "b": "one"})
    writer.write({"workers/a": "up", LONG_KEY + "a": "leased"}, writer.grant_lease())
    writer.add_identity("app", {"prefix": "app/", "access": "write"}, rate=1000, bytes=10 << 20)
    writer.add_user("alice", "app")
    writer.store_results_of_keys()
    writer.set_quota("app/", 100, 1 << 30)
    writer.write({"app/signed": "by a team"}, author="app")
    writer.write({f"app/many/{i}": "" for i in range(9)}, author="app")  # A large revision stores its author apart.


def write_unflushed(writer):
    writer.write({"app/config": "three", "app/new": "only in the log"})
    writer.write({"app/empty": None, LONG_KEY + "b": None, LONG_KEY + "c": "only in the log"})
    writer.write({"workers/b": "up"}, writer.grant_lease())
    writer.add_identity("reader", {"key": "app/config", "access": "read"}, rate=500)
    writer.set_quota("workers/", 10, 1 << 20)
    writer.write({"app/signed-later": "only in the log"}, author="app")
    writer.write({"app/undone": "only in the log"})
    writer.undo()


@contextlib.contextmanager
def following(cluster):
    """The continuous backup saves all that is written in the block."""
    node = cluster.nodes[0]
    with Follower(f"{cluster.directory}/folder", [node], f"--token-file={root_file(cluster)}") as follower:
        follower.wait_following()
        yield
        follower.wait_saved(node.status()["revision"])
        follower.stop()


def fill(cluster):
    """Leaves `data`, `backup` and `folder` in the cluster's directory; returns what each contains."""
    node, cluster.token = cluster.nodes[0], ROOT
    cluster.extra = (
        f"--raft-addr={RAFT_ADDR}",
        f"--raft-listen={node.raft_addr}",
        "--flush-interval=60s",
        "--auth",
        f"--root-token-file={root_file(cluster)}",
    )
    writer = Writer(cluster.start().wait_leader())
    with following(cluster):
        write_flushed(writer)
    taken = backup(node, f"{cluster.directory}/backup", f"--token-file={root_file(cluster)}")
    assert taken.returncode == 0, taken.stderr
    flushed = copy.deepcopy(writer.expected)
    assert node.stop() == 0
    cluster.start().wait_leader()
    with following(cluster):
        write_unflushed(writer)
    node.kill()
    state = output_of("inspect", "state", f"--data-dir={cluster.directory}/data", f"--id={node.name}")
    assert "app/again" in state and "app/new" not in state, f"only the first writes must be in the state:\n{state}"
    return {"backup": flushed, "data": writer.expected, "folder": writer.expected}


def without_owner(member):
    member.uid, member.gid, member.uname, member.gname, member.mtime = 0, 0, "", "", 0
    return member


def main():
    top = pathlib.Path(TOP)
    version = re.search(r"AC_INIT\(\[holdfast\], \[(.*?)\]", (top / "configure.ac").read_text("utf-8"))[1]
    path = pathlib.Path(__file__).with_name(f"{version}.tar.xz")
    if path.exists() and f"\n{version}, not yet released\n" not in (top / "NEWS").read_text("utf-8"):
        sys.exit(f"NEWS says that {version} is released, so its fixture stays: raise the version in configure.ac")
    cluster = Cluster(1, environment=PATIENT)
    try:
        pathlib.Path(cluster.directory, "expected.json").write_text(json.dumps(fill(cluster), indent=1), "utf-8")
        with tarfile.open(path, "w:xz") as archive:
            for name in "expected.json", "backup", "data", "folder":
                archive.add(os.path.join(cluster.directory, name), name, filter=without_owner)
    except BaseException:
        cluster.keep = True
        cluster.print_logs()
        raise
    finally:
        cluster.close()
    print(f"{path}: {path.stat().st_size} bytes")


if __name__ == "__main__":
    main()
