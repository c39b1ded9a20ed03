#!/usr/bin/env python3
"""Each form of a watch, in each client, gets every event or an error that it can act on.  All watchers run side by side
through each scene.  Also what only a real browser shows: its cookies and its cache."""

import asyncio
import base64
import contextlib
import copy
import http.client
import http.server
import json
import os
import shutil
import threading
import unittest

from support import ram_disk
from support.auth import ROOT, make_token, root_file, set_role
from support.browser import Browser
from support.cluster import PROGRAM, STABLE_LEADER, Cluster, Connection, ask, holdfast, main, wait_for
from support.commands import Program, backup, restore
from support.grpc_client import WATCH, Channel, Status
from support.peer_protocol import JOIN
from support.watcher import Watch

WATCHING_CLIENT = os.path.join(os.environ.get("top_builddir", "."), "tests/api/rest/watching-client")
PREFIX, FIRST, MISSED, LAST, COMPACTED = "s/", "s/first", "s/missed", "s/last", "compacted"
# Like `Watcher.seen`, but it continues after an error, and "synced" ends a listing.
EVENT_SOURCE = """
window.seen = [], window.retries = [];
window.source = new EventSource(arguments[0], { withCredentials: true });
source.onmessage = ({ data }) => {
    const line = JSON.parse(data);
    seen.push(...(line.events ?? []).map(event => event.key), ...line.synced ? ["synced"] : []);
};
source.addEventListener("end", ({ data }) => {
    const { code, retryable } = JSON.parse(data).error;
    (retryable ? retries : seen).push(code);
});
source.onerror = () => source.readyState === EventSource.CLOSED && seen.push("closed");
"""
browser = None


def setUpModule():
    global browser
    ram_disk.use_in_module()
    browser = Browser()
    unittest.addModuleCleanup(browser.close)


# ---- the watchers


class Watcher:
    """`seen` has the key of each event, then the code of the error that has ended the watch."""

    def __init__(self, node, revision):
        self.node, self.next, self.seen = copy.copy(node), revision, []  # it keeps this port
        self.retries, self.ended = [], threading.Event()
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        """Reconnects as the manuals say."""
        while not self.ended.wait(0.1) and COMPACTED not in self.seen:
            try:
                self.follow()
            except (OSError, http.client.HTTPException, Status) as error:
                self.retries.append(type(error))
            except holdfast.Error as error:
                self.seen.append(error.code)
                return

    def close(self):
        self.ended.set()
        self.thread.join()

    def advance(self, revision, keys=()):
        if revision < (self.next if keys else self.next - 1):
            self.seen.append(f"revision {revision} after {self.next - 1}")
        self.seen += keys
        self.next = revision + 1


class Stream(Watcher):
    timeline = None

    def open(self, **more):
        return Watch(self.node, prefix=PREFIX, from_revision=self.next, timeline=self.timeline, **more)

    def lines(self):
        with self.open() as watch:
            yield from iter(watch.line, None)

    def follow(self):
        keys = []
        for line in self.lines():
            if "error" in line:
                (self.retries if line["error"]["retryable"] else self.seen).append(line["error"]["code"])
                return
            self.timeline = line.get("timeline", self.timeline)
            keys += [event["key"] for event in line.get("events", [])]
            if not line.get("more"):
                self.advance(line["revision"], keys)
                keys = []


class LongPoll(Stream):
    def lines(self):
        with self.open(wait="10m", previous="") as watch:
            body = json.loads(watch.response.read())
        yield from body.pop("changes", [])
        yield body


class ServerSent(Stream):
    last_id = None

    def lines(self):
        headers = {"Accept": "text/event-stream", **({"Last-Event-ID": self.last_id} if self.last_id else {})}
        with Watch(self.node, headers, prefix=PREFIX, from_revision=None if self.last_id else self.next) as watch:
            if (watch.status, watch.headers["Content-Type"]) != (200, "text/event-stream"):
                self.seen.append(f"status {watch.status}")
            for line in watch.response:
                name, _, value = line.decode().rstrip().partition(": ")
                if name == "id":
                    self.last_id = value
                elif name == "data":
                    yield json.loads(value)


class Blocking(Watcher):
    def follow(self):
        with self.node.client() as db, db.watch(PREFIX, from_revision=self.next) as watch:
            while not self.ended.is_set():
                if change := watch.next(0.2):
                    self.advance(change.revision, [event.key for event in change.events])


