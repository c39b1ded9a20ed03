#!/usr/bin/env python3
"""The web console, used in a real browser with the keyboard alone.  HOLDFAST_PICTURES=DIR keeps
screenshots of it.  HOLDFAST_CONSOLE_KEYS: how many keys the large folder has; from a
million, the large value has 1 MiB."""

import gzip
import json
import os
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

from support import releases
from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import STABLE_LEADER, Cluster, SharedCluster, ask, env_int, main, metrics, series, wait_for
from support.commands import run
from support.console_page import ConsolePage
from support.witness import wait_redundant

KEYS = env_int("HOLDFAST_CONSOLE_KEYS", 6000)
LARGE_LINES = 255 if KEYS >= 1_000_000 else 9
MARKUP = "<img src=x onerror=alert(1)>"
# Bytes until each file and document has arrived once.
FIRST_VIEW = """
return performance.getEntries().filter(entry => "transferSize" in entry)
    .filter((entry, i, all) => all.findIndex(other => other.name === entry.name) === i)
    .reduce((sum, entry) => sum + entry.transferSize, 0);
"""
# Compares random lists of lines.  Returns those whose difference is wrong, or longer than needed.
WRONG_DIFFERENCES = """
return import("./ui/diff.js").then(({ compareLines }) => {
    let state = 1;
    const random = n => (state = state * 48271 % 2147483647) % n;
    const lines = () => Array.from({ length: random(7) }, () => "abc"[random(3)]);
    const common = (a, b) => !a.length || !b.length ? 0 : a[0] === b[0] ? 1 + common(a.slice(1), b.slice(1))
        : Math.max(common(a.slice(1), b), common(a, b.slice(1)));
    return Array.from({ length: 500 }, () => [lines(), lines()]).filter(([a, b]) => {
        const rows = compareLines(a, b), without = sign => rows.filter(row => row.sign !== sign).map(row => row.text);
        return `${without("+")}` !== `${a}` || `${without("-")}` !== `${b}` ||
            rows.length !== a.length + b.length - common(a, b);
    });
});
"""
# The random keys that do not survive being shown and typed, or being part of an address.
LOST_KEYS = r"""
return import("./ui/bytes.js").then(({ display, parseKey, parseQuery, toQuery }) => {
    let state = 1;
    const parts = ["\\", "x", "41", "\\x41", "%41", "&", "=", "+", " ", "#", "\0", "\n", "\xff", "\xc3",
        "\xbc", "\xef\xbb\xbf",
                   "\xe2\x80\xae", "\xf0\x9f\x98\x80", "\xed\xa0\x80", "\xcd\x8f", "\xe3\x85\xa4", "\xef\xbf\xbd"];
    const part = () => parts[(state = state * 48271 % 2147483647) % parts.length];
    return Array.from({ length: 2000 }, () => part() + part() + part() + part()).filter(key =>
        parseKey(display(key)) !== key || /[\p{C}\p{DI}]/u.test(display(key)) ||
            parseQuery(toQuery({ key }).slice(1)).key !== key);
});
"""
# Asks a question at the moment when another is closed.  Returns the answer that it gets from "Yes".
SECOND_ANSWER = """
return import("./ui/dom.js").then(async ({ $, ask }) => {
    const press = async id => {
        while (!$("question").open) await new Promise(resolve => setTimeout(resolve, 10));
        $(id).click();
    };
    const first = ask("First", "");
    await press("question-no");
    const second = ask("Second", "", { yes: "Yes" });
    await first;
    await press("question-yes");
    return second;
});
"""
browser = None


def setUpModule():
    global browser
    browser = ConsolePage.start_browser()


class Page(ConsolePage):
    def save(self, key, old, new):
        """Edits a key whose value contains `old`."""
        browser.fill("#find-key", key, submit=True)
        self.see_all("#key-title", [key])
        self.see("#value", old)
        browser.press("#key button", "Edit")
        self.see("#editor")
        browser.run(
            "const e = document.getElementById('editor-value');e.value = e.value.replace(arguments[0], arguments[1])",
            old,
            new,
        )
        browser.press("#editor-save")
        self.gone("#editor")


