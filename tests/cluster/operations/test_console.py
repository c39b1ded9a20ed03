#!/usr/bin/env python3
"""The web console, used in a real browser.  HOLDFAST_PICTURES=DIR keeps screenshots of it.
HOLDFAST_CONSOLE_KEYS: how many keys the large folder has."""
import os
import tempfile
import unittest

from support.browser import Browser
from support.cluster import STABLE_LEADER, Cluster, env_int, main, wait_for

# Texts whose contrast with their background is below what WCAG 2 asks for (AA).
LOW_CONTRAST = """
const parse = color => color.match(/[\\d.]+/g).map(Number);
const light = ([r, g, b]) => [r, g, b].map(v => v / 255).map(v => v <= 0.04045 ? v / 12.92 : ((v + 0.055) / 1.055) ** 2.4)
    .reduce((sum, v, i) => sum + v * [0.2126, 0.7152, 0.0722][i], 0);
const ground = e => { for (; e; e = e.parentElement) { const c = parse(getComputedStyle(e).backgroundColor);
                      if (c[3] !== 0) return c; } return [255, 255, 255]; };
return [...document.querySelectorAll("body *")].filter(e => e.checkVisibility() && !e.closest("svg") &&
    [...e.childNodes].some(n => n.nodeType === 3 && n.data.trim())).filter(e => {
        const [a, b] = [light(parse(getComputedStyle(e).color)), light(ground(e))];
        return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05) < 4.5; }).map(e => e.outerHTML);
"""
# Bytes and milliseconds until each file and document has arrived once.
FIRST_VIEW = """
const loads = performance.getEntries().filter(entry => "transferSize" in entry)
    .filter((entry, i, all) => all.findIndex(other => other.name === entry.name) === i);
return [loads.reduce((sum, entry) => sum + entry.transferSize, 0),
        Math.max(...loads.map(entry => entry.responseEnd))];
"""


def picture(browser, name):
    if os.environ.get("HOLDFAST_PICTURES"):
        browser.save_picture(os.path.join(os.environ["HOLDFAST_PICTURES"], name))


def freeze(browser):
    """Ends the page's refreshing, which would replace elements during a check."""
    browser.run("refresh = () => window.frozen = true")
    wait_for("the page stops refreshing", lambda: browser.run("return window.frozen"))


def open_console(browser, node):
    browser.open(f"http://{node.http_addr}/ui")
    wait_for("the console shows the leader", lambda: "leads 3 members" in (browser.text("#summary") or ""))