class Asyncio(Watcher):
    def follow(self):
        asyncio.run(self.follow_async())

    async def follow_async(self):
        async with (
            self.node.client(kind=holdfast.AsyncClient) as db,
            db.watch(PREFIX, from_revision=self.next) as watch,
        ):
            while not self.ended.is_set():
                if change := await watch.next(0.2):
                    self.advance(change.revision, [event.key for event in change.events])


class Grpc(Watcher):
    """Resumes as etcd's Go client does.  `latest` is the revision at which the node has last accepted the watch."""

    latest = None

    def responses(self):
        with contextlib.closing(Channel((self.node.host, self.node.http_port), 60)) as channel:
            stream = channel.open(WATCH).send(create_request=self.request(bytes)).send(progress_request={})
            while True:
                yield stream.receive()

    def request(self, encode):
        return {"key": encode(b"s/"), "range_end": encode(b"s0"), "start_revision": self.next, "progress_notify": True}

    def key(self, event):
        return event["kv"]["key"].decode()

    def follow(self):
        start = self.next
        for response in self.responses():
            if "compact_revision" in response:
                self.seen.append(COMPACTED)
                return
            revision, events = int(response["header"]["revision"]), response.get("events")
            if response.get("created"):
                self.latest = revision
            elif events:
                self.advance(int(events[-1]["kv"]["mod_revision"]), list(map(self.key, events)))
            else:
                self.advance(revision)
                if self.latest < start - 1 and revision > (self.node.status() or {}).get("revision", revision):
                    self.seen.append(f"progress to revision {revision}, which does not exist")


class Gateway(Grpc):
    def responses(self):
        with contextlib.closing(self.node.connect()) as connection:
            request = self.request(lambda key: base64.b64encode(key).decode())
            connection.http.request("POST", "/v3/watch", json.dumps({"create_request": request}))
            for line in map(json.loads, connection.http.getresponse()):
                if "result" in line:
                    yield line["result"]

    def key(self, event):
        return base64.b64decode(event["kv"]["key"]).decode()


class Library(Program):
    def __init__(self, node, revision):
        super().__init__(os.environ, WATCHING_CLIENT, node.url, PREFIX, str(revision))
        self.seen, self.close = self.lines, self.end


class Command(Program):
    def __init__(self, node, revision):
        # It outlasts this timeout by starting new watches.
        super().__init__(
            os.environ,
            PROGRAM,
            "watch",
            PREFIX,
            f"--from-revision={revision}",
            f"--endpoints={node.url}",
            "--only-endpoints",
            "--output=json",
            "--timeout=8s",
        )
        self.close = self.end

    @property
    def seen(self):
        lines = [json.loads(line) for line in self.lines if line.startswith("{")]
        return [
            name
            for line in lines
            for name in ([line["error"]["code"]] if "error" in line else [event["key"] for event in line["events"]])
        ]


class EventSource:
    """It runs in the page of the console, which watches the same keys."""

    def __init__(self, node, revision):
        browser.open(f"{node.url}/ui#/keys?prefix={PREFIX}")
        browser.run(EVENT_SOURCE, f"/watch?prefix={PREFIX}&from_revision={revision}")

    seen = property(lambda _: browser.run("return seen"))
    retries = property(lambda _: browser.run("return retries"))

    def close(self):
        browser.open("about:blank")


def shown_by_console():
    return browser.run(
        "return [...document.querySelectorAll('#list .entry .mono')].map(e => arguments[0] + e.textContent)", PREFIX
    )


WATCHERS = Stream, LongPoll, ServerSent, Blocking, Asyncio, Grpc, Gateway, Library, Command, EventSource


# ---- the scenes.  The watchers use the first node, and have seen FIRST.  LAST is written afterwards.


def put(node, key, value=""):
    return ask(node, "PUT", f"/kv/{key}", {"value": value}, os.urandom(8).hex()).json()["revision"]


@contextlib.contextmanager
def unreachable(node, before_start=lambda: None):
    """The node runs on another port meanwhile."""
    own = node.http_port, node.http_addr, node.url
    node.stop()
    port = node.cluster.ports.take()
    node.http_port, node.http_addr, node.url = port, f"127.0.0.1:{port}", f"http://127.0.0.1:{port}"
    before_start()
    node.start().cluster.wait_ready()
    yield
    node.stop()
    node.http_port, node.http_addr, node.url = own
    node.start()


