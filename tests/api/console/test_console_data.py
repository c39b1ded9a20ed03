#!/usr/bin/env python3
"""The web console loses no data, widens no access, and tells the truth about keys: with slow saves, lost
responses and other writers."""

import contextlib
import json
import pathlib
import tempfile
import threading

from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import PATIENT, STABLE_LEADER, Cluster, SharedCluster, ask, main, wait_for
from support.console_page import ConsolePage

# The node applies the next request whose method and address match, but its response is lost.
LOSE_RESPONSE = """
const pattern = new RegExp(arguments[0]), original = fetch;
window.fetch = async (url, options) => {
    const response = await original(url, options);
    if (!pattern.test(`${options.method} ${url}`) || options.body?.includes?.("dry_run")) return response;
    window.fetch = original;
    throw new TypeError("Failed to fetch");
};
"""
# Refuses each request for which the expression holds, as a node would.  Collects the writes in `sent`.
REFUSE = """
const [error, status] = arguments, original = fetch;
window.sent = [];
window.fetch = async (url, options) => {
    if (options.method !== "GET") sent.push(options.body ?? url);
    return %s ? Response.json({ error }, { status }) : original(url, options);
};
"""
# The random patterns and keys for which the search disagrees with a regular expression, or skips a spelling.
WRONG_MATCHES = """
return import("./ui/search.js").then(({ nextSpelling, searchTest }) => {
    let state = 1;
    const random = n => (state = state * 48271 % 2147483647) % n;
    const text = (letters, max) => Array.from({ length: random(max) }, () => letters[random(letters.length)]).join("");
    const spellings = ["A/B", "A/b", "a/B", "a/b"];
    return Array.from({ length: 5000 }, () => [`${text("aB/*", 5)}*${text("aB*", 3)}`, text("aAbB/_z", 6)])
        .filter(([pattern, key]) => {
            const expected = new RegExp(`^${pattern.replace(/\\*+/g, stars => stars[1] ? ".*" : "[^/]*")}$`, "i");
            return searchTest(pattern)(key) !== expected.test(key) ||
                nextSpelling(key, "a/b") !== spellings.find(spelling => spelling > key);
        });
});
"""
# Each read of a key or of the roles takes a while, as on a slow node.
SLOW_READS = """
const original = fetch;
window.fetch = async (url, options) => {
    const response = await original(url, options);
    if (options.method === "GET" && /^(kv|history|auth.roles|quotas)/.test(url))
        await new Promise(resolve => setTimeout(resolve, 300));
    return response;
};
"""
EXPLAIN = (
    'return import("./ui/dom.js").then(({ explain }) => explain({ status: 400, message: `No\\n${arguments[0]}` }))'
)
DIFFERENCE = 'return import("./ui/diff.js").then(({ difference }) => difference(...arguments).textContent)'
browser = None


def setUpModule():
    global browser
    browser = ConsolePage.start_browser()


@contextlib.contextmanager
def paused(*nodes):
    for node in nodes:
        node.pause()
    try:
        yield
    finally:
        for node in nodes:
            node.resume()


def press_escape():
    for kind in "rawKeyDown", "keyUp":
        browser.devtools("Input.dispatchKeyEvent", type=kind, key="Escape", code="Escape", windowsVirtualKeyCode=27)


def text_of(selector):
    return browser.run("return document.querySelector(arguments[0]).value", selector)


def choose(selector, value):
    browser.run("document.querySelector(arguments[0]).value = arguments[1]", selector, value)


class Page(ConsolePage):
    def setUp(self):
        super().setUp()
        self.node = self.cluster.wait_ready()
        self.db = self.enterContext(self.node.client())

    def open(self, address):
        browser.open(f"{self.node.url}/ui#/{address}")

    def item(self, key):
        """The key's value and version, or None."""
        response = ask(self.node, "GET", f"/kv/{key}")
        return None if response.status == 404 else (response.json()["value"], response.json()["version"])

    def count(self, prefix):
        return ask(self.node, "GET", f"/kv?prefix={prefix}&count_only").json()["count"]

    def fill_keys(self, keys):
        for first in range(0, len(keys), 1000):
            self.db.batch([{"type": "set", "key": key, "value": "old"} for key in keys[first : first + 1000]])

    def delete_prefix(self, prefix):
        return ask(self.node, "DELETE", f"/kv?prefix={prefix}&timeout=60s").json()["revision"]

    def edit(self, key, text):
        self.open(f"keys?key={key}")
        self.see_all("#key-title", [key])
        browser.press("#key button", "Edit")
        browser.fill("#editor-value", text)