class Keys(Page, SharedCluster):
    NODES = 1

    def setUp(self):
        super().setUp()
        self.node = self.cluster.nodes[0]
        self.db = self.node.client()
        self.addCleanup(self.db.close)

    def open(self, address):
        browser.open(f"{self.node.url}/ui#/{address}")

    def stored(self, key, value):
        self.until(f"{key} has the expected value", lambda: self.node.get(key), lambda got: got.body == value)

    def test_keys_are_created_browsed_and_follow_other_clients(self):
        self.open("keys?prefix=new/")
        self.see("#list", "No keys")
        self.assertIn(browser.run(FIRST_VIEW), range(10_001, 150_000))
        browser.press("#new-key")
        browser.fill("#editor-key", "new/grüße/" + MARKUP)
        browser.fill("#editor-value", "hello & " + MARKUP)
        self.review("new-key")
        browser.press("#editor-save")
        self.see_all("#value", ["hello & " + MARKUP])
        self.stored("new/grüße/" + MARKUP, f"hello & {MARKUP}".encode())
        self.listed(MARKUP)
        self.assertEqual(browser.run("return document.querySelectorAll('main img').length"), 0)
        self.assertEqual(
            browser.run("try { document.createElement('p').innerHTML = 'x' } catch (e) { return e.name }"), "TypeError"
        )
        browser.console_messages()

        browser.command("POST", "refresh")  # the address is a bookmark
        browser.press("#key button", "Edit")
        self.see("#editor")
        self.db.put("new/grüße/" + MARKUP, "changed by another client")
        self.see_all("#value", ["changed by another client"])
        browser.press("#editor-save")
        self.see("#editor-error", "changed meanwhile")
        self.stored("new/grüße/" + MARKUP, b"changed by another client")
        browser.press("#editor-cancel")

        browser.press("#path a", "new")
        self.listed("grüße/")
        browser.run("document.querySelector('#list a').focus()")
        self.db.put("new/a", "1")
        self.listed("a", "grüße/")
        self.assertEqual(
            browser.run("return document.activeElement.textContent"), "grüße/", "an update moved the focus"
        )
        self.db.delete("new/a")
        self.listed("grüße/")
        browser.command("POST", "back")
        self.see_all("#value", ["changed by another client"])

    def test_files_are_compressed_only_for_those_who_accept_it(self):
        def get(accepted):
            return self.node.request("GET", "/ui/console.js", headers={"Accept-Encoding": accepted})

        packed = get("gzip, deflate, br")
        self.assertEqual(packed.headers["Content-Encoding"], "gzip")
        for accepted in "identity", "gzip;q=0":
            self.assertEqual(get(accepted).body, gzip.decompress(packed.body))

    def test_keys_of_etcd_are_counted_found_and_formatted(self):
        value = r'{"id":12345678901234567890,"2":[1.0,{}],"1":"a, \"b\": {\\"}'
        for key in "/config/db/pool", "/config/db/host", "/config/web/ThreadPool", "/config/name":
            self.db.put(key, value)
        self.open("keys?prefix=/config/")
        self.see_all("#path a", ["All keys", "/", "config"])
        self.see_all("#list td:nth-child(2)", ["2 keys", f"{len(value)} B", "1 key"])
        browser.fill("#find-key", "/config/host")
        self.see_all("#matches .mono", ["/config/db/host"])
        for pattern, keys in (
            ("/config/*/*ool", ["db/pool", "web/ThreadPool"]),
            ("**/d*/", ["db/host", "db/pool"]),
            ("/config/*", ["name"]),
        ):
            browser.fill("#find-key", pattern)
            self.see_all("#matches .mono", [f"/config/{key}" for key in keys])
        browser.fill("#find-key", "pool")
        self.see_all("#matches .mono", ["/config/db/pool", "/config/web/ThreadPool"])
        browser.press("#matches a", "db")
        browser.press("#key button", "Format JSON")
        self.see_all("#value", [json.dumps(json.loads(value), indent=2)])
        self.review("search")
        browser.press("#key button", "Format JSON")
        self.see_all("#value", [value])

    def test_a_deep_path_shows_its_last_32_folders(self):
        for depth in 32, 33:
            names = [f"f{i}" for i in range(depth)]
            self.open(f"keys?prefix={'/'.join(names)}/")
            self.see_all("#path a", ["All keys", *names[-32:]])

    def test_saving_changes_only_what_was_edited(self):
        self.open("keys?prefix=text/")
        for i, value in enumerate(
            (
                "one\r\ntwo\r\n",
                "one\rtwo",
                "\n\na\r\ntwo\r\n\r\nb\rc\n\n",
                "\ufefftwo ü😀\t",
                "two\n" + ("x" * 4095 + "\n") * LARGE_LINES,
            )
        ):
            self.db.put(f"text/{i}", value)
            self.save(f"text/{i}", "two", "2")
            self.stored(f"text/{i}", value.replace("two", "2").encode())
        self.see("#key", "This is the beginning of")
        self.see("#history", f"{LARGE_LINES - 1} unchanged lines")
        self.assertLess(len(browser.text("#key")), 50_000)
        self.db.put("text/ends", "a\r\nb")
        self.save("text/ends", "b", "b\nc\n")
        self.stored("text/ends", b"a\r\nb\r\nc\r\n")

    def test_expiring_keys_show_and_keep_their_lease(self):
        self.open("keys?prefix=expiring/")
        lease = ask(self.node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]
        for key, query in ("expiring/timed", "ttl=1h"), ("expiring/leased", "lease=" + lease):
            ask(self.node, "PUT", f"/kv/{key}?{query}", {"value": "old"})
            before = ask(self.node, "GET", f"/kv/{key}").json()
            self.save(key, "old", "new")
            after = ask(self.node, "GET", f"/kv/{key}").json()
            self.assertEqual((after["value"], after["lease"]), ("new", before["lease"]))
            self.see("#key", "new", "in 5", " min", before["lease"])
        self.see("#list", "TTL")
        self.see("#history", "created")
        self.gone(".restore")
        browser.press("#key button", "Edit")
        self.see("#editor")
        ask(self.node, "DELETE", f"/leases/{lease}")
        browser.press("#editor-save")
        self.see("#editor-error", "deleted meanwhile")
        self.gone("#editor [name=over]")
        browser.press("#editor-cancel")
        self.see("#history", "deleted")
        self.gone(".restore")

    def test_binary_keys_and_values(self):
        key = b"binary/\xff\0+ %41&"
        self.db.put(key, b"\xff\0abc")
        self.open("keys?prefix=binary/")
        self.listed(r"\xff\x00+ %41&")
        browser.press("#list a")
        self.see("#value", "ff 00 61 62 63", "..abc")
        with tempfile.NamedTemporaryFile() as file:
            file.write(bytes(range(256)) * 100)
            file.flush()
            browser.press("#key button", "Edit")
            self.see("#editor")
            browser.command("POST", f"element/{browser.find('#editor-file')}/value", {"text": file.name})
            browser.press("#editor-save")
            self.stored(key, bytes(range(256)) * 100)
        self.see("#history .added", "00 01 02 03")
        browser.press(".restore")
        self.confirm("ff 00 61")
        self.stored(key, b"\xff\0abc")
        self.assertEqual(browser.run(LOST_KEYS), [])

    def test_history_shows_differences_and_restores_versions_and_deleted_keys(self):
        config = {"host": "db1.internal", "port": 5432, "pool": {"size": 20, "timeout": "5s"}, "tls": True}
        first = json.dumps(config, indent=2)
        second = first.replace("db1", "db2").replace("20", "50")
        for key in "cache", "features/checkout", "features/search", "limits", "mail", "queues/orders":
            self.db.put(f"shop/{key}", json.dumps({"name": key, "enabled": True}))
        revision = self.db.put("shop/database", first)
        self.db.put("shop/database", second)
        ask(self.node, "PUT", "/kv/shop/maintenance?ttl=1h", {"value": "on"})
        self.open("keys?prefix=shop/&key=shop/database")
        self.see_all("#history .removed mark", ["db1", "20"])
        self.see_all("#history .added mark", ["db2", "50"])
        self.see("#list", "queues/")
        self.review("console")
        self.assertEqual(browser.run(WRONG_DIFFERENCES), [])
        self.assertTrue(browser.run(SECOND_ANSWER))

        browser.press(".restore")
        self.see("#question", f"revision {revision}")
        self.db.put("shop/database", "changed after the question")
        self.confirm()
        self.see("#question", "nothing was done")
        browser.press("#question-no")
        self.see_all("#value", ["changed after the question"])
        browser.press("#history li:last-child .restore")
        self.confirm(f"revision {revision}")
        self.stored("shop/database", first.encode())

        self.see("#value", "db1")
        browser.press("#key button", "Delete")
        self.confirm("shop/database")
        self.see("#key", "was deleted")
        browser.press("#tabs a", "Deleted")
        self.listed("database")
        browser.press("#list a", "database")
        browser.press("#key-details button", "Restore")
        self.confirm("db1")
        self.stored("shop/database", first.encode())
        self.see("#list", "No deleted keys")

        ask(self.node, "DELETE", "/kv?prefix=shop/features/")
        self.listed("features/checkout", "features/search")
        browser.fill("#find-key", "shop/*/s*")
        self.listed("features/search")
        browser.fill("#find-key", "shop/")
        self.listed("features/checkout", "features/search")
        self.db.put("shop/later", "stays")
        self.review("deleted")
        browser.press(".revert")
        self.confirm("2 keys will be restored", "shop/features/search")
        self.stored("shop/features/search", b'{"name": "features/search", "enabled": true}')
        self.stored("shop/later", b"stays")

    def test_a_version_without_a_time_is_shown_as_imported(self):
        self.db.put("imported", "from etcd")
        self.open("leases")
        browser.run("""const json = Response.prototype.json;
            Response.prototype.json = async function () {
                return JSON.parse(JSON.stringify(await json.call(this),
                    (name, value) => name === "time" ? undefined : value));
            };
            location.hash = location.hash.replace("leases", "keys?key=imported");""")
        self.see("#history", "before the import")

    def test_a_long_history_is_shown_in_steps(self):
        for i in range(12):
            self.db.put("steps", f"value{i}")
        self.open("keys?key=steps")
        browser.press("#history > button", "older")
        browser.press("#history li:nth-child(12) .change")
        self.see_all("#history li:nth-child(12) .added", ["added: value0"])
        self.gone("#history > button")

    def test_locks_and_leases_are_shown_and_ended(self):
        holder = ask(self.node, "POST", "/locks/nightly?ttl=1h", {"value": "worker-1"}).json()
        lease = ask(self.node, "POST", "/leases", {"ttl": "30m"}).json()["lease"]
        self.db.put("workers/7", "up", lease=lease)
        ask(self.node, "POST", "/v3/lease/grant", {"ID": -7, "TTL": 3600})
        self.db.put("of/etcd/-7", "candidate", lease=f"{2**64 - 7:x}")
        with ThreadPoolExecutor() as pool:
            waiter = pool.submit(ask, self.node, "POST", "/locks/nightly?ttl=1h&wait=10m", {"value": "worker-2"})
            self.open("leases")
            self.see("#locks", "nightly", "worker-1", str(holder["token"]), "worker-2", "of/etcd", "candidate")
            self.see("#leases", lease, "workers/7", "30 min")
            self.review("leases")
            browser.press("#locks button", "Release")
            self.confirm("nightly")
            self.assertGreater(waiter.result().json()["token"], holder["token"])
        browser.press("#leases a", "workers/7")
        browser.press("#key a", lease)
        self.see_all("#leases tbody th", [lease])
        browser.press("#leases button", "Revoke")
        self.confirm("1 key")
        self.see("#leases", "No such lease")
        self.assertEqual(self.node.get("workers/7").status, 404)

    def test_large_folders_open_with_few_requests(self):
        def lists():
            return self.node.request("GET", "/stats").json()["requests"]["by_route"].get("GET /kv", {}).get("200", 0)

        for first in range(0, KEYS, 1000):
            self.db.batch([{"type": "set", "key": f"large/a/{i:07}", "value": "1"} for i in range(first, first + 1000)])
        self.db.put("large/b", "1")
        before, began = lists(), time.monotonic()
        self.open("keys?prefix=large/")
        self.listed("a/", "b")
        self.see("#count", f"{KEYS + 1:,} keys")
        print(f"{KEYS} keys: the first view took {time.monotonic() - began:.2f} s")
        self.assertLessEqual(lists() - before, 8, "four requests, which may be repeated once")
        self.see("#list", f"{KEYS:,} keys")
        self.open("keys?prefix=large/&before=large/b")
        self.listed("a/")
        self.see("#list", f"{KEYS:,} keys")
        browser.press("#list a", "a/")
        for button, first in ("Next", 0), ("Next", 100), ("Previous", 200), ("Previous", 100), (None, 0):
            self.listed(*(f"{i:07}" for i in range(first, first + 100)))
            if button:
                browser.press("#pages a", button)
        self.see_all("#pages a", ["Next"])
        browser.fill("#find-key", "a/0001")
        self.see("#matches", "100 of the first")
        browser.press("#matches button", "Search further")
        self.see("#matches", "200 of the first")
        browser.fill("#find-key", "large/a/000599")
        self.listed(*(f"{i:07}" for i in range(5990, 6000)))

        browser.press("#path a", "large")
        self.listed("a/", "b")
        began = time.monotonic()
        ask(self.node, "DELETE", "/kv?prefix=large/a/&timeout=60s")
        self.listed("b")
        browser.press("#tabs a", "Deleted")
        self.see("#list", "At least", "more; type a longer prefix")
        print(f"their deletion was shown after {time.monotonic() - began:.2f} s")