def restart(node, _):
    with unreachable(node):
        put(node, MISSED)


def wait_refused(watchers):
    for kind in Stream, LongPoll, ServerSent, EventSource:
        wait_for(f"{kind.__name__} gets no_leader", lambda kind=kind: "no_leader" in watchers[kind].retries, every=0.2)


def lost_quorum(node, watchers):
    others = node.cluster.nodes[1:]
    for other in others:
        other.kill()
    wait_refused(watchers)
    for other in others:
        other.start()


def return_before_the_others(node, watchers):
    for each in node.cluster.nodes:
        each.kill()
    browser.run("retries.length = 0")
    for kind in Stream, LongPoll, ServerSent:
        watchers[kind].retries.clear()
    node.start()
    wait_refused(watchers)
    for other in node.cluster.nodes[1:]:
        other.start()


def compaction(node, _):
    with unreachable(node):
        put(node, MISSED)
        ask(node, "POST", "/compact", {"to": put(node, "other")})


def restored(node, _):
    file = os.path.join(node.cluster.directory, "backup")
    assert backup(node, file).returncode == 0
    with unreachable(node, lambda: (shutil.rmtree(node.data), restore(node.cluster, file))):
        put(node, MISSED)


def rebuilt(node, watchers, writes=0):
    cluster_id = node.status()["cluster_id"]
    with unreachable(node, lambda: shutil.rmtree(node.data)):
        assert node.status()["cluster_id"] == cluster_id
        put(node, MISSED)
        for _ in range(writes):
            put(node, "other")
        if writes:
            watchers[Command].prints(".*waiting for the cluster")
    for kind in Grpc, Gateway:  # they can see that the revision has fallen
        wait_for(f"{kind.__name__} is accepted", lambda etcd=watchers[kind]: writes or etcd.latest < etcd.next - 1)


def rebuilt_and_ahead(node, watchers):
    rebuilt(node, watchers, watchers[Stream].next)


LARGE = [f"s/large/{i:03}{'k' * 8000}" for i in range(300)]


def before_large_revision(node):
    """The keys alone fill several lines.  With the values, the long poll gets 24 MB."""
    with node.client() as db:
        for at in range(0, len(LARGE), 15):
            db.batch([holdfast.op.put(key, "v" * 72_000) for key in LARGE[at : at + 15]])


def large_revision(node, _):
    ask(node, "DELETE", "/kv?prefix=s/large/")


def some_writes(node):
    for _ in range(20):
        put(node, "other")


# Nodes, what happens before and during the watch, what watchers see after FIRST, and what etcd's see if that differs.
# etcd's API accepts a watch from a future revision, and its requests cannot name a timeline.
SCENES = {
    "a_restart": (1, some_writes, restart, [MISSED, LAST], None),
    "a_lost_quorum": (3, some_writes, lost_quorum, [LAST], None),
    "a_return_before_the_other_nodes": (3, some_writes, return_before_the_others, [LAST], None),
    "a_compaction": (1, some_writes, compaction, [COMPACTED], None),
    "a_restore": (1, some_writes, restored, [COMPACTED], None),
    "a_rebuilt_cluster": (1, some_writes, rebuilt, [COMPACTED], []),
    "a_rebuilt_cluster_that_is_ahead": (1, some_writes, rebuilt_and_ahead, [COMPACTED], [LAST]),
    "a_very_large_revision": (1, before_large_revision, large_revision, [*LARGE, LAST], None),
}


class Page(unittest.TestCase):
    def until(self, who, read, expected):
        with contextlib.suppress(AssertionError):
            wait_for(who, lambda: read() == expected, every=0.1)
            return  # a second look may find the console empty: it reloads its view when a leader returns
        got = read()
        self.assertTrue(
            got == expected,
            f"{who} has {[name[:50] for name in got[:9]]}, {len(got)} in all; "
            f"expected: {[name[:50] for name in expected[:9]]}, {len(expected)} in all",
        )