class Editor(Page, SharedCluster):
    NODES = 1

    def test_a_slow_save_locks_the_form_until_it_is_done(self):
        self.fill_keys(["slow/a", "slow/b"])
        self.edit("slow/a", "port=80")
        with paused(self.node):
            browser.press("#editor-save")
            self.see("#editor-save", "Saving")
            browser.fill("#editor-value", "port=8080")
            browser.press("#editor-save")
            browser.press("#editor-cancel")
            press_escape()
            press_escape()
            self.see("#editor")
            self.assertEqual(text_of("#editor-value"), "port=80")
        self.see("#toast", "saved")
        self.gone("#editor")
        self.edit("slow/b", "second")
        browser.press("#editor-save")
        self.gone("#editor")
        self.assertEqual([self.item("slow/a"), self.item("slow/b")], [("port=80", 2), ("second", 2)])

    def test_escape_asks_before_it_discards_text(self):
        self.fill_keys(["escape"])
        self.edit("escape", "typed")
        for _ in range(3):  # browsers let a page refuse only the first
            press_escape()
            self.see("#question", "Discard your changes?")
            press_escape()
            self.gone("#question")
        self.see("#editor")
        self.assertEqual(text_of("#editor-value"), "typed")
        self.assertFalse(browser.run("return dispatchEvent(new Event('beforeunload', { cancelable: true }))"))
        press_escape()
        self.confirm("Discard")
        self.gone("#editor")
        browser.press("#key button", "Edit")
        self.see("#editor")
        press_escape()  # nothing would be lost
        self.gone("#editor")
        self.gone("#question")
        self.assertEqual(self.item("escape"), ("old", 1))

    def test_a_conflict_shows_the_other_version_and_keeps_the_text(self):
        self.fill_keys(["contested"])
        self.edit("contested", "mine")
        for theirs in "first of theirs", "second of theirs":
            revision = self.db.put("contested", theirs)
            browser.press("#editor-save")
            self.see("#editor-other", theirs, f"Replace revision {revision}")
            self.assertEqual(self.item("contested")[0], theirs)
            browser.focus("#editor [name=over]")
            browser.type(" ")
        self.review("conflict")
        browser.press("#editor-cancel")
        self.see("#question", "Discard your changes?")
        browser.press("#question-no")
        browser.press("#editor-save")
        self.see_all("#value", ["mine"])

        self.gone("#editor")
        self.edit("contested", "again")
        self.db.delete("contested")
        browser.press("#editor-save")
        browser.focus("#editor [name=over]")
        browser.type(" \n")
        self.gone("#editor")
        self.assertEqual(self.item("contested"), ("again", 1))

    def test_a_new_key_never_expires_and_errors_name_the_field(self):
        self.open("keys?prefix=never/")
        browser.press("#new-key")
        browser.fill("#editor-key", "never/a")
        browser.fill("#editor-ttl", "soon", submit=True)
        self.see("#editor-error", '"Expires after" is "soon"')
        self.assertNotRegex(browser.text("#editor-error"), "curl|holdfast-api|GET /|arameter")
        self.review("editor-error")
        browser.run(LOSE_RESPONSE, "^PUT kv")
        browser.fill("#editor-ttl", "Never", submit=True)
        self.see("#editor-error", "not known whether this was saved")
        browser.press("#editor-save")
        self.see("#key-details", "never")
        self.assertEqual(self.item("never/a"), ("", 1))

    def test_a_save_whose_response_was_lost_is_no_conflict(self):
        self.fill_keys(["lost"])
        self.edit("lost", "new")
        browser.run(LOSE_RESPONSE, "^PUT kv")
        browser.press("#editor-save")
        self.see("#editor-error", "not known whether this was saved")
        browser.press("#editor-save")
        self.gone("#editor")
        self.assertEqual(self.item("lost"), ("new", 2))

    def test_a_full_store_of_idempotency_keys_stops_no_save(self):
        self.fill_keys(["full"])
        self.edit("full", "new")
        error = {"code": "too_many_idempotency_keys", "message": "full", "outcome": "not_applied"}
        browser.run(REFUSE % "options.headers['Idempotency-Key']", error, 429)
        browser.press("#editor-save")
        self.gone("#editor")
        self.assertEqual(self.item("full"), ("new", 2))