class Members(Page):
    def test_charts_follow_the_load_and_a_lost_member_is_shown(self):
        with Cluster(3, "--redirect", environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            follower = next(node for node in cluster.nodes if node is not leader)
            browser.open(f"{follower.url}/ui#/cluster")
            self.see("#summary", "leads 3 members")
            self.until("all reach each other", lambda: browser.text("#links"), lambda text: text.count(" ms") == 6)
            with follower.client() as db:
                self.until(
                    "the charts show the writes",
                    lambda: (
                        db.put("load", "1") and [browser.text(f"{chart} .writes dd") for chart in ("#rate", "#latency")]
                    ),
                    lambda shown: shown[0] not in ("–", "0/s") and shown[1].endswith(" ms"),
                )
            self.assertRegex(
                browser.run("return document.querySelector('#latency path.writes').getAttribute('d')"),
                r"^M[\d.]+ [\d.]+",
            )
            self.review("cluster")
            with tempfile.TemporaryDirectory() as folder:
                browser.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=folder)
                browser.press("#cluster-actions button", "backup")
                self.until("a backup is saved", lambda: os.listdir(folder), lambda names: names == ["holdfast.backup"])
            leader.kill()
            self.see("#trouble", f"{leader.name} does not answer", "The cluster may stop if", f"{leader.name} is down")
            self.until(
                "the page shows the new leader",
                lambda: browser.text("#summary"),
                lambda text: any(f"{node.name} leads" in text for node in cluster.running()),
            )
            self.until(
                "nobody reaches the old one", lambda: browser.text("#links"), lambda text: text.count("no answer") == 2
            )

            browser.press("#views a", "Keys")
            self.see("#list", "load")
            follower.kill()
            self.see("#trouble", "This node does not answer")
            follower.start()
            with cluster.wait_ready().client() as db:
                db.put("written-after-the-restart", "1")
            self.see("#list", "written-after-the-restart")
            self.lose_the_quorum(cluster, follower)

    def lose_the_quorum(self, cluster, survivor):
        with cluster.client() as db:
            db.put("expiring", "kept", ttl=3600)
        self.see("#list", "expiring")
        other = next(node for node in cluster.running() if node is not survivor)
        other.kill()
        self.see("#stale", "Possibly stale", survivor.name)
        browser.command("POST", "refresh")
        browser.press("#views a", "Usage")
        self.see("#usage", "expiring")
        browser.press("#usage a", "expiring")
        self.listed("expiring", "load", "ready", "written-after-the-restart")
        self.see("#value", "kept")
        self.see("#stale")
        self.see_all("#new-key, #key button:not(.change)", ["Download"])
        self.review("stale")
        other.start()
        self.gone("#stale")
        self.see("#key", "kept", "Edit")


