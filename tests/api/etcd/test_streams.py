#!/usr/bin/env python3
"""The same conversations on streams with a real etcd and with Holdfast: every message must be the same.

A conversation is a generator that yields what it receives."""

import contextlib
import random
import unittest

from support import grpc_client as g
from support import ram_disk
from support.cluster import SEED, main
from support.etcd_auth import TABLE
from support.etcd_programs import Etcdctl, real_etcd, single_node

STEPS = 300
KEYS = b"a", b"ab", b"b", b"c"
MARK = b"0"  # in no range that begins with one of those
NOPUT, NODELETE = 0, 1
LOGIN = TABLE["Authenticate"][0]._replace(response="LoginResponse")
RESIGN = TABLE["Resign"][0]._replace(response="Done")

setUpModule = ram_disk.use_in_module


def receive(stream):
    """The next message, with the revision for its header; or the status."""
    try:
        message = stream.receive()
    except g.Status as status:
        return status.args
    return {**message, "header": message["header"].get("revision")}


def create(stream, **request):
    return receive(stream.send(create_request=request))


def put(channel, key, **metadata):
    return receive(channel.open(g.PUT, **metadata).send(key=key).end())["header"]


def administer(channel, method, metadata=None, **request):
    channel.open(TABLE[method][0]._replace(response="Done"), **metadata or {}).send(**request).end().receive()


def drain(channel, stream):
    """The messages that are due.  An event follows them all, for a watcher that exists only meanwhile."""
    messages = [create(stream, key=MARK, watch_id=999)]
    while not messages[-1].get("created"):
        messages.append(receive(stream))
    put(channel, MARK)
    while messages[-1].get("watch_id") != 999 or "events" not in messages[-1]:
        messages.append(receive(stream))
    messages.append(receive(stream.send(cancel_request={"watch_id": 999})))
    return sorted(messages, key=lambda message: message.get("watch_id", 0))


# ---- conversations


def random_watchers(channel):
    chance, stream = random.Random(SEED), channel.open(g.WATCH)

    def keys():
        return {"key": chance.choice(KEYS), "range_end": chance.choice([b"", b"", b"\0", *KEYS])}

    for _ in range(STEPS):
        step = chance.randrange(6)
        if step == 0:
            yield create(
                stream,
                **keys(),
                watch_id=chance.choice([0, chance.randrange(-9, 20) * 2]),
                prev_kv=chance.randrange(2),
                filters=chance.sample([NOPUT, NODELETE], chance.randrange(3)),
            )
        elif step == 1:
            stream.send(cancel_request={"watch_id": chance.randrange(-2, 30)})
        elif step == 2:
            channel.call(g.DELETE, **keys())
        else:
            channel.call(
                g.TXN,
                success=[
                    {"request_put": {"key": key, "value": chance.randbytes(2)}} for key in chance.sample(KEYS, step - 2)
                ],
            )
        yield drain(channel, stream)


def start_revisions(channel):
    stream, first = channel.open(g.WATCH), put(channel, b"h")
    channel.call(g.DELETE, key=b"h")
    put(channel, b"h")
    latest = put(channel, b"other")
    for filters in [], [NOPUT], [NODELETE]:
        yield create(stream, key=b"h", start_revision=first, filters=filters, prev_kv=1), receive(stream)
    yield create(stream, key=b"future", start_revision=latest + 2)
    put(channel, b"future")
    put(channel, b"future")
    yield drain(channel, stream)
    channel.call(g.COMPACT, revision=latest)
    yield create(stream, key=b"h", start_revision=first), receive(stream)
    yield create(stream.send(), key=b"last")  # after a request of no kind
    stream.end()
    put(channel, b"last")
    yield receive(stream)


def progress_requests(channel):
    stream = channel.open(g.WATCH)
    yield create(stream, key=b"p", progress_notify=1, filters=[NOPUT]), create(stream, key=b"q", progress_notify=1)
    for _ in range(5):
        put(channel, b"p")
        yield drain(channel, stream)
        stream.send(progress_request={}).send(progress_request={})
        yield receive(stream), receive(stream), drain(channel, stream)


def ignored_progress_requests(channel):
    stream = channel.open(g.WATCH)
    yield drain(channel, stream.send(progress_request={}))  # there is no watcher
    yield create(stream, key=b"p", start_revision=put(channel, b"p") + 1)
    yield drain(channel, stream.send(progress_request={}))  # the store is not at the watcher's start yet
    yield receive(stream.send(progress_request={}))


