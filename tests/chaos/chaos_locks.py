"""Clients that compete for one lock during chaos: through REST, etcd's Lock service, and the recipe of etcd's clients.

A client holds the lock from the response until it sends the release, but no longer than its lease was promised.  No two
such times may overlap, and the fencing tokens must grow.  Requests are retried on other nodes, so copies of them meet.
Another client renews leases at all nodes: none may end early, and none may be renewed after its revocation.

Further clients share a second lock, each time with another limit; etcd's have the limit 1.  The lock must never have
more holders than any of them has allowed.  No clock decides that: a client reads the queue once it has the lock, and
counts as a holder from the revision of that read for as long as its key exists.
"""

import base64
import collections
import contextlib
import http.client
import itertools
import json
import threading
import time

from support.chaos_checker import Checker
from support.chaos_cluster import seeded
from support.cluster import HANG_S, wait_for

NAME = "leased/lock"  # the run waits until the keys under leased/ have expired
SHARED = "leased/shared"
LIMITS, EQUAL_LIMIT = (1, 2, 2, 3, 3), 2
TTL_MAX_S = 60
Hold = collections.namedtuple("Hold", "begin end token api")
# `queue` has the key and the create revision of each entry at `revision`, which was read after the lock was granted.
Share = collections.namedtuple("Share", "entry limit api revision queue")


def b64(text):
    return base64.b64encode(text.encode()).decode()


class Failed(Exception):
    """The client starts again with a new lease."""


class LeaseHolder(threading.Thread):
    """Calls `attempt` again and again.  Its leases and timeouts grow with the time that requests take."""

    def __init__(self, pool, rng):
        super().__init__(daemon=True)
        self.pool, self.rng, self.ttl = pool, rng, None
        self.connections = {}  # by slot
        self.is_busy = False

    def attempt(self):
        raise NotImplementedError

    def run(self):
        while self.pool.goes_on_after(self.pool.pause_s):
            self.ttl = min(round(2 + 20 * self.pool.request_s()), TTL_MAX_S)
            self.is_busy = True
            with contextlib.suppress(Failed):
                if not self.pool.is_paused:
                    self.attempt()
            self.is_busy = False
        for connection in self.connections.values():
            connection.close()

    def request(self, node, *request):
        """Keeps the connection, because a TLS handshake costs much more than a request.  None: no response."""
        connection = self.connections.pop(node.number, None) or node.connect()
        connection.http.timeout = self.rng.uniform(0.1, 0.5) * self.ttl
        if connection.http.sock:
            connection.http.sock.settimeout(connection.http.timeout)
        try:
            response = connection.request(*request)
        except (OSError, http.client.HTTPException):
            connection.close()
            return None
        self.connections[node.number] = connection
        return response

    def send(self, method, path, body=None, headers=None, tries=3, identities=None):
        """The tries take the headers in `identities` in turn."""
        cluster = self.pool.cluster
        for _, identity in zip(range(tries), itertools.cycle(identities or [cluster.client_headers])):
            response = self.request(
                self.rng.choice(cluster.data_nodes()),
                method,
                path,
                body and json.dumps(body),
                {**identity, **(headers or {})},
            )
            if response is not None:
                if response.status < 300:
                    return response.json()
                if response.status < 500:
                    break
            if self.pool.ended.wait(0.05):
                break
        raise Failed


class Contender(LeaseHolder):
    lock, limit = NAME, 1

    def __init__(self, pool, api, rng):
        super().__init__(pool, rng)
        self.api, self.lease = api, None

    def etcd(self, path, **fields):
        return self.send("POST", "/v3/" + path, fields)

    def grant(self):
        """Returns the candidate's key.  Some ids have fewer than 16 digits."""
        self.lease = self.rng.getrandbits(63)
        # A late copy could grant the id again after the lease's end, as in etcd.  A keepalive would then prove nothing.
        self.send("POST", "/v3/lease/grant", {"ID": str(self.lease), "TTL": self.ttl}, tries=1)
        return b64(f"{self.lock}/{self.lease:x}")

    def read_queue(self):
        """Returns the revision, and the create revision of each key."""
        page = self.etcd("kv/range", key=b64(self.lock + "/"), range_end=b64(self.lock + "0"))
        return int(page["header"]["revision"]), {kv["key"]: int(kv["create_revision"]) for kv in page.get("kvs", ())}

    # ---- each of these acquires the lock, and returns its token

    def rest(self):
        wait_ms = self.rng.choice((100, 1000 * self.ttl))
        held = self.send(
            "POST",
            f"/locks/{self.lock}?ttl={self.ttl}s&limit={self.limit}&wait={wait_ms}ms",
            headers={"Idempotency-Key": f"{self.rng.getrandbits(64):x}"},
        )
        self.lease = int(held["lease"], 16)
        return held["token"]

    def service(self):
        key = self.grant()
        self.etcd("lock/lock", name=b64(self.lock), lease=str(self.lease))
        # Without the key there is no token, but the client has the lock if its lease lives.
        return next((int(kv["create_revision"]) for kv in self.etcd("kv/range", key=key).get("kvs", ())), 0)

    def recipe(self):
        key = self.grant()
        self.etcd("kv/put", key=key, lease=str(self.lease))
        while self.pool.goes_on_after(0.05):
            _, positions = self.read_queue()
            if key not in positions:
                break
            if positions[key] == min(positions.values()):
                return positions[key]
        raise Failed

    def hold(self):
        token, begin = getattr(self, self.api)(), time.monotonic()
        self.send("POST", f"/leases/{self.lease:016x}/keepalive")
        self.pool.ended.wait(self.rng.uniform(0, 0.2))
        self.pool.holds.append(Hold(begin, min(time.monotonic(), begin + self.ttl), token, self.api))

    def attempt(self):
        self.lease = None
        with contextlib.suppress(Failed):
            self.hold()
        if self.lease is not None:
            self.send("DELETE", f"/leases/{self.lease:016x}")