class Witness(Page):
    def test_the_witness_and_missing_copies_are_shown(self):
        with Cluster(2, witness=True, environment=STABLE_LEADER) as cluster:
            leader, follower = wait_redundant(cluster)
            browser.open(f"{leader.url}/ui#/cluster")
            self.see("#members", "witness")
            follower.kill()
            self.see("body", "New writes have fewer copies", f"Able to lead: {leader.name}.")


class Tokens(Page):
    def sign_in(self, token):
        browser.fill("#token", token, submit=True)

    def sign_out(self):
        browser.run("window.signedIn = true")
        browser.press("#sign-out")
        wait_for("the page is loaded again", lambda: not browser.run("return window.signedIn"))

    def submit(self, *toggled, **fields):
        for name, text in fields.items():
            browser.fill(f"#form [name={name}]", text)
        for value in toggled:
            browser.focus(f"#form input[value={value}]")
            browser.run("document.activeElement.click()")
        browser.press("#form button", "Save")

    def test_a_token_sees_its_own_keys_and_buttons(self):
        with tempfile.NamedTemporaryFile("w") as file:
            print(ROOT, file=file, flush=True)
            with Cluster(1, "--auth", f"--root-token-file={file.name}", environment=STABLE_LEADER) as cluster:
                self.node = cluster.nodes[0]
                wait_for("the node is ready", self.is_ready)
                self.use_as_root()
                self.use_as_limited_token()
                self.use_with_a_password()

    def test_a_limited_token_signs_in_and_reads_without_a_quorum(self):
        cluster = Cluster(2, environment=STABLE_LEADER)
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        with cluster:
            node = cluster.wait_ready()
            set_role(node, "own", {"key": "own", "access": "write"})
            token = make_token(node, "own", "own")["token"]
            node.put("own", "kept")
            next(other for other in cluster.nodes if other is not node).kill()
            browser.open(f"{node.url}/ui#/keys?key=own")
            self.sign_in(token)
            self.see("#stale", "Possibly stale")
            self.listed("own")
            self.see("#value", "kept")

    def is_ready(self):
        try:
            return self.node.request("GET", "/readyz").status == 200
        except OSError:
            return False

    def as_root(self, method, path, body=None):
        response = ask(self.node, method, path, body, headers={"Authorization": "Bearer " + ROOT})
        self.assertLess(response.status, 300, response)
        return response.json()

    def use_as_root(self):
        for key in (
            "app/billing/rate",
            "app/other/secret",
            "shared/motd",
            "shared/motd",
            "single",
            "single2",
            "m1",
            "inbox/1",
        ):
            self.as_root("PUT", f"/kv/{key}", {"value": "old"})
        browser.open(f"{self.node.url}/ui#/cluster")
        self.sign_in("wrong")
        self.see("#sign-in-error", "not valid")
        self.review("sign-in")
        self.sign_in(ROOT)
        self.see_all("#cluster-view button", ["Download a backup", "Remove"])
        browser.press("#views a", "Access")
        self.manage_roles()
        self.manage_identities()
        browser.press("#views a", "Cluster")
        self.sign_out()

    def manage_roles(self):
        browser.press("#role-actions button")
        browser.press("#form button", "Add a permission")
        self.submit(name="app", key="app/billing/")
        self.see("#roles [data-id=app]", "app/billing/", "read only")
        browser.press("#role-actions button")
        self.submit(name="app")
        self.see("#form-error", "exists already")
        browser.press("#form button", "Cancel")
        self.confirm("Discard your changes?")
        permissions = [
            {"key_b64": "/wA=", "access": "write-only"},
            {"start": "m", "end": "p", "access": "write"},
            {"start": "x", "access": "read"},
        ]
        self.as_root("PUT", "/auth/roles/jobs", {"permissions": permissions})
        browser.press("#roles [data-id=jobs] button", "Edit")
        self.review("role")
        self.submit("backup")
        self.see("#roles [data-id=jobs]", "admin: backup")
        self.assertEqual(self.as_root("GET", "/auth/roles/jobs")["permissions"], [*permissions, {"admin": ["backup"]}])

    def manage_identities(self):
        browser.press("#identity-actions button", "New token")
        self.submit("jobs", name="nightly", ttl="30d")
        self.see("#secret", "hf_")
        bearer = {"Authorization": "Bearer " + browser.text("#secret")}
        self.assertEqual(ask(self.node, "GET", "/auth/whoami", headers=bearer).json()["roles"], ["jobs"])
        browser.press("#question-no")
        browser.press("#identity-actions button", "New user")
        self.submit("jobs", name="alice", password="first")
        self.see("#identities [data-id=alice]", "password", "jobs")
        browser.press("#identities [data-id=alice] button", "Edit")
        self.submit("jobs", "app", password="grüne Wiese")
        self.gone("#form")
        self.see_all("#identities [data-id=alice] .badge", ["app"])
        self.review("access")
        for row in "#identities [data-id=nightly]", "#roles [data-id=jobs]":
            browser.press(f"{row} button", "Delete")
            self.confirm("at once")
            self.gone(row)
        self.as_root("POST", "/v3/auth/role/add", {"name": "root\u200b "})
        self.see("#roles", r"root\xe2\x80\x8b\x20")
        self.as_root("POST", "/v3/auth/role/add", {"name": ".."})
        browser.press("#roles [data-id='..'] button", "Delete")
        self.confirm("at once")
        self.see("#question", "holdfast role delete ..")
        browser.press("#question-no")

    def use_with_a_password(self):
        browser.fill("#user", "alice")
        self.sign_in("first")
        self.see("#sign-in-error", "invalid user ID or password")
        self.sign_in("grüne Wiese")
        self.see("#identity", "alice")
        browser.press("#views a", "Keys")
        self.listed("app/")

    def use_as_limited_token(self):
        self.as_root(
            "PUT",
            "/auth/roles/billing",
            {
                "permissions": [
                    {"prefix": "app/billing/", "access": "write"},
                    {"prefix": "shared/", "access": "read"},
                    {"key": "single", "access": "read"},
                    {"start": "m", "end": "p", "access": "read"},
                    {"prefix": "inbox/", "access": "write-only"},
                ]
            },
        )
        self.sign_in(self.as_root("POST", "/auth/tokens", {"name": "billing", "roles": ["billing"]})["token"])
        self.see("#identity", "billing")
        self.see("#members", self.node.name)
        self.see_all("#cluster-view button", [])
        browser.press("#views a", "Keys")
        self.listed("app/", "m1", "shared/", "single")
        self.see("#permissions", "app/billing/", "m … p", "read and write", "read only", "write only")
        self.review("limited")
        self.see("#list [data-id='app/']", "1 key")
        browser.fill("#find-key", "e")
        self.see_all("#matches .mono", ["app/billing/rate", "shared/motd", "single"])
        for pattern, keys in ("s**", ["shared/motd", "single"]), ("*/*/rate", ["app/billing/rate"]):
            browser.fill("#find-key", pattern)
            self.see_all("#matches .mono", keys)
        browser.press("#views a", "Usage")
        self.see("#usage-total", "4 keys that you may read")
        self.see_all("#usage .mono, #usage button", ["app/billing/rate", "Delete", "shared/motd", "single", "m1"])
        self.gone("#access-link")
        browser.open(f"{self.node.url}/ui#/access")
        self.see("#identities", "No access")
        browser.press("#views a", "Keys")
        browser.press("#list a", "app/")
        self.listed("billing/")
        self.save("app/billing/rate", "old", "new")
        self.see_all("#key button:not(.change)", ["Download", "Edit", "Delete", "Restore this version"])
        browser.fill("#find-key", "shared/motd", submit=True)
        self.see_all("#key-title", ["shared/motd"])
        self.see("#history", "created")
        self.see_all("#new-key, #key button:not(.change)", ["Download"])

        browser.press("#permissions a", "inbox/")
        self.see("#list", "No access")
        browser.press("#new-key")
        browser.run("document.querySelector('#editor [name=replace]').click()")
        browser.fill("#editor-key", "inbox/2", submit=True)
        self.gone("#editor")
        self.assertEqual(self.as_root("GET", "/kv/inbox/2")["value"], "")

        for key in "shared/motd", "app/other/secret":
            self.as_root("DELETE", f"/kv/{key}")
        browser.open(f"{self.node.url}/ui#/deleted")
        self.listed("shared/motd")
        self.see_all("#list button", [])
        browser.press("#views a", "Leases")
        self.see("#leases", "No leases")
        self.see("#locks", "No locks are held")
        self.assertEqual(
            [
                route
                for route, counts in self.as_root("GET", "/stats")["requests"]["by_route"].items()
                if "403" in counts
            ],
            [],
            "the console asked for something that the token may not do",
        )
        self.as_root("DELETE", "/auth/tokens/billing")
        self.see("#sign-in-error", "not valid")


