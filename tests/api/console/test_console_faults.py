#!/usr/bin/env python3
"""The web console in a real browser, while nodes hang, die or are cut off, a token is revoked, or
there are more leases than fit on a page.  The page must never show what is not so."""

import tempfile
import urllib.request

from support.auth import ROOT, make_token, root_file, set_role
from support.cluster import HANG_S, STABLE_LEADER, Cluster, Ports, SharedCluster, ask, main, wait_for
from support.commands import run
from support.console_page import ConsolePage
from support.demo import Demo
from support.load import Load

# The browser's way to say that a tab is hidden.  A headless browser never hides one.
SET_HIDDEN = """Object.defineProperty(document, "hidden", { value: arguments[0], configurable: true });
document.dispatchEvent(new Event("visibilitychange"));"""
# Gives a fresh copy of the charts' module readings of [time, uptime, reads].  Returns its line of reads.
DRAW_READINGS = """
return import(`./ui/charts.js#${Math.random()}`).then(({ addSample, showCharts }) => {
    const now = Date.now, none = { count: 0, failed: 0, time_us: 0 };
    for (const [at, uptime_ms, count, id = "a"] of arguments[0]) {
        Date.now = () => at;
        addSample({ members: [{ id, uptime_ms, reads: { ...none, count }, writes: none }] });
    }
    showCharts();
    Date.now = now;
    return document.querySelector("#rate path.reads").getAttribute("d");
});
"""
# Answers the requests whose address begins with arguments[0] with 503, until `refused` is cleared.
REFUSE = """const send = fetch;
window.refused = arguments[0];
const error = { message: "too busy", hint: arguments[1] };
window.fetch = (url, options) => refused && url.startsWith(refused)
    ? Promise.resolve(Response.json({ error }, { status: 503 })) : send(url, options);"""
browser = None


def setUpModule():
    global browser
    browser = ConsolePage.start_browser()


def lease(node):
    return ask(node, "POST", "/leases", {"ttl": "1h"}).json()["lease"]


class Page(ConsolePage):
    def see_rate(self, series, is_right):
        self.until(f"the rate of {series}", lambda: browser.text(f"#rate .{series} dd"), is_right)

    def see_some(self, series):
        self.see_rate(series, lambda shown: shown not in (None, "–", "0/s"))

    def see_outdated(self):
        self.see("#outdated", "has not been updated since", " ago")
        self.assertIn(
            "grayscale",
            browser.run("return getComputedStyle(document.querySelector('main > section:not([hidden])')).filter"),
        )

    def see_disconnected_cluster(self):
        self.see("#summary", "Not connected")
        self.see_outdated()
        self.see_all(".dot.good, #cluster-view button", [])
        self.see_rate("writes", lambda shown: shown == "–")
        self.assertNotIn("now", browser.text("#members").split())


