"""The page of `holdfast demo` in a real browser: each scene, the buttons, and a witness.
HOLDFAST_PICTURES=DIR keeps screenshots; playground.png is the README's."""

import json
import os
import tempfile
import unittest
import urllib.error
import urllib.request

from support import ram_disk
from support.browser import Browser
from support.cluster import HANG_S, Ports, main, wait_for
from support.commands import run
from support.demo import Demo, reserve_port

DESKTOP, PHONE = (1200, 768, 1.5), (375, 1400)
SHOWN_LOG = """return [...document.querySelectorAll(`#log-${arguments[0]} [data-index]`)]
    .map(e => [+e.dataset.index, +e.firstChild.data, e.matches(".committed")])"""
# Loses the next three writes, as if the browser had stalled until the cut-off leader stepped down.
MISS_THE_MOMENT = """
const send = fetch;
window.missed = 0;
window.fetch = (url, options) =>
    options.method === "PUT" && missed < 3 && ++missed ? Promise.reject() : send(url, options);
"""
# A steady load, until `busy` is cleared: the leader gets a write before each of its reports, and
# reports three more in flight.  A real load has them too, but not in every report.
STAY_BUSY = """
window.busy = true;
return import("./nodes.js").then(({ leader }) => {
    const send = fetch;
    window.fetch = async (url, options) => {
        if (!busy || url !== `${leader()?.url}/status`) return send(url, options);
        await (await send(`${leader().url}/kv/load?raw&timeout=1s`, { method: "PUT", body: "1" })).text();
        const status = await (await send(url, options)).json();
        return Response.json({ ...status, log_last_index: status.log_last_index + 3 });
    };
});
"""
browser = None


def setUpModule():
    global browser
    ram_disk.use_in_module()
    browser = unittest.enterModuleContext(Browser())
    browser.set_screen(*DESKTOP[:2])


def request(url, **options):
    with urllib.request.urlopen(urllib.request.Request(url, **options), timeout=HANG_S) as response:
        return json.load(response)


class Playground(unittest.TestCase):
    flags, size = (), 3

    @classmethod
    def setUpClass(cls):
        folder, ports = cls.enterClassContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")), Ports()
        cls.addClassCleanup(ports.close)
        with open(f"{folder}/ports", "w", encoding="ascii") as file:  # other tests need the demo's usual ports
            file.writelines(f"{ports.take()} {ports.take()}\n" for _ in range(cls.size))
        cls.demo = cls.enterClassContext(Demo("--dir", folder, f"--nodes={cls.size}", *cls.flags))
        browser.open(cls.demo.page())
        cls.addClassCleanup(browser.open, "about:blank")

    def setUp(self):
        self.see("#logs", "node3")
        browser.press("#repair")
        self.see("#verdict", "The cluster takes writes", f"with all {self.size} nodes")

    def tearDown(self):
        self.assertEqual([line for line in browser.console_messages() if "Failed to load" not in line], [])

    def until(self, what, condition):
        try:
            return wait_for(what, condition, every=0.2)
        except AssertionError as failure:
            raise AssertionError(f"{failure}; the page shows:\n{browser.text('main')}") from None

    def see(self, selector, *texts):
        self.until(f"{selector} shows {texts}", lambda: all(text in (browser.text(selector) or "") for text in texts))

    def node(self, role):
        return self.until(
            f"a node is {role}", lambda: browser.run(f"return document.querySelector('.node.{role}')?.id")
        )

    def act(self, name, action):
        browser.press(f"#log-{name} [data-action={action}]")

    def step(self, button, *story):
        browser.press("#next", button)
        self.see("#story", *story)

    def status(self, name):
        return request(self.demo.nodes()[name][0] + "/status")

    def log(self, name):
        """{index: (term, committed)} on the page, once that is what the node reports."""

        def agreed():
            shown = {index: (term, committed) for index, term, committed in browser.run(SHOWN_LOG, name)}
            status = self.status(name)
            reported = {
                index: (
                    next(run["term"] for run in status["log_terms"] if run["first_index"] <= index),
                    index <= status["commit_index"],
                )
                for index in [*shown, status["log_last_index"]]
            }
            return shown == reported and shown

        return self.until(f"the page shows the log of {name}", agreed)

    def see_equal_logs(self):
        self.until("all logs are equal", lambda: self.log("node1") == self.log("node2") == self.log("node3"))

    def review(self, name):
        """The page fits a phone, and axe-core finds nothing, such as a missing name or low contrast."""
        folder = os.environ.get("HOLDFAST_PICTURES")
        browser.devtools("Emulation.setScrollbarsHidden", hidden=True)
        for screen, suffix in (PHONE, "-phone"), (DESKTOP, ""):
            browser.set_screen(*screen if folder else screen[:2])
            browser.run(
                "document.activeElement.blur(); scrollTo(0, 0); return import('./nodes.js').then(m => m.refreshed())"
            )
            self.assertEqual(browser.run("const e = document.documentElement; return e.scrollWidth - e.clientWidth"), 0)
            for scheme, ending in (("dark", "-dark.png"), ("light", ".png")) if folder else ():
                browser.set_scheme(scheme)
                browser.save_picture(os.path.join(folder, name + suffix + ending))
        with self.subTest(f"axe-core: {name}"):
            self.assertEqual(browser.accessibility_violations(), [])