class Console(unittest.TestCase):
    def check_access(self, browser):
        for element in browser.run("return [...(document.querySelector('dialog[open]') ?? document)"
                                   ".querySelectorAll('button, input, textarea, a')]"
                                   ".filter(e => e.checkVisibility())"):
            name = browser.command("GET", f"element/{next(iter(element.values()))}/computedlabel")
            self.assertNotEqual(name, "", "a control has no name for a screen reader")
        self.assertEqual(browser.run(LOW_CONTRAST), [])

    def edit_keys(self, browser, node):
        wait_for("the keys are listed", lambda: "No keys" in browser.text("#keys"))
        browser.click(browser.find("#new-key"))
        browser.write(browser.find("#editor-key"), "app/grüße/1")
        browser.write(browser.find("#editor-value"), "hello & <world>")
        self.check_access(browser)
        browser.click(browser.find("#editor-save"))
        wait_for("the key's folder is listed", lambda: browser.text("#keys") == "app/")
        self.assertEqual(node.get("app/grüße/1").body, b"hello & <world>")
        for folder in ("app/", "grüße/"):
            browser.click(browser.find_text("#keys button", folder))
        browser.click(browser.find_text("#keys button", "1"))
        wait_for("the editor shows the value",
                 lambda: browser.run("return document.getElementById('editor-value').value") == "hello & <world>")
        self.assertEqual(node.put("app/grüße/1", "changed by another client").status, 200)
        browser.click(browser.find("#editor-save"))
        wait_for("the console does not overwrite it", lambda: "changed meanwhile" in browser.text("#editor-error"))
        self.assertEqual(node.get("app/grüße/1").body, b"changed by another client")
        browser.click(browser.find_text("#editor button", "Close"))

    def test_keys_are_browsed_and_a_new_leader_is_shown(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster, Browser(height=1250) as browser:
            leader = cluster.wait_ready()
            leader.request("DELETE", "/kv?prefix=")
            follower = next(node for node in cluster.nodes if node is not leader)
            open_console(browser, follower)
            self.edit_keys(browser, follower)
            self.check_access(browser)
            wait_for("all reach each other", lambda: browser.text("#links").count(" ms") == 6)
            picture(browser, "console.png")
            leader.kill()
            wait_for("the page shows the new leader",
                     lambda: any(f"{node.name} leads" in browser.text("#summary") for node in cluster.running()))
            wait_for("and the missing one", lambda: f"{leader.name} does not answer" in (browser.text("#trouble") or ""))
            wait_for("which nobody reaches", lambda: browser.text("#links").count("no answer") == 2)
            picture(browser, "console-member-lost.png")
            self.assertEqual([line for line in browser.console_messages() if "412" not in line], [])
            with self.subTest("axe-core"):
                freeze(browser)
                self.assertEqual(browser.accessibility_violations(), [])
                browser.click(browser.find("#new-key"))
                self.assertEqual(browser.accessibility_violations(), [])

    @staticmethod
    def open_key(browser, key):
        browser.write(browser.find("#find-key"), key + "\ue007")  # Enter
        wait_for("the editor opens", lambda: browser.text("#editor"))

    def save(self, browser, key, old="", new=""):
        self.open_key(browser, key)
        browser.run("const e = document.getElementById('editor-value');"
                    "e.value = e.value.replace(arguments[0], arguments[1])", old, new)
        browser.click(browser.find("#editor-save"))
        wait_for("the editor closes", lambda: browser.text("#editor") is None)

    def test_saving_changes_only_what_was_edited(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster, Browser() as browser:
            node = cluster.wait_ready()
            browser.open(f"http://{node.http_addr}/ui")
            for value in ("one\r\ntwo\r\n", "one\rtwo", "\n\na\r\ntwo\r\n\r\nb\rc\n\n", "\ufefftwo ü😀\t",
                          "two" + "x" * (1024 * 1024 - 3)):
                with self.subTest(value[:30]):
                    node.put("text", value.encode())
                    self.save(browser, "text", "two", "2")
                    self.assertEqual(node.get("text").body, value.replace("two", "2").encode())
            node.put("text", "a\r\nb")
            self.save(browser, "text", "b", "b\nc\n")
            self.assertEqual(node.get("text").body, b"a\r\nb\r\nc\r\n")

            lease = node.request("POST", "/leases", '{"ttl":"1h"}').json()["lease"]
            for key, query in ("timed", "ttl=1h"), ("leased", "lease=" + lease):
                node.request("PUT", f"/kv/{key}?raw&{query}", "old")
                before = node.get(key, "").json()
                self.save(browser, key, "old", "new")
                after = node.get(key, "").json()
                self.assertEqual(after["value"], "new")
                self.assertLessEqual(after["ttl_ms"], before["ttl_ms"])
            self.assertEqual(node.request("GET", f"/leases/{lease}").json()["keys"], ["leased"])

            self.open_key(browser, "leased")
            node.request("DELETE", f"/leases/{lease}")
            browser.click(browser.find("#editor-save"))
            wait_for("an expired key is not revived", lambda: "changed meanwhile" in browser.text("#editor-error"))
            browser.click(browser.find_text("#editor button", "Close"))
            node.put("binary", b"\xff\0")
            self.open_key(browser, "binary")
            self.assertIsNone(browser.text("#editor-save"))

    @staticmethod
    def is_ready(node):
        try:
            return node.request("GET", "/readyz").status == 200
        except OSError:
            return False

    def test_a_token_signs_in_to_a_cluster_with_auth(self):
        with tempfile.TemporaryDirectory() as folder, Browser() as browser:
            path = os.path.join(folder, "root.token")
            secret = "a-root-token-of-this-test"
            with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="utf-8") as file:
                file.write(secret + "\n")
            with Cluster(3, "--auth", f"--root-token-file={path}", environment=STABLE_LEADER) as cluster:
                node = cluster.nodes[0]
                wait_for("the node is ready", lambda: self.is_ready(node))
                browser.open(f"http://{node.http_addr}/ui")
                wait_for("the console asks for a token", lambda: browser.text("#sign-in"))
                browser.click(browser.find("#sign-in"))
                browser.write(browser.find("#question-input"), secret)
                browser.click(browser.find("#question-yes"))
                wait_for("the console shows the leader", lambda: "leads 3 members" in (browser.text("#summary") or ""))
                wait_for("and the keys", lambda: "No keys" in browser.text("#keys"))
                self.assertIsNone(browser.text("#sign-in"))
                root = {"Authorization": "Bearer " + secret}
                node.request("PUT", "/kv/guarded?raw", "old", root)
                self.save(browser, "guarded", "old", "new")
                self.assertEqual(node.request("GET", "/kv/guarded?raw", None, root).body, b"new")

    def test_large_key_prefixes_open_with_few_requests(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster, Browser(width=420, dark=True) as browser:
            node = cluster.wait_ready()
            node.request("DELETE", "/kv?prefix=")
            for first in range(0, env_int("HOLDFAST_CONSOLE_KEYS", 5000), 1000):
                sets = ",".join(f'{{"type":"set","key":"a/{i}","value":"1"}}' for i in range(first, first + 1000))
                self.assertEqual(node.request("POST", "/batch", f'{{"operations":[{sets}]}}'.encode()).status, 200)
            node.put("b", "1")
            before = node.request("GET", "/stats").json()["requests"]["by_route"].get("GET /kv", {}).get("200", 0)
            open_console(browser, node)
            wait_for("both entries are listed", lambda: browser.text("#keys") == "a/\nb")
            after = node.request("GET", "/stats").json()["requests"]["by_route"]["GET /kv"]["200"]
            self.assertLessEqual(after - before, 3)
            size, took_ms = browser.run(FIRST_VIEW)
            print(f"first view: {size} bytes in {took_ms:.0f} ms")
            self.assertTrue(10000 < size < 100000, size)
            self.check_access(browser)
            picture(browser, "console-phone.png")
            browser.click(browser.find_text("#keys button", "a/"))
            wait_for("a page of keys is listed", lambda: len(browser.text("#keys").split()) == 200)
            browser.click(browser.find("#more"))
            wait_for("and the next", lambda: len(set(browser.text("#keys").split())) == 400)


if __name__ == "__main__":
    main()