class WholeCluster(Page):
    def test_a_follower_charts_the_writes_of_the_leader_and_names_a_missing_member(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            serving, other = cluster.followers()
            browser.open(f"{serving.url}/ui#/cluster")
            self.see_rate("writes", lambda shown: shown == "0/s")
            self.gone("#uncounted")
            other.pause()
            self.see("#uncounted", f"{other.name} is not counted")
            with Load(cluster, writers=1, pause=0.01, nodes=[leader]):
                self.see_some("writes")
            other.resume()
            self.gone("#uncounted")

    def test_clients_and_their_slow_requests_on_other_nodes_are_shown_as_text(self):
        cluster = Cluster(3, environment=STABLE_LEADER)
        cluster.token, cluster.extra = ROOT, ("--auth", f"--root-token-file={root_file(cluster)}")
        with cluster:
            leader = cluster.wait_ready()
            serving, other = cluster.followers()
            set_role(leader, "search", {"prefix": "search/", "access": "write"})
            token = make_token(leader, "search", "search")["token"]
            with cluster.client([leader], token=token) as db:
                db.put("search/<b>x", "1")
            browser.open(f"{serving.url}/ui#/clients")
            browser.fill("#token", ROOT, submit=True)
            self.see("#clients", "search")
            for order in ["root", "search"], ["search", "root"]:
                browser.press("#clients .sort", "Client")
                self.see_all("#clients [data-id^=identity] a", order)
            self.see("#clients [aria-sort=descending] :focus", "Client")
            browser.press("#clients a", "search")
            self.see("#slow-title:focus", "of search")
            self.see_all("#clients tbody th", ["search"])
            browser.press("#slow-actions a")
            self.see("#clients a:focus", "search")
            browser.type("\n")
            self.see("#slow", "search/<b>x", f"on {leader.name}")
            other.kill()
            self.see("#clients", f"{other.name} is not counted", "search")
            self.see("#slow", f"{other.name} is not counted")
            self.review("clients")
            browser.press("#slow-actions a")
            self.see("#slow", "search/<b>x")
            self.assertNotRegex(browser.text("#slow"), "/stats|/cluster/info|/status|whoami")
            other.start()
            self.see("#clients", f"{other.name} started", "earlier requests are not counted")


class LostNode(Page):
    def test_a_node_that_hangs_or_dies_is_not_shown_as_healthy(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            browser.open(f"{leader.url}/ui#/cluster")
            with Load(cluster, writers=1, pause=0.01, nodes=[leader]):
                self.see_some("writes")
                self.gone("#outdated")
                leader.pause()
                try:
                    self.see_disconnected_cluster()
                    self.review("hung")
                finally:
                    leader.resume()
            self.see("#summary", "leads 3 members")
            self.gone("#outdated")
            self.see("#members", "now", "Remove")
            leader.kill()
            self.see_disconnected_cluster()

    def test_every_view_says_how_old_it_is(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            node = cluster.wait_ready()
            ask(node, "POST", "/locks/nightly?ttl=1h")
            for view, selector, text in (
                ("keys", "#list", "nightly/"),
                ("leases", "#locks", "nightly"),
                ("usage", "#usage-total", "counted at"),
                ("access", "#roles", "root"),
            ):
                browser.open(f"{node.url}/ui#/{view}")
                self.see(selector, text)
                self.see("#summary", "leads")
                self.gone("#outdated")
                node.pause()
                try:
                    self.see_outdated()
                    self.see(selector, text)
                finally:
                    node.resume()
                self.gone("#outdated")

    def test_a_write_to_a_hung_node_ends_with_an_unknown_outcome(self):
        with Cluster(1, environment=STABLE_LEADER) as cluster:
            node = cluster.wait_ready()
            held = lease(node)
            browser.open(f"{node.url}/ui#/leases")
            browser.press("#leases button", "Revoke")
            self.see("#question", "Revoke this lease?")
            node.pause()
            try:
                self.confirm()
                self.see("#question", "does not answer", "may or may not have been made")
                self.see("#leases", held)
            finally:
                node.resume()


class LostLeader(Page):
    def test_a_lost_majority_names_the_missing_nodes_and_shows_failures_apart(self):
        with Cluster(3, "--timeout=500ms", environment=STABLE_LEADER) as cluster:
            survivor = cluster.wait_ready()
            others = [node for node in cluster.nodes if node is not survivor]
            browser.open(f"{survivor.url}/ui#/cluster")
            with Load(cluster, writers=2, pause=0.02, nodes=[survivor]):
                self.see_some("writes")
                for node in others:
                    node.kill()
                self.see("#summary", f"{survivor.name} reaches no leader")
                self.see_rate("writes", lambda shown: shown == "0/s")
                self.see_some("failed")
                missing = f"No answer from {others[0].name} and {others[1].name}"
                self.see("#trouble", missing, "1 of 3 voters, and a majority is 2")
                self.see_all("#cluster-view button", [])
                self.review("no-majority")
            # While the node is slow to answer, the page says that instead.
            trouble = self.until("it advises", lambda: browser.text("#trouble"), lambda text: missing in (text or ""))
            command = trouble.partition("holdfast doctor")[2].split()[0]
            report = run("doctor", command).stdout
            for advice in "start more of them", "their disks are lost for good, see a lost majority in holdfast(1)":
                self.assertIn(advice, " ".join(report.lower().split()))
                self.assertIn(advice, trouble.lower())

    def test_a_node_that_is_cut_off_speaks_only_for_itself(self):
        folder, ports = self.enterContext(tempfile.TemporaryDirectory(prefix="holdfast-test-")), Ports()
        self.addCleanup(ports.close)
        with open(f"{folder}/ports", "w", encoding="ascii") as file:  # other tests need the demo's usual ports
            file.writelines(f"{ports.take()} {ports.take()}\n" for _ in range(3))
        demo = self.enterContext(Demo("--dir", folder))

        def links(action):
            urllib.request.urlopen(f"{demo.page()}/nodes/node1/{action}", b"", HANG_S).close()

        browser.open(f"{demo.nodes()['node1'][0]}/ui#/cluster")
        self.see("#summary", "leads 3 members")
        links("cut")
        self.see("#trouble", "node1 reaches no leader", "No answer from node2 and node3")
        self.assertNotIn("cluster has no leader", browser.text("body"))
        self.see("#stale", "Possibly stale", "node1's own copy")
        self.see_all(".dot.good", [])
        links("connect")
        self.see("#summary", "leads 3 members")
        self.gone("#stale")

    def test_a_dead_leader_has_no_lag_and_is_not_offered_the_leadership(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            leader = cluster.wait_ready()
            browser.open(f"{cluster.followers()[0].url}/ui#/cluster")
            row = f"#members [data-id='{leader.status()['id']}']"
            self.see(row, "leader", "now")
            leader.kill()
            self.see(row, "voter", "down", " ago")
            self.see_all(f"{row} [data-label=Lag], {row} button", ["unknown", "Remove"])

    def test_the_focus_stays_on_the_member_that_was_made_leader(self):
        with Cluster(3, environment=STABLE_LEADER) as cluster:
            browser.open(f"{cluster.wait_ready().url}/ui#/cluster")
            follower = cluster.followers()[0]
            row = f"#members [data-id='{follower.status()['id']}']"
            browser.press(f"{row} button", "Make leader")
            self.confirm(follower.name)
            self.see_all(f"{row} button", ["Remove"])
            self.see(f"{row} th:focus", follower.name)


class OneNode(Page, SharedCluster):
    NODES = 1

    def setUp(self):
        super().setUp()
        self.node = self.cluster.nodes[0]

    def test_the_address_may_end_with_a_slash(self):
        browser.open(f"{self.node.url}/ui/#/cluster")
        self.see("#members", self.node.name)

    def test_a_view_that_fails_while_the_node_answers_is_dated(self):
        self.node.put("dated/old", "1")
        browser.open(f"{self.node.url}/ui#/keys?prefix=dated/")
        self.listed("old")
        self.see("#summary", "leads")
        browser.run(REFUSE, "kv")
        self.node.put("dated/new", "1")
        self.see("#outdated", "Too busy")
        self.see_outdated()
        self.listed("old")
        browser.run("refused = null")
        self.listed("new", "old")
        self.gone("#outdated")

    def test_a_refusal_for_want_of_a_majority_does_not_advise_a_restart(self):
        browser.open(f"{self.node.url}/ui#/cluster")
        hint = "use the root token; if there is none, restart this node with --root-token-file=FILE"
        browser.run(REFUSE, "cluster/stats/", hint)
        browser.press("#views a", "Clients")
        self.see_all("#clients", ["Too busy\nUse the root token"])

    def test_charts_have_a_gap_where_nothing_was_measured(self):
        def lines(*readings):
            """The number of points in each part of the line."""
            drawn = browser.run(DRAW_READINGS, readings)
            self.assertNotIn("-", drawn)
            return [part.count("h0") for part in drawn.split("M")[1:]]

        browser.open(f"{self.node.url}/ui#/cluster")
        self.see("#rate", "Reads")
        before = (0, 1000, 50), (1000, 2000, 60)
        self.assertEqual(lines(*before, (5000, 6000, 70), (6000, 7000, 80)), [3])
        self.assertEqual(lines(*before, (5001, 6001, 70), (6001, 7001, 80)), [1, 1], "a pause")
        self.assertEqual(lines(*before, (2000, 500, 0), (3000, 1500, 10)), [1, 1], "a restart")
        self.assertEqual(lines(*before, (4000, 2500, 70), (5000, 3500, 80)), [1, 1], "a restart that hides")
        self.assertEqual(lines(*before, (2000, 3000, 95, "b"), (3000, 4000, 99, "b")), [1, 1], "another node")

    def test_a_hidden_tab_leaves_a_gap(self):
        def parts():
            return browser.run("return document.querySelector('#rate path.writes').getAttribute('d')").count("M")

        browser.open(f"{self.node.url}/ui#/cluster")
        self.see_rate("writes", lambda shown: shown == "0/s")
        browser.run(SET_HIDDEN, True)
        self.see_rate("writes", lambda shown: shown == "–")
        self.see_outdated()
        before = parts()
        for _ in range(20):
            self.node.put("unseen", "1")
        browser.run(SET_HIDDEN, False)
        self.until("the line begins anew", parts, lambda now: now > before)
        self.assertIn("at most 0/s", browser.run("return document.querySelector('#rate .plot').ariaLabel"))


class ManyLeases(Page):
    def setUp(self):
        super().setUp()
        self.node = self.enterContext(Cluster(1, environment=STABLE_LEADER)).wait_ready()

    def locks(self, *names):
        def reads():
            routes = self.node.request("GET", "/stats").json()["requests"]["by_route"]
            return sum(routes[name].get("200", 0) for name in routes if name.startswith(("GET /leases", "GET /locks")))

        # A search takes up to 500 requests.  Further ones are no progress, because the page keeps searching.
        last = reads() + 500
        self.see_all("#locks tbody th", list(names), progress=lambda: min(reads(), last))

    def test_a_lock_is_found_among_many(self):
        names = [f"jobs/{i:03}" for i in range(350)]
        for name in *names, "Nightly-Report":
            self.assertEqual(ask(self.node, "POST", f"/locks/{name}?ttl=1h").status, 200)
        browser.open(f"{self.node.url}/ui#/leases")
        self.locks("Nightly-Report", *names[:49])
        browser.press("#locks .pages a", "Next")
        self.locks(*names[49:99])
        browser.fill("#find-lock", "ly-rep")
        self.locks("Nightly-Report")
        self.review("find-lock")
        browser.fill("#find-lock", "weekly")
        self.see("#locks", "No such lock")
        ask(self.node, "POST", "/locks/the-weekly-one?ttl=1h")
        self.locks("the-weekly-one")

    def test_locks_beyond_a_thousand_leases_are_found(self):
        def lock(number, name):
            ask(self.node, "POST", "/v3/lease/grant", {"ID": number, "TTL": 3600})
            if name:
                ask(self.node, "PUT", f"/kv/{name}/{number:x}?lease={number:016x}", {"value": ""})

        for number in range(1, 1002):
            lock(number, {1000: "within", 1001: "beyond"}.get(number))
        browser.open(f"{self.node.url}/ui#/leases")
        self.locks("within")
        browser.press("#locks .pages a", "Next")
        self.locks("beyond")
        browser.fill("#find-lock", "within")
        self.locks("within")
        browser.fill("#find-lock", "beyond")
        self.locks("beyond")

    def test_the_keys_of_a_lease_have_pages(self):
        held = lease(self.node)
        keys = [f"k/{i:04}" for i in range(1001)]
        with self.node.client() as db:
            for part in keys[:1000], keys[1000:]:
                db.batch([{"type": "set", "key": key, "value": "", "lease": held} for key in part])
        browser.open(f"{self.node.url}/ui#/leases?lease={held}")
        self.see_all("#leases .links a", keys[:1000])
        browser.press("#leases .pages a", "Next")
        self.see_all("#leases .links a", keys[1000:])
        self.see_all("#leases .pages a", ["All leases", "First page"])


class RevokedToken(Page):
    def test_the_sign_in_returns_and_the_token_is_not_sent_again(self):
        cluster = Cluster(1, environment=STABLE_LEADER)
        cluster.extra, cluster.token = ("--auth", f"--root-token-file={root_file(cluster)}"), ROOT
        node = self.enterContext(cluster).wait_ready()
        set_role(node, "own", {"key": "own", "access": "write"})
        node.put("own", "stored")

        def sign_in(name):
            browser.fill("#token", make_token(node, name, "own")["token"], submit=True)
            self.see("#identity", name)

        def revoke(name):
            ask(node, "DELETE", f"/auth/tokens/{name}")
            self.see("#sign-in-error", "not valid", f"sign in as {name}")
            self.see_all("dialog", [])
            self.assertEqual(browser.run("return sessionStorage.length"), 0)

        browser.open(f"{node.url}/ui#/keys?key=own")
        sign_in("alice")
        browser.press("#key button", "Edit")
        browser.fill("#editor-value", "unsaved")
        revoke("alice")
        sign_in("alice")
        browser.press("#editor-save")
        wait_for("the text is saved", lambda: node.get("own").body == b"unsaved")
        self.gone("#editor")

        self.see("#value", "unsaved")
        browser.press("#key button", "Edit")
        browser.fill("#editor-value", "private")
        revoke("alice")
        sign_in("bob")
        self.see("#value", "unsaved")
        self.assertEqual(browser.run("return document.getElementById('editor').childElementCount"), 0)


if __name__ == "__main__":
    main()