def notifications(channel):
    stream, latest = channel.open(g.WATCH), put(channel, b"n")
    yield create(stream, key=b"n")
    yield create(stream, key=b"n", progress_notify=1, start_revision=latest + 1)
    yield create(stream, key=b"n", progress_notify=1)
    yield [receive(stream) for _ in range(3)]


def elections(channel):
    def campaign(lease):
        channel.call(g.GRANT, ID=lease, TTL=600)
        stream = channel.start(g.CAMPAIGN, name=b"e", lease=lease, value=b"%d" % lease)
        while candidates.receive()["events"][-1]["kv"].get("lease") != lease:
            pass
        return stream

    candidates = channel.open(g.WATCH)
    create(candidates, key=b"e/", range_end=b"e0")
    observers = [channel.start(g.OBSERVE, name=b"e")]
    first = campaign(1).receive()["leader"]
    yield receive(observers[0])
    waiting = campaign(2), campaign(3)
    observers.append(channel.start(g.OBSERVE, name=b"e"))
    yield receive(observers[1])
    for method, request in (
        (g.PROCLAIM, {"leader": first, "value": b"new"}),
        (g.PROCLAIM, {"leader": first, "value": b"new"}),
        (RESIGN, {"leader": first}),
    ):
        channel.call(method, **request)
        yield list(map(receive, observers))
    yield waiting[0].receive()["leader"]
    channel.call(g.REVOKE, ID=2)
    yield list(map(receive, observers)), waiting[1].receive()["leader"]
    channel.call(g.REVOKE, ID=3)
    campaign(4).receive()
    yield list(map(receive, observers))


def keepalives(channel):
    stream = channel.open(g.KEEP)
    channel.call(g.GRANT, ID=7, TTL=600)
    yield [receive(stream.send(ID=lease)) for lease in (7, 8, 0, 7)]
    channel.call(g.REVOKE, ID=7)
    yield receive(stream.send(ID=7)), receive(stream.end())