class Sharer(Contender):
    lock = SHARED

    def __init__(self, pool, apis, rng):
        super().__init__(pool, None, rng)
        self.apis = apis

    def hold(self):
        if self.pool.mixes_limits:
            self.api = self.rng.choice(self.apis)
            self.limit = self.rng.choice(LIMITS) if self.api == "rest" else 1
        else:
            self.api, self.limit = "rest", EQUAL_LIMIT
        token = getattr(self, self.api)()
        revision, queue = self.read_queue()
        entry = b64(f"{self.lock}/{self.lease:x}"), token
        self.pool.shares.append(Share(entry, self.limit, self.api, revision, frozenset(queue.items())))
        self.pool.ended.wait(self.rng.uniform(0, 0.2))


def holders_together(shares):
    """Yields revisions of the shared lock, each with the clients that are known to have held it then."""
    by_entry = {share.entry: share for share in shares}
    for share in shares:
        granted = (by_entry[entry] for entry in share.queue if entry in by_entry)
        yield share.revision, [each for each in granted if each.revision <= share.revision]


def excess_holders(shares):
    for revision, holders in holders_together(shares):
        if any(len(holders) > each.limit for each in holders):
            names = sorted((each.entry[1], each.api, each.limit) for each in holders)
            yield f"at revision {revision} the shared lock had too many holders (token, API, limit): {names}"


class Renewer(LeaseHolder):
    def keepalive(self, node, lease):
        """The status, or None."""
        response = self.request(node, "POST", f"/leases/{lease}/keepalive", None, self.pool.cluster.client_headers)
        return response and response.status

    def attempt(self):
        promised_until = time.monotonic() + self.ttl
        lease = self.send("POST", "/leases", {"ttl": f"{self.ttl}s"})["lease"]
        for _ in range(self.rng.randrange(1, 20)):
            node, sent = self.rng.choice(self.pool.cluster.data_nodes()), time.monotonic()
            status = self.keepalive(node, lease)
            if status == 404 and time.monotonic() < promised_until:
                self.pool.lease_problems.append(f"{node.name} says that the lease {lease} has ended early")
            if status == 404 or not self.pool.goes_on_after(self.pool.pause_s):
                return
            if status == 200:
                promised_until = sent + self.ttl
                self.pool.renewals += 1
        self.send("DELETE", f"/leases/{lease}")
        for node in self.pool.cluster.data_nodes():
            if self.keepalive(node, lease) == 200:
                self.pool.lease_problems.append(f"{node.name} has renewed the lease {lease} after its revocation")


class Locks(Checker):
    """with Locks(cluster, seed, slowdown, request_s) as locks: ...; locks.problems()

    Without `mixes_limits`, only REST takes the shared lock, with one limit, as a cluster of 0.2.0 requires."""

    APIS = "rest", "rest", "service", "recipe"
    SHARERS = ["rest"], ["rest"], ["rest"], ["service", "recipe"]

    def __init__(self, cluster, seed, slowdown, request_s, mixes_limits=True):
        super().__init__(cluster)
        self.holds, self.pause_s, self.request_s = [], 0.02 * slowdown, request_s
        self.threads = [Contender(self, api, seeded(seed, f"contender {i}")) for i, api in enumerate(self.APIS)]
        self.threads.append(Renewer(self, seeded(seed, "renewer")))
        self.threads += [Sharer(self, apis, seeded(seed, f"sharer {i}")) for i, apis in enumerate(self.SHARERS)]
        self.shares, self.mixes_limits = [], mixes_limits
        self.renewals, self.lease_problems = 0, []

    def wait_for_each_api(self, since):
        def served():
            return {hold.api for hold in self.holds if hold.begin > since}

        wait_for(
            "each API gets the lock after healing",
            lambda: served() == set(self.APIS),
            seconds=HANG_S + 200 * self.cluster.commit_s,
            progress=served,
        )

    def wait_for_sharing(self):
        """Or the check of the shared lock would prove nothing."""

        def seen():
            shares = self.shares.copy()
            is_shared = any(len(holders) > 1 for _, holders in holders_together(shares))
            return {share.api for share in shares} | ({"together"} if is_shared else set())

        wanted = {"together", *(self.APIS if self.mixes_limits else ())}
        wait_for(
            "each API gets the shared lock, and clients hold it together",
            lambda: seen() >= wanted,
            seconds=HANG_S + 200 * self.cluster.commit_s,
            progress=seen,
        )

    @contextlib.contextmanager
    def paused(self):
        self.is_paused = True
        try:
            wait_for("the clients of the locks pause", lambda: not any(each.is_busy for each in self.threads))
            yield
        finally:
            self.is_paused = False

    def problems(self):
        yield from self.lease_problems
        yield from excess_holders(self.shares)
        for earlier, later in itertools.pairwise(sorted(self.holds)):
            if later.begin < earlier.end:
                yield f"the lock had two holders: {earlier} and {later}"
            elif later.token <= earlier.token:
                yield f"the fencing token did not grow: {earlier} and {later}"