class Scenes(Page):
    def play(self, nodes, prepare, disturb, expected, expected_by_etcd):
        with (
            contextlib.ExitStack() as stack,
            Cluster(nodes, "--watch-progress-interval=200ms", environment=STABLE_LEADER) as cluster,
        ):
            node = cluster.nodes[0]
            cluster.wait_ready()
            prepare(node)
            revision, watchers = put(node, FIRST), {}
            for kind in WATCHERS:
                watchers[kind] = stack.enter_context(contextlib.closing(kind(node, revision)))
            for kind, watcher in watchers.items():
                self.until(kind.__name__, lambda watcher=watcher: watcher.seen, [FIRST])
            wait_for("the console shows the key", lambda: FIRST in shown_by_console(), every=0.1)

            disturb(node, watchers)
            cluster.wait_ready()
            keys, relists = (
                [kv["key"] for kv in ask(node, "GET", f"/kv?prefix={PREFIX}").json()["kvs"]],
                expected == [COMPACTED],
            )
            if relists:
                self.until("EventSource", lambda: watchers[EventSource].seen, [FIRST, COMPACTED, *keys, "synced"])
            put(node, LAST)
            self.until("the console", shown_by_console, sorted([*keys, LAST]))
            for kind, watcher in watchers.items():
                own = (
                    [COMPACTED, *keys, "synced", LAST]
                    if kind is EventSource and relists
                    else expected_by_etcd
                    if issubclass(kind, Grpc) and expected_by_etcd is not None
                    else expected
                )
                self.until(kind.__name__, lambda watcher=watcher: watcher.seen, [FIRST, *own])


for scene_name, scene in SCENES.items():
    setattr(Scenes, f"test_{scene_name}", lambda self, scene=scene: self.play(*scene))


# ---- pages of other origins


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n<title>-</title>")