class NoMajority(Page, SharedCluster):
    ENVIRONMENT = STABLE_LEADER

    def test_a_save_that_timed_out_is_applied_once(self):
        self.fill_keys(["port"])
        self.edit("port", "80")
        browser.focus("#editor-save")
        with paused(*self.cluster.followers()):
            browser.press_enter()
            self.see("#editor-error", "not known whether this was saved")
            browser.fill("#editor-value", "8080")
            self.assertEqual(text_of("#editor-value"), "80")
            self.review("in-doubt")
        self.cluster.wait_ready()  # the first attempt has usually been applied by now
        browser.press("#editor-save")
        self.see("#toast", "The value was saved.")
        self.assertEqual(self.item("port"), ("80", 2))


class Undo(Page, SharedCluster):
    NODES = 1

    @contextlib.contextmanager
    def counting(self, key):
        """Another client adds to the key all the time.  Yields the list of its responses."""
        responses, stop = [], threading.Event()

        def count():
            body = {"operations": [{"type": "add", "key": key}]}
            while not stop.wait(0.05):
                responses.append(ask(self.node, "POST", "/batch", body, key=str(len(responses))))

        thread = threading.Thread(target=count)
        thread.start()
        try:
            wait_for("the other client has written", lambda: responses)
            yield responses
        finally:
            stop.set()
            thread.join()

    def test_8000_keys_return_while_another_client_writes_and_nothing_else_changes(self):
        self.fill_keys([f"users/{i}" for i in range(8000)] + ["app/config"])
        revision = self.delete_prefix("users/")
        self.db.put("app/config", "new")
        self.db.put("app/later", "new")
        with self.counting("users/count") as writes:
            self.open("deleted")
            browser.press(f"#list [data-id='{revision}'] .revert")
            self.see("#question", "8,000 keys will be restored", "and 7,900 more")
            before = len(writes)
            wait_for("the other client has written since the preview", lambda: len(writes) > before + 1)
            self.confirm()
            self.see("#toast", "8,000 keys restored")
        self.assertEqual(self.count("users/"), 8001)
        self.assertEqual(self.item("users/count"), (str(len(writes)), len(writes)))
        self.assertEqual([self.item("app/config"), self.item("app/later")], [("new", 2), ("new", 1)])

    def test_a_folder_is_deleted_and_newer_values_stay_and_are_named(self):
        self.fill_keys(["shop/a", "shop/b", "shop/c", "shop/d", "shopping"])
        self.open("keys")
        self.see("#list", "shopping")
        self.gone("#folder-actions button")
        browser.press("#list a", "shop/")
        self.see("#folder-actions", "Delete folder")
        self.review("folder")
        browser.press("#folder-actions button")
        browser.run(LOSE_RESPONSE, "^DELETE kv")
        self.confirm("Delete 4 keys?", "shop/")
        self.see("#question", "not known whether")
        self.db.put("shop/a", "newer")
        self.confirm("Try again")
        self.see("#toast", "4 keys deleted")
        self.listed("a")

        browser.press("#tabs a", "Deleted")
        browser.press(".revert")
        self.see("#question", "3 keys will be restored", "1 key will be left alone", "shop/a")
        self.review("undo")
        self.db.put("shop/b", "newest")
        self.confirm()
        self.see("#question", "2 keys restored", "2 keys were left alone", "shop/a", "shop/b")
        self.assertEqual(
            [self.item(f"shop{name}")[0] for name in ("/a", "/b", "/c", "/d", "ping")],
            ["newer", "newest", "old", "old", "old"],
        )

    def test_keys_that_had_a_time_to_live_offer_no_undo(self):
        self.db.put("timed/expired", "1", ttl=1)
        self.db.put("timed/deleted", "1", ttl=3600)
        self.db.delete("timed/deleted")
        self.open("deleted?prefix=timed/")
        self.see("#list [data-id='timed/expired'] .badge", "expired")
        self.see("#list [data-id='timed/deleted'] .badge", "had a lease")
        self.gone(".revert")

    def test_before_an_upgrade_is_finalized_undo_says_so_and_tries_nothing_else(self):
        self.fill_keys(["early/a", "early/b"])
        self.delete_prefix("early/")
        self.open("deleted?prefix=early/")
        browser.run(REFUSE % "options.body?.includes('undo')", {"code": "not_finalized", "message": "no"}, 409)
        browser.press(".revert")
        self.see("#question", "Nothing was changed", "holdfast upgrade finalize")
        self.gone("#question-yes")
        self.assertEqual([json.loads(body)["dry_run"] for body in browser.run("return sent")], [True])