class ThreeNodes(Playground):
    def test_a_cut_off_leader_cannot_commit(self):
        browser.press("#tabs a", "The leader dies")
        self.step("Write three keys", "appended three entries")
        self.step("Kill the leader", "the others elected")
        browser.press("#restart")
        self.step("Write three keys", "appended three entries")
        browser.press("#tabs a", "A minority is cut off")
        self.step("Cut off the leader", "cannot commit: that takes 2 of 3 nodes")
        old = browser.text("#story").split()[0]
        self.see(f"#log-{old}", "cut off")
        self.assertNotIn("committed", browser.text("#written"))
        stranded = {index: term for index, (term, committed) in self.log(old).items() if not committed}
        self.assertEqual(stranded[max(stranded)], self.status(old)["term"])
        self.step("Write to the majority", "The logs now disagree")
        self.see("#verdict", "takes writes", "2 of 3 nodes")
        self.review("playground")
        self.step("Heal the links", "has overwritten")
        self.see_equal_logs()
        last = max(stranded)
        self.see(f"#log-{old} [data-index='{last}'] s", str(stranded[last]))
        self.assertGreater(self.log(old)[last][0], stranded[last])
        self.see("#events", f"{old} steps down", f"{old} discards its uncommitted")
        self.review("playground-overwritten")

    def test_the_cut_is_repeated_if_no_write_reached_the_leader(self):
        browser.press("#tabs a", "A minority is cut off")
        browser.run(MISS_THE_MOMENT)
        self.step("Cut off the leader", "cannot commit")
        self.assertEqual(browser.run("return missed"), 3)
        self.assertIn(False, [committed for _, committed in self.log(browser.text("#story").split()[0]).values()])
        browser.press("#repair")
        self.see("#verdict", "with all 3 nodes")
        self.step("Write to the majority", "the scene starts over")
        self.see("#next", "Cut off the leader")

    def test_the_leader_dies(self):
        browser.press("#tabs a", "The leader dies")
        self.step("Write three keys", "appended three entries")
        before = self.log(self.node("leader"))
        self.step("Kill the leader", "the others elected")
        old, new = self.node("stopped"), self.node("leader")
        after = self.log(new)
        self.assertEqual(after[max(before)], (before[max(before)][0], True))
        self.assertGreater(after[max(after)][0], before[max(before)][0])
        self.see(f"#{new} .term", f"term {self.status(new)['term']}")
        self.see("#events", f"votes for {new}")
        self.step("Start it again", f"{old} read its log")
        self.see_equal_logs()
        self.step("Next scene", "A leader that loses its network")

    def test_a_node_catches_up(self):
        browser.press("#tabs a", "A node catches up")
        self.step("Kill a follower", "is down")
        away = self.node("stopped")
        self.step("Write five keys", f"without {away}")
        self.see(f"#log-{away}", "last report")
        self.assertGreaterEqual(max(self.log(self.node("leader"))), browser.run(SHOWN_LOG, away)[-1][0] + 5)
        self.step("Start it again", f"{away} has caught up")
        self.see_equal_logs()

    def test_scenes_go_on_under_a_steady_load(self):
        browser.press("#tabs a", "The leader dies")
        browser.run(STAY_BUSY)
        self.addCleanup(browser.run, "busy = false")
        self.step("Write three keys", "appended three entries")
        self.step("Kill the leader", "the others elected")
        self.step("Start it again", "read its log")

    def test_a_reloaded_page_overwrites_no_key(self):
        for _ in range(2):
            browser.command("POST", "refresh")
            self.see("#verdict", "The cluster takes writes")
            browser.press("#write")
            self.see("#written", "Write 1 ", "was committed")
        written = request(self.demo.nodes()["node1"][0] + "/kv?prefix=playground/")["kvs"]
        self.assertEqual({item["version"] for item in written}, {1})

    def test_a_double_click_counts_once(self):
        def click(count):
            x, y = browser.run(
                "const e = document.querySelector('#log-node3 button'); e.scrollIntoView();"
                "const { x, y } = e.getBoundingClientRect(); return [x + 9, y + 9]"
            )
            for kind in "mousePressed", "mouseReleased":
                browser.devtools("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=count)

        click(1)
        self.see("#log-node3", "Start")
        click(2)
        self.act("node3", "cut")
        self.see("#log-node3", "Connect")
        self.assertEqual(request(self.demo.page() + "/nodes")[2]["state"], "stopped")
        click(1)
        self.see("#log-node3", "Kill")

    def test_the_loopback_address_leads_to_the_page(self):
        browser.open(self.demo.page().replace("localhost", "127.0.0.1"))
        self.see("#verdict", "The cluster takes writes")

    def test_a_single_link_is_cut_and_healed(self):
        def unreachable(name):
            return [peer["id"] for peer in self.status(name)["unreachable"]]

        a, b = sorted([self.node("leader"), self.node("follower")])
        (third,) = set(self.demo.nodes()) - {a, b}
        browser.command("POST", f"element/{browser.find(f'#link-{a}-{b}')}/click")
        self.until(
            "only that link fails",
            lambda: (
                [unreachable(name) for name in (a, b, third)] == [[self.status(b)["id"]], [self.status(a)["id"]], []]
            ),
        )
        self.see("#verdict", "takes writes")
        browser.press(".link.cut", f"Heal the link between {a} and {b}")
        self.until("the link works", lambda: not unreachable(a) and not unreachable(b))

    def test_lost_quorum_is_explained(self):
        self.act("node1", "kill")
        self.act("node2", "pause")
        self.see("#verdict", "cannot take writes: the quorum is lost, because 1 of 3 nodes is up")
        self.see("#node3", "candidate")
        browser.press("#write")
        self.see("#written", "to node3 was refused")
        self.review("playground-no-quorum")
        self.act("node3", "cut")
        self.act("node2", "resume")
        self.see("#verdict", "the quorum is lost", "links are cut")
        self.act("node3", "connect")
        browser.press("#stream")
        self.see("#written", "was committed")
        browser.press("#stream")

    def test_the_end_of_a_short_log_stays_in_view(self):
        for ends, columns in (
            ([2, 3], [1, 2, 3, 4, 5, 6, 7]),
            ([5, 90, 90], [3, 4, 5, 0, 88, 89, 90]),
            ([0, 17, 20], [14, 15, 16, 17, 18, 19, 20]),
        ):
            self.assertEqual(
                browser.run("return import('./logs.js').then(m => m.chooseColumns(arguments[0], 7))", ends), columns
            )

    def test_other_pages_and_unknown_links_are_refused(self):
        for action, headers, code in (
            ("kill", {"Origin": "http://evil.example"}, 403),
            ("kill", {"Host": "evil.example:8000"}, 403),
            ("cut/node1", {}, 404),
            ("cut/node9", {}, 404),
        ):
            with self.assertRaises(urllib.error.HTTPError) as refused:
                request(f"{self.demo.page()}/nodes/node1/{action}", method="POST", headers=headers)
            self.assertEqual(refused.exception.code, code)
            if code == 403:
                self.assertIn(self.demo.page(), refused.exception.read().decode())


class RemovedMember(Playground):
    size = 4

    def remove(self, name):
        node1 = self.demo.nodes()["node1"][0]
        self.assertEqual(run("member", "remove", name, f"--endpoints={node1}").returncode, 0)
        self.see("#events", f"{name} was removed from the cluster")

    def test_the_scenes_go_on_while_three_members_are_left(self):
        self.remove("node4")
        self.see("#verdict", "with all 3 nodes, and a majority needs 2")
        browser.command("POST", "refresh")
        browser.press("#tabs a", "A node catches up")
        self.step("Kill a follower", "is down")
        self.step("Write five keys", "has committed")
        self.step("Start it again", "has caught up")
        self.remove("node3")
        self.see("#story", "need at least three members")


class NextDemo(unittest.TestCase):
    def test_an_open_page_forgets_the_events_of_the_demo_before(self):
        ports = Ports()
        self.addCleanup(ports.close)
        self.addCleanup(browser.console_messages)
        self.addCleanup(browser.open, "about:blank")
        flags = "--nodes=1", f"--port={reserve_port(ports)}"
        with Demo(*flags) as demo:
            browser.open(demo.page())
            browser.press("#log-node1 [data-action=kill]")
            wait_for("the event is shown", lambda: "is stopped" in browser.text("#events"))
        with Demo(*flags):
            wait_for("the new demo is shown", lambda: "takes writes" in (browser.text("#verdict") or ""))
            self.assertNotIn("is stopped", browser.text("#events"))


class Witness(Playground):
    flags = ("--witness",)

    def test_a_cut_off_leader_is_overwritten(self):
        browser.press("#tabs a", "A minority is cut off")
        self.step("Cut off the leader", "cannot commit")
        self.step("Write to the majority", "The logs now disagree")
        self.step("Heal the links", "has overwritten")

    def test_the_witness_has_a_mark_and_writes_have_one_copy(self):
        self.see("#log-node3", "witness, no log")
        browser.press("#tabs a", "A node catches up")
        self.step("Kill a follower", "is down")
        self.step("Write five keys", "only a mark")
        self.see("#verdict", "takes writes", "writes have one copy")
        away, leader = self.node("stopped"), self.node("leader")
        self.until(
            "the witness shows only its mark, at the leader's last entry",
            lambda: browser.run(SHOWN_LOG, "node3") == [[max(self.log(leader)), None, False]],
        )
        self.assertEqual(self.status("node3")["log_terms"], [])
        self.review("playground-witness")
        self.act(leader, "kill")
        self.see(f"#{leader}", "stopped")
        self.act(away, "start")
        self.see("#verdict", "cannot take writes", f"will not vote for {away}")
        self.assertEqual(self.demo.interrupt(), 0, self.demo.output)
        self.see("#verdict", "The demo does not answer")


if __name__ == "__main__":
    main()