class OtherOrigin(Page):
    def serve_page(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage)
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def setUp(self):
        self.origin, cluster = self.serve_page(), Cluster(1)
        self.audit = os.path.join(cluster.directory, "audit")
        cluster.extra = (
            "--auth",
            f"--root-token-file={root_file(cluster)}",
            f"--allow-origin={self.origin}",
            f"--audit-log={self.audit}",
        )
        cluster.token = ROOT
        self.node = self.enterContext(cluster).wait_ready()
        browser.open(self.origin)

    def fetch(self, path, token=None, headers=None, **options):
        """The status and the body; [0] if the browser hides the response."""
        headers = {**(headers or {}), **({"Authorization": f"Bearer {token}"} if token else {})}
        return browser.run(
            "return fetch(...arguments).then(async r => [r.status, await r.text()], () => [0])",
            self.node.url + path,
            {"headers": headers, **options},
        )

    def watch(self, prefix, *expected):
        browser.run("window.source?.close();" + EVENT_SOURCE, f"{self.node.url}/watch?initial&prefix={prefix}")
        self.see(*expected)

    def see(self, *expected):
        self.until("EventSource", lambda: browser.run("return seen"), list(expected))

    def test_an_event_source_signs_in_with_a_cookie_that_allows_nothing_else(self):
        node = self.node
        set_role(node, "app", {"prefix": PREFIX, "access": "write"})
        token = make_token(node, "page", "app")["token"]
        put(node, FIRST)
        self.watch(PREFIX, "closed")
        self.assertEqual(self.fetch("/watch/cookie", token, method="POST", credentials="include")[0], 200)
        self.watch("other", "closed")
        self.watch(PREFIX, FIRST, "synced")
        node.stop()
        node.start().cluster.wait_ready()
        put(node, LAST)
        self.see(FIRST, "synced", LAST)

        browser.open(self.serve_page() + "/watch/")  # the browser sends the cookie for this page, too
        self.assertEqual(browser.run("return document.cookie"), "")
        self.watch(PREFIX, "closed")
        browser.open(self.origin)
        self.assertEqual(self.fetch("/watch/cookie", method="DELETE", credentials="include")[0], 200)
        self.watch(PREFIX, "closed")

        cookie = (
            node.request("POST", "/watch/cookie", None, {"Authorization": f"Bearer {token}"})
            .headers["Set-Cookie"]
            .split(";")[0]
        )
        headers = {"Cookie": f"a=b; {cookie}; c=d", "Accept": "text/event-stream"}

        def status(method, path):
            with contextlib.closing(node.connect()) as connection:
                connection.http.request(method, path, b"" if method != "GET" else None, headers)
                return connection.http.getresponse().status

        self.assertEqual(status("GET", "/watch?prefix=s/"), 200)
        headers["Origin"] = self.origin
        self.assertEqual(status("GET", "/watch?prefix=s/"), 401, "the cookie of another origin")
        del headers["Origin"]
        for request in "GET /kv/s/first", "PUT /kv/s/a?raw", "POST /watch/cookie", "GET /watch?prefix=s/&wait=1s":
            self.assertEqual(status(*request.split()), 401, request)
        ask(node, "DELETE", "/auth/tokens/page")
        self.assertEqual(status("GET", "/watch?prefix=s/"), 401)
        node.stop()
        with open(self.audit, encoding="utf-8") as file:
            logs = file.read() + node.log()
        self.assertFalse(token[-20:] in logs or cookie[-20:] in logs)

    def test_a_page_cannot_add_a_member_through_the_raft_port(self):
        url = f"http://{self.node.raft_addr}/cluster/members"
        for policy in "origin", "no-referrer":
            options = {"method": "POST", "mode": "no-cors", "referrerPolicy": policy, "body": json.dumps(JOIN)}
            self.assertEqual(browser.run("return fetch(...arguments).then(r => r.type)", url, options), "opaque")
        self.assertEqual(len(ask(self.node, "GET", "/cluster/members").json()["members"]), 1)
        with contextlib.closing(Connection(self.node.raft_port)) as connection:
            self.assertEqual(connection.request("POST", "/cluster/members", json.dumps(JOIN)).status, 200)

    def test_a_page_cannot_tell_whether_a_key_exists(self):
        node = self.enterContext(Cluster(1)).wait_ready()
        put(node, "present")
        embed = """return new Promise(resolve => {
            const done = event => resolve(event.type), properties = { data: arguments[0], onload: done, onerror: done };
            document.body.append(Object.assign(document.createElement("object"), properties));
        })"""
        for host in "127.0.0.1", "localhost", "[::ffff:127.0.0.1]", "0.0.0.0", "[::ffff:0.0.0.0]", "localhost4":
            url = f"http://{host}:{node.http_port}"
            self.assertEqual(browser.run(embed, url + "/version"), "load", host)
            self.assertEqual(browser.run(embed, url + "/kv/present"), browser.run(embed, url + "/kv/absent"), host)

    def test_a_page_cannot_prefetch_a_key(self):
        node = self.enterContext(Cluster(1)).wait_ready()
        put(node, "present")
        browser.run(
            "document.body.append(Object.assign(document.createElement('script'), arguments[0]))",
            {"type": "speculationrules", "text": json.dumps({"prefetch": [{"urls": [node.url + "/kv/present"]}]})},
        )
        wait_for("the node refuses the prefetch", lambda: "link to the console" in node.log())

    def test_a_page_that_has_rebound_a_local_name_can_neither_read_nor_write(self):
        node = self.enterContext(Cluster(1)).wait_ready()
        requests = [
            ("/kv/a?raw", {"method": "PUT", "body": "1"}),
            ("/kv/a", {}),
            ("/v3/kv/range", {"method": "POST", "body": '{"key":"YQ=="}'}),
        ]
        for host, status in ("localhost", 200), ("localhost4", 403):
            # After DNS rebinding, a page has the same origin as this one.
            browser.open(f"http://{host}:{node.http_port}/version")
            for request in requests:
                self.assertEqual(browser.run("return fetch(...arguments).then(r => r.status)", *request), status, host)

    def test_the_cache_never_answers_for_the_node(self):
        raw = {"Accept": "application/octet-stream"}
        put(self.node, "a", "hello")
        for headers in None, raw, None:
            body = self.fetch("/kv/a", ROOT, headers)[1]
            self.assertEqual(body if headers else json.loads(body)["value"], "hello")
        tags = [self.node.request("GET", "/kv/a", None, headers).headers for headers in (None, raw)]
        self.assertEqual([each["Cache-Control"] for each in tags], ["no-store"] * 2)
        self.assertEqual(
            [self.node.request("GET", "/kv/a", None, {**raw, "If-None-Match": each["ETag"]}).status for each in tags],
            [200, 304],
        )
        self.assertEqual(
            [self.node.request("PUT", "/kv/a?raw", b"", {"If-Match": tags[1]["ETag"]}).status for _ in range(2)],
            [200, 412],
        )

        poll = f"/watch?wait=100ms&from_revision={put(self.node, 'a') + 2}"
        self.assertEqual(self.fetch(poll, ROOT)[0], 410)
        put(self.node, "a")
        self.assertEqual(self.fetch(poll, ROOT)[0], 200)


if __name__ == "__main__":
    main()