class Views(Page, SharedCluster):
    NODES = 1

    def test_far_changes_are_all_shown_and_an_old_version_is_opened_and_downloaded(self):
        lines = [f"line {i % 50}" for i in range(2500)]
        old = "\n".join(lines)
        lines[2], lines[2400] = "line 7", "line changed"
        self.db.put("long", "first")
        revision = self.db.put("long", old)
        self.db.put("long", "\n".join(lines))
        self.open("keys?key=long")
        self.see_all("#history .removed", ["removed: line 2", "removed: line 0"])
        self.see_all("#history .added", ["added: line 7", "added: line changed"])
        browser.press("#history li:nth-child(2) .change")
        browser.press("#history .version button", "Open")
        self.see_all("#question pre", [old])
        self.review("old-version")
        browser.press("#question-no")
        with tempfile.TemporaryDirectory() as folder:
            browser.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=folder)
            browser.press("#history .version button", "Download")
            file = pathlib.Path(folder, f"revision-{revision}-long")
            self.until("the version is saved", lambda: list(file.parent.iterdir()), lambda files: files == [file])
            self.assertEqual(file.read_text(encoding="utf-8"), old)

        settings = {f"setting{i}": i for i in range(1000)}
        self.db.put("json", json.dumps(settings))
        self.db.put("json", json.dumps({**settings, "setting3": "early", "setting990": False}))
        self.open("keys?key=json")
        self.see_all("#history .removed mark", ["3", "990"])
        self.see_all("#history .added mark", ['"early"', "false"])
        browser.press("#history li:nth-child(2) .change")
        self.review("far-changes")

    def test_any_two_versions_are_compared(self):
        first, _, third, _ = (self.db.put("versions", value) for value in ("one", "two", "three", "four"))
        self.open("keys?key=versions")
        self.see_all("#history .diff > div", ["removed: three", "added: four"])
        browser.focus("#history select")
        browser.type(f"revision {first}")
        self.see_all("#history .diff > div", ["removed: one", "added: four"])
        self.review("compare")
        browser.press("#history .change")
        browser.press("#history li:last-child .change")
        browser.focus("#history li:last-child select")
        browser.type(f"revision {third}")
        self.see_all("#history .diff > div", ["removed: one", "added: three"])

    def test_hints_name_the_page_that_does_what_a_command_does(self):
        self.open("keys")
        for hint, expected in (
            ("Delete keys (see holdfast usage)", "Delete keys (see the Usage page)"),
            ("Raise the limit with holdfast quota set", "Raise the limit on the Usage page"),
            ("holdfast member list shows all ids", "The Cluster page shows all ids"),
            ("Remove it first: holdfast member remove 00ff", "Remove it first: use the Cluster page"),
            ("Delete a role; to see them: holdfast role list", "Delete a role; to see them: use the Access page"),
            ("See holdfast doctor", "See holdfast doctor"),
        ):
            self.assertEqual(browser.run(EXPLAIN, hint), f"No\n{expected}")

    def test_a_difference_says_what_it_leaves_out(self):
        def moved(n):
            """The first n of 3000 lines move to the end, which takes 2n edits."""
            lines = [str(i) for i in range(3000)]
            return browser.run(DIFFERENCE, "\n".join(lines), "\n".join(lines[n:] + lines[:n]))

        def changed(n):
            return browser.run(DIFFERENCE, *(" ".join(f"{i} {word}" for i in range(n)) for word in ("on", "off")))

        self.open("keys")
        self.assertIn("not shown, with 1,700 changes", moved(1000))
        self.assertIn("Too many lines have moved", moved(1001))
        self.assertNotIn("not shown", changed(50))
        self.assertIn("1 more change not shown", changed(51))

    def test_a_search_ignores_case_and_follows_changes(self):
        keys = ["SERVICES/eu/svc-77", "services/Äu/SVC-77", "services/us/svc-77"]
        self.fill_keys([*keys, "services/us/svc-770", *(f"filler/{i}" for i in range(3000))])
        self.open("keys")
        browser.fill("#find-key", "Services/*/svc-77")
        self.see_all("#matches .mono", sorted(keys))
        self.see("#pattern-hint", "* stops at a slash")
        self.db.delete("services/us/svc-77")
        self.see_all("#matches .mono", keys[:2])
        browser.fill("#find-key", "*/ä*/")
        self.see_all("#matches .mono", [keys[1]])
        browser.fill("#find-key", "Svc-77")
        self.see("#matches", "svc-770")
        self.db.delete("services/us/svc-770")
        self.see_all("#matches .mono", keys[:2])
        self.open("deleted")
        browser.fill("#find-key", "Services/*/svc-77")
        self.listed("services/us/svc-77")
        browser.fill("#find-key", "SVC-770")
        self.listed("services/us/svc-770")
        self.assertEqual(browser.run(WRONG_MATCHES), [])

    def test_spaces_at_the_ends_of_a_name_are_visible(self):
        self.fill_keys(["space/ a", "space/a", "space/a ", "space/a  b", "space/a b"])
        self.open("keys?prefix=space/")
        self.listed(r"\x20a", "a", r"a\x20", r"a\x20 b", "a b")
        browser.fill("#find-key", "e/a ")
        self.see_all("#matches .mono", [r"space/a\x20", r"space/a\x20 b", "space/a b"])
        self.see_all("#matches mark", [r"a\x20", r"a\x20", "a "])
        browser.fill("#find-key", r"space/a\x20", submit=True)
        self.see_all("#key-title", [r"space/a\x20"])