class Space(Page):
    def test_status_metrics_doctor_and_console_show_the_same_figures(self):
        names = {
            "data": "state_data",
            "history": "history",
            "reusable": "state_reusable",
            "free": "state_free",
            "quota": "quota",
        }

        def size(n):
            step = max(n.bit_length() - 1, 0) // 10
            return f"{n / 1024**step:.1f} {' KMG'[step]}iB" if step else f"{n} B"

        def differences():
            space, measured = node.status()["space"], series(metrics(node))
            report = run("doctor", f"--endpoints={node.url}").stdout
            return [
                (name, n, shown, report)
                for name, metric in names.items()
                for n in [space[f"{name}_bytes"]]
                for shown in [browser.text(f"#space [data-id={name.title()}] dd")]
                if measured[f"holdfast_{metric}_bytes"] != n or f"{name} {size(n)}" not in report or shown != size(n)
            ]

        # The map limits what is free, because other tests change the disk.
        with Cluster(1, "--quota=1MiB", "--state-map-size=64MiB", environment=STABLE_LEADER) as cluster:
            node = cluster.wait_ready()
            for _ in range(3):
                node.put("large", bytes(900_000))
            browser.open(f"{node.url}/ui#/cluster")
            self.until("the figures agree", differences, lambda found: not found)
            self.see("body", "The data is near the quota.")
            self.review("space")

    def test_a_backup_shows_its_progress(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            node = cluster.wait_ready()
            for i in range(16):  # more than a connection buffers
                ask(node, "PUT", f"/kv/{i}", {"value": "x" * 1_000_000})
            browser.open(f"{node.url}/ui#/cluster")
            self.see("#node", node.name)
            unread = node.connect()
            unread.http.request("GET", "/snapshot")
            self.see("#node", "sending a backup: ", "s left")
            unread.close()
            self.gone("#node [data-id='In progress']")

    def test_a_pending_upgrade_is_shown(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            node = releases.start(cluster.wait_ready(), releases.NEXT)
            cluster.wait_ready()
            browser.open(f"{node.url}/ui")
            self.see("#trouble", "is not finalized", "holdfast upgrade finalize")
            self.assertEqual(ask(node, "POST", "/cluster/finalize").status, 200)
            self.see_all("#trouble p", [])

    def test_a_full_quota_is_explained_and_repaired(self):
        with Cluster(1, "--quota=4MiB", environment=STABLE_LEADER) as cluster, cluster.wait_ready().client() as db:
            node = cluster.nodes[0]
            for prefix, n, size in (
                ("/ci/logs/api/", 400, 5000),
                ("/ci/logs/web/", 170, 5000),
                ("/ci/jobs/", 300, 600),
                ("/shop/carts/", 700, 400),
                ("/shop/products/", 150, 1500),
                ("session:", 1000, 60),
            ):
                for first in range(0, n, 100):
                    db.batch(
                        [
                            {"type": "set", "key": f"{prefix}{i}", "value": "x" * size}
                            for i in range(first, min(n, first + 100))
                        ]
                    )
            db.put("motd", "hello")
            db.put("/shop/catalog.json", "x" * (4 * 2**20 - node.status()["space"]["data_bytes"] - 100))
            browser.open(f"{node.url}/ui#/keys?key=motd")
            browser.press("#key button", "Edit")
            browser.fill("#editor-value", "hello again")
            browser.press("#editor-save")
            self.see("#trouble", "Alarm", "quota", "See what takes the space")
            browser.press("#editor-error a", "See what takes the space")
            self.confirm("Discard your changes?")
            self.see("#quota", "4.0 MiB quota (100%)")
            self.see("#usage [data-id='prefix /ci/logs/']", "69%", "570", "2.8 MiB")
            self.gone("#trouble a")
            self.review("usage")
            browser.press("#usage-tabs a", "Most keys")
            self.see("#usage [data-id='prefix session:']", "37%", "1,000")
            browser.press("#usage a", "/ci/logs/")
            self.see_all("#usage .mono", ["/ci/logs/api/", "/ci/logs/web/"])
            browser.press("#usage button", "Delete")
            self.confirm("400 keys", "/ci/logs/api/")
            self.see("#quota", "51%")
            self.see_all("#trouble p", [])
            browser.press("#views a", "Keys")
            self.save("motd", "hello", "hello again")


if __name__ == "__main__":
    main()