def watch_requests_in_flight(channel):
    chance, stream, start = random.Random(SEED), channel.open(g.WATCH), put(channel, b"quiet")
    for watch_id in range(1, STEPS):
        stream.send(create_request={"key": b"never", "watch_id": watch_id, "start_revision": chance.choice([0, start])})
        stream.send(create_request={"key": b"b", "range_end": b"a"})  # is refused
        if watch_id % 3 == 0:
            stream.send(cancel_request={"watch_id": watch_id - 1})
    yield [receive(stream) for _ in range(2 * (STEPS - 1) + (STEPS - 1) // 3)]
    yield create(stream, key=b"quiet", watch_id=STEPS)
    stream.end()
    put(channel, b"quiet")
    yield receive(stream)


def keepalives_in_flight(channel):
    chance, stream = random.Random(SEED), channel.open(g.KEEP)
    for lease in 11, 12:
        channel.call(g.GRANT, ID=lease, TTL=50 * lease)
    for _ in range(STEPS):
        stream.send(ID=chance.choice([0, 11, 12, 13]))
    stream.end()
    yield [receive(stream) for _ in range(STEPS + 1)]


def calls_in_flight(channel):
    calls = [channel.start(g.PUT, key=b"crowd") for _ in range(STEPS)]
    yield sorted(receive(call)["header"] for call in calls)


def abandoned_calls(channel):
    """A call ends by a cancel or by its deadline.  That frees its place in a lock's queue, and disturbs no other
    call."""
    queue = channel.open(g.WATCH)
    yield create(queue, key=b"lock/", range_end=b"lock0")
    for lease in 21, 22, 23, 24:
        channel.call(g.GRANT, ID=lease, TTL=600)
    key = channel.call(g.LOCK, name=b"lock", lease=21)["key"]
    yield receive(queue)
    cancelled = channel.start(g.LOCK, name=b"lock", lease=22)
    yield receive(queue)
    late = channel.open(g.LOCK, **{"grpc-timeout": "3S"}).send(name=b"lock", lease=23).end()
    yield receive(queue), receive(queue), isinstance(receive(late), tuple)
    # etcd leaves the key behind if the cancel arrives while it is still writing that key, and the event can come before
    # that write has returned.  So the cancel follows the deadline above.
    cancelled.cancel()
    yield receive(queue)
    patient = channel.open(g.LOCK, **{"grpc-timeout": "99999999H"}).send(name=b"lock", lease=24).end()
    yield receive(queue)
    channel.call(g.UNLOCK, key=key)
    yield receive(queue), patient.receive()["key"]
    for method in g.WATCH, g.KEEP:
        yield isinstance(receive(channel.open(method, **{"grpc-timeout": "50m"})), tuple)


def authentication(channel):
    for name in b"root", b"user", b"changed", b"deleted":
        administer(channel, "UserAdd", name=name, password=b"pw")
        administer(channel, "RoleAdd", name=name)
        administer(channel, "RoleGrantPermission", name=name, perm={"key": b"own"})
        administer(channel, "UserGrantRole", user=name, role=name)
    early = channel.open(g.WATCH)
    yield drain(channel, early)
    administer(channel, "AuthEnable")
    root, user, changed, deleted = (
        {"token": channel.call(LOGIN, name=name, password=b"pw")["token"].decode()}
        for name in (b"root", b"user", b"changed", b"deleted")
    )
    try:
        revoked = [channel.open(g.WATCH, **token) for token in (changed, deleted)]
        yield [create(stream, key=b"other") for stream in revoked]
        administer(channel, "UserChangePassword", root, name=b"changed", password=b"new")
        administer(channel, "UserDelete", root, name=b"deleted")
        streams = [
            channel.open(g.WATCH, **metadata)
            for metadata in ({}, {"hasleader": "true"}, {"token": "nonsense"}, changed, deleted, user)
        ]
        for stream in early, *revoked, *streams:
            yield create(stream, key=b"other"), create(stream, key=b"other", watch_id=5)
            yield create(stream.send(cancel_request={"watch_id": 5}), key=b"own")
        put(channel, b"own", **root)
        yield receive(streams[-1])
    finally:
        administer(channel, "AuthDisable", root)


class Pair(unittest.TestCase):
    maxDiff = None

    @classmethod
    def start(cls, interval):
        urls = (
            cls.enterClassContext(real_etcd(f"--experimental-watch-progress-notify-interval={interval}")),
            cls.enterClassContext(single_node(f"--watch-progress-interval={interval}")).url,
        )
        cls.ports = [int(url.split(":")[-1]) for url in urls]
        cls.is_old = Etcdctl(urls[0]).wait_ready().json("endpoint", "status")[0]["Status"]["version"].startswith("3.4.")

    def record(self, conversation, port):
        with contextlib.closing(g.Channel(("127.0.0.1", port))) as channel:
            return list(conversation(channel))

    def compare(self, conversation, since_3_5=False):
        """Returns Holdfast's record, so that a test can still check what etcd 3.4 does differently."""
        theirs, ours = (self.record(conversation, port) for port in self.ports)
        for step, (wanted, got) in enumerate(zip(theirs, ours, strict=True)):
            if not (since_3_5 and self.is_old):
                self.assertEqual(wanted, got, f"step {step}: etcd, then Holdfast")
        return ours


class Streams(Pair):
    @classmethod
    def setUpClass(cls):
        cls.start("10m")

    def test_watchers_get_the_same_ids_and_filtered_events(self):
        self.compare(random_watchers)

    def test_watchers_start_at_past_future_and_compacted_revisions(self):
        self.compare(start_revisions)

    def test_progress_is_sent_once_for_a_request_and_not_for_filtered_events(self):
        self.compare(progress_requests)

    def test_a_progress_request_is_ignored_unless_watchers_have_started(self):
        record = self.compare(ignored_progress_requests, since_3_5=True)
        self.assertEqual({message["watch_id"] for message in record[0] + record[2]}, {999})

    def test_observers_see_the_same_leaders(self):
        self.compare(elections)

    def test_keepalives_get_the_same_responses(self):
        self.compare(keepalives)

    def test_many_watch_requests_are_answered_in_order_and_watchers_outlast_a_half_close(self):
        self.compare(watch_requests_in_flight, since_3_5=True)

    def test_many_keepalives_are_answered_in_order_before_a_half_close_ends_the_stream(self):
        self.compare(keepalives_in_flight)

    def test_many_calls_in_flight_get_the_same_revisions(self):
        self.compare(calls_in_flight)

    def test_cancels_and_deadlines_end_only_their_call(self):
        self.compare(abandoned_calls)

    def test_watchers_without_an_identity_or_permission_are_cancelled_in_their_stream(self):
        self.compare(authentication)


class Notifications(Pair):
    @classmethod
    def setUpClass(cls):
        cls.start("100ms")

    def test_only_watchers_that_ask_and_have_started_are_notified(self):
        record = self.compare(notifications, since_3_5=True)
        self.assertEqual([message["watch_id"] for message in record[-1]], [2, 2, 2])


if __name__ == "__main__":
    main()