class Access(Page):
    @classmethod
    def setUpClass(cls):
        cluster = Cluster(1, environment=PATIENT)
        cluster.token, cluster.extra = ROOT, ("--auth", f"--root-token-file={root_file(cluster)}")
        cls.cluster = cls.enterClassContext(cluster)

    def tearDown(self):
        browser.run("sessionStorage.clear()")
        super().tearDown()

    def sign_in(self, address, name=None, *permissions):
        if name:
            set_role(self.node, name, *permissions)
        self.open(address)
        browser.fill("#token", make_token(self.node, name, name)["token"] if name else ROOT, submit=True)

    def limits(self, prefix):
        quota = ask(self.node, "GET", f"/quotas/{prefix}").json()
        return quota["max_bytes"], quota["max_keys"]

    def test_an_uneven_folder_returns_whole_from_wherever_its_undo_is_pressed(self):
        self.fill_keys([f"shop/catalog/brands/{i}" for i in range(2000)])
        self.fill_keys([f"shop/catalog/items/i{i}" for i in range(6000)])
        self.sign_in("keys", "shop", {"prefix": "shop/", "access": "write"})
        for typed in "", "shop/catalog/", "*/catalog/items/":
            revision = self.delete_prefix("shop/catalog/")
            self.open("deleted")
            self.see("#path", "All keys")
            browser.type(f"/{typed}")
            self.until(
                "the search has begun",
                lambda: browser.run("return location.hash"),
                lambda at, typed=typed: ("find" in at) == bool(typed),
            )
            browser.press(f"#list [data-id='{revision}'] .revert")
            self.confirm("under shop/.", "8,000 keys will be restored")
            self.gone(f"#list [data-id='{revision}']")
            self.see("#list", "Only the newest changes were searched")
            self.assertEqual(self.count("shop/catalog/"), 8000)
            browser.run("document.activeElement.blur()")

    def test_an_undo_covers_all_that_the_token_may_change_or_on_request_the_open_folder(self):
        own = ["corp/a/1", "corp/a/deep/1", "corp/a/deep/2", "corp/c/1", "corp/key"]
        self.fill_keys([*own, "corp/b/1", "corp/d/1", "corp/key2"])
        revision = self.delete_prefix("corp/")
        writes = [{"prefix": "corp/a/"}, {"prefix": "corp/c/"}, {"key": "corp/key"}, {"prefix": "unaffected/"}]
        permissions = [{**keys, "access": "write"} for keys in writes] + [{"prefix": "corp/b/", "access": "read"}]
        self.sign_in("deleted?prefix=corp/a/deep/", "corp", *permissions)
        browser.press(".revert")
        self.see("#question", "5 keys will be restored", "under corp/a/ and under corp/c/ and in corp/key.")
        self.review("undo-parts")
        browser.press("#question-other")
        self.confirm("under corp/a/deep/.", "2 keys will be restored")
        self.see("#toast", "2 keys restored")
        self.open("deleted")
        browser.press(f"#list [data-id='{revision}'] .revert")
        self.see("#question", "3 keys will be restored")
        self.gone("#question-other")
        browser.run(REFUSE % "options.body?.includes('key_b64')", {"code": "overloaded", "message": "busy"}, 429)
        self.confirm()
        self.see("#question", "stopped after 2 keys restored", "Busy")
        browser.command("POST", "refresh")
        browser.press(f"#list [data-id='{revision}'] .revert")
        self.confirm("1 key will be restored")
        self.see("#toast", "1 key restored")
        self.assertEqual([item.key for item in self.db.list("corp/")], own)

    def test_deleting_a_folder_names_its_locks_and_what_cannot_return(self):
        self.fill_keys([f"work/a/{i}" for i in range(1500)])
        self.db.put("work/session", "1", ttl=3600)
        ask(self.node, "POST", "/locks/work/nightly?ttl=1h")
        self.sign_in("keys?prefix=work/", "work", {"prefix": "work/", "access": "write"})
        browser.press("#folder-actions button")
        self.see("#question", "1,502 keys?", "1 lock will be broken", "2 keys cannot be restored", "work/session")
        self.review("delete-locks")

    def test_typing_continues_the_open_folder_and_slips_are_questioned(self):
        self.sign_in("keys?prefix=same/", "same", {"prefix": "same/", "access": "write"})
        browser.press("#new-key")
        browser.type("timeout \t5s")
        browser.press("#editor-save")
        self.see("#question", r"same/timeout\x20", "ends with a space")
        browser.type("\n")  # Cancel
        self.see("#editor-key:focus")
        browser.type("\ue003\n")  # Backspace
        self.see_all("#key-title", ["same/timeout"])
        self.assertEqual([(item.key, item.text) for item in self.db.list("same/")], [("same/timeout", "5s")])

    def test_a_star_or_a_space_in_a_quota_or_a_role_is_questioned(self):
        self.addCleanup(ask, self.node, "DELETE", "/quotas/star/*")
        self.sign_in("usage?prefix=star/")
        browser.press("#quotas-actions button")
        browser.type("*\t\t1.000\n")
        self.confirm("star/*", "ordinary character")
        self.see("#form-error", "like 100000")
        browser.fill("#form [name=max_keys]", "1000", submit=True)
        self.gone("#form")
        self.assertEqual(self.limits("star/*"), (None, 1000))

        self.open("access")
        browser.press("#role-actions button")
        browser.type("starred \t\nstar/*\n")
        self.confirm(r"starred\x20")
        self.see("#question", "star/*")
        browser.type("\n")  # Cancel
        self.see("#form [name=key]:focus")
        self.assertEqual(ask(self.node, "GET", "/auth/roles/starred%20").status, 404)

    def test_a_quota_that_the_form_has_not_shown_is_not_replaced(self):
        ask(self.node, "PUT", "/quotas/taken/", {"max_bytes": 2**20})
        self.addCleanup(ask, self.node, "DELETE", "/quotas/taken/")
        self.sign_in("usage", "operator", {"admin": ["operate"]})
        browser.press("#quotas-actions button")
        browser.type("taken/\t\t5\n")
        self.see("#form-error", "1 MiB exists already")
        browser.press("#form-cancel")
        self.confirm("Discard")
        browser.press("#quotas [data-id='taken/'] button", "Edit")
        ask(self.node, "PUT", "/quotas/taken/", {"max_bytes": 2**21})
        browser.type("\t5\n")
        self.see("#form-error", "changed meanwhile, to 2 MiB")
        self.assertEqual(self.limits("taken/"), (2**21, None))
        ask(self.node, "DELETE", "/quotas/taken/")
        browser.type("\n")
        self.see("#form-error", "removed meanwhile")

    def test_edit_right_after_a_save_shows_what_was_saved(self):
        self.fill_keys(["again/key"])
        ask(self.node, "PUT", "/quotas/again/", {"max_keys": 5})
        self.addCleanup(ask, self.node, "DELETE", "/quotas/again/")
        self.sign_in("keys", "again", {"prefix": "again/", "access": "write"}, {"admin": ["operate", "auth"]})
        self.see("#identity", "again")
        browser.run(SLOW_READS)
        for address, row, dialog, name in (
            ("keys?key=again/key", "#key", "#editor", "value"),
            ("usage", "#quotas [data-id='again/']", "#form", "max_keys"),
            ("access", "#roles [data-id=again]", "#form", "rate"),
        ):
            self.open(address)
            for before, typed in (None, "7000"), ("7000", "8000"):
                browser.press(f"{row} button", "Edit")
                self.assertIn(before, (None, text_of(f"{dialog} [name={name}]")), address)
                browser.fill(f"{dialog} [name={name}]", typed)
                browser.press(f"{dialog}-save")
                self.gone(dialog)

    def test_an_operator_sets_changes_and_removes_a_quota(self):
        def limits():
            return [
                (q["prefix"], q["max_bytes"], q["max_keys"]) for q in ask(self.node, "GET", "/quotas").json()["quotas"]
            ]

        self.fill_keys(["<b>/../1"])
        self.sign_in("usage")
        browser.press("#quotas-actions button", "New quota")
        browser.fill("#form [name=prefix]", "<b>/../")
        browser.fill("#form [name=max_bytes]", "1 giga", submit=True)
        self.see("#form-error", "like 500 MiB")
        browser.run("document.querySelector('#form [name=max_bytes]').value = '1.5GiB'")
        browser.press("#form-save")
        self.see("#quotas", "<b>/../", "of 1.5 GiB", "0%")
        browser.press("#quotas button", "Edit")
        browser.fill("#form [name=max_keys]", "1", submit=True)
        self.see("#quotas", "1 of 1", "100%")
        self.assertEqual(limits(), [("<b>/../", 3 * 2**29, 1)])
        self.review("quotas")
        browser.press("#quotas button", "Remove")
        self.confirm("<b>/../", "keys remain")
        self.see("#quotas", "No prefix here has a quota")
        self.assertEqual(limits(), [])

    def test_a_team_sees_its_own_quota_and_cannot_change_it(self):
        for prefix in "mine/", "theirs/":
            ask(self.node, "PUT", f"/quotas/{prefix}", {"max_keys": 5})
            self.addCleanup(ask, self.node, "DELETE", f"/quotas/{prefix}")
        self.sign_in("usage", "mine", {"prefix": "mine/", "access": "write"})
        self.see_all("#quotas .mono", ["mine/"])
        self.see_all("#quotas-card button", [])

    def test_a_token_that_may_only_write_replaces_a_key_only_if_told_to(self):
        self.fill_keys(["inbox/1"])
        self.sign_in("keys?prefix=inbox/", "sender", {"prefix": "inbox/", "access": "write-only"})
        browser.press("#new-key")
        browser.fill("#editor-value", "new")
        browser.fill("#editor-key", "inbox/1", submit=True)
        self.see("#editor-error", "cannot tell whether it exists")
        self.assertEqual(self.item("inbox/1"), ("old", 1))
        self.review("write-only")
        browser.run("document.querySelector('#editor [name=replace]').click()")
        browser.press("#editor-save")
        self.gone("#editor")
        self.assertEqual(self.item("inbox/1"), ("new", 2))

    def test_a_permission_for_a_range_shows_and_undoes_its_deletions(self):
        self.fill_keys(["l", "m/1", "m/2", "p", "x"])
        for prefix in "l", "m/", "p", "x":
            self.delete_prefix(prefix)
        ranges = {"start": "m", "end": "p", "access": "write"}, {"start": "x", "access": "read"}
        self.sign_in("deleted", "ranges", *ranges)
        self.listed("x", "m/1", "m/2")
        self.see_all(".revert", ["Undo …"])
        self.see_all("#list .author bdi", ["root", "root"])
        browser.press(".revert")
        self.confirm("from m up to p", "2 keys will be restored")
        self.listed("x")
        self.open("keys?key=m/1")
        self.see_all("#history .author bdi", ["ranges", "root", "root"])

    def test_editing_a_role_keeps_its_limits(self):
        role = {"role": "paced", "permissions": [], "rate": 500, "bytes": 10000001}
        self.assertEqual(self.node.request("PUT", "/auth/roles/paced", json.dumps(role)).status, 201)
        self.sign_in("access")
        self.see("#roles [data-id=paced]", "500 requests/s")
        browser.press("#roles [data-id=paced] button", "Edit")
        browser.press("#form button", "Add a permission")
        browser.fill("#form [name=key]", "a/", submit=True)
        self.gone("#form")
        role["permissions"] = [{"prefix": "a/", "access": "read"}]
        self.assertEqual(ask(self.node, "GET", "/auth/roles/paced").json(), role)
        self.see("#roles [data-id=paced]", "a/")
        browser.press("#roles [data-id=paced] button", "Edit")
        browser.fill("#form [name=rate]", "7", submit=True)
        self.see("#roles [data-id=paced]", "7 requests/s")

    def test_an_empty_field_of_a_role_grants_nothing(self):
        self.sign_in("access")
        browser.press("#role-actions button")
        browser.fill("#form [name=name]", "team")
        browser.press("#form button", "Add a permission")
        browser.fill("#form [name=key]", r"team-a/\x20")
        browser.press("#form button", "Add a permission")
        second = "#form .permission:nth-of-type(2)"
        for scope, missing in ("prefix", "prefix"), ("key", "key"), ("from", "start"), ("range", "start"):
            choose(f"{second} [name=scope]", scope)
            browser.press("#form-save")
            self.see("#form-error", f"Permission 2 has no {missing}.")
        browser.fill(f"{second} [name=key]", "a", submit=True)
        self.see("#form-error", "Permission 2 has no end.")
        self.assertEqual(ask(self.node, "GET", "/auth/roles/team").status, 404)
        choose(f"{second} [name=scope]", "all")
        self.review("role-error")
        browser.run(LOSE_RESPONSE, "^PUT auth/roles")
        browser.press("#form-save")
        self.see("#form-error", "not known whether")
        browser.press("#form-save")
        self.gone("#form")
        self.see_all("#roles [data-id=team] .mono", [r"team-a/\x20", "all keys"])
        stored = ask(self.node, "GET", "/auth/roles/team").json()["permissions"]
        browser.press("#roles [data-id=team] button", "Edit")
        browser.press("#form-save")
        self.gone("#form")
        self.assertEqual(ask(self.node, "GET", "/auth/roles/team").json()["permissions"], stored)

    def test_tokens_and_users_are_made_once_and_expired_ones_are_marked(self):
        make_token(self.node, "brief", ttl="1s")
        make_token(self.node, "lasting", ttl="1h")
        self.sign_in("access")
        self.see("#identities [data-id=brief]", "expired")
        self.assertNotIn("expired", browser.text("#identities [data-id=lasting]"))
        browser.press("#identity-actions button", "New token")
        browser.fill("#form [name=ttl]", "never")
        browser.fill("#form [name=name]", "lasting", submit=True)
        self.see_all("#form-error", ["Another token has this name"])
        browser.fill("#form [name=name]", "forever", submit=True)
        self.see("#secret", "hf_")
        browser.press("#question-no")
        self.see("#identities [data-id=forever]", "never")

        browser.press("#identity-actions button", "New user")
        browser.fill("#form [name=password]", "secret")
        browser.run("document.querySelector('#form [value=root]').click()")
        browser.fill("#form [name=name]", "lasting", submit=True)
        self.see("#form-error", "exists already")
        browser.run(LOSE_RESPONSE, "user/add")
        browser.fill("#form [name=name]", "alice", submit=True)
        self.see("#form-error", "not known whether")
        browser.press("#form-save")
        self.see("#identities [data-id=alice]", "root")
        self.assertNotIn("root", browser.text("#identities [data-id=lasting]"))
        self.review("expired")


if __name__ == "__main__":
    main()
