// The console's frame: it shows the view that the address names, signs in, and polls the node's
// health.  It uses the HTTP interface of the node that served it, and nothing else.
//
//     #/keys?prefix=P&key=K    #/deleted?prefix=P&key=K    #/leases?lease=L
//     #/usage?prefix=P         #/cluster                   #/access
import { mayAdminister, setPermissions } from "./access.js";
import { callEtcd, get, isStale, request, setStale, sleep, untilVisible } from "./api.js";
import { display, parseQuery } from "./bytes.js";
import { troubles, updateCluster } from "./cluster.js";
import { $, counted, h, render, usageLink } from "./dom.js";
import { onSubmit } from "./form.js";
import { showIdentities } from "./identities.js";
import { leaveKeys, showKeys } from "./key_list.js";
import { showLeases } from "./leases.js";
import { showUsage } from "./usage.js";

const REFRESH_MS = 1000;
const VIEWS = new Map([
  ["keys", { section: "keys", title: "Keys", show: showKeys, mayBeStale: true }],
  ["deleted", { section: "keys", title: "Deleted keys", show: showKeys, mayBeStale: true }],
  ["leases", { section: "leases", title: "Leases and locks", show: showLeases }],
  ["usage", { section: "usage", title: "Usage", show: showUsage, mayBeStale: true }],
  ["cluster", { section: "cluster", title: "Cluster", show() {} }],
  ["access", { section: "access", title: "Access", show: showIdentities, mayBeStale: true }],
]);

let identity; // from /auth/whoami; null: not signed in; undefined: not known yet
let shown = new AbortController();
let hasLeader = true;

function route() {
  const [, asked, query = ""] = location.hash.match(/^#\/(\w+)(?:\?(.*))?$/) ?? [];
  const name = VIEWS.has(asked) ? asked : "keys",
    view = VIEWS.get(name),
    parameters = parseQuery(query);
  const section = identity ? view.section : identity === null ? "sign-in" : null;
  shown.abort();
  shown = new AbortController();
  if (section !== "keys") leaveKeys();
  setStale(Boolean(identity && view.mayBeStale && !hasLeader));
  $("stale").hidden = !isStale();
  for (const element of document.querySelectorAll("main > section")) element.hidden = element.id !== `${section}-view`;
  for (const link of $("views").children) link.ariaCurrent = link.hash === `#/${section}` ? "page" : null;
  document.title = [display(parameters.key ?? parameters.prefix ?? ""), view.title, "Holdfast"]
    .filter(Boolean)
    .join(" · ");
  if (identity) view.show(name, parameters, shown.signal);
  if (identity && !document.activeElement.checkVisibility()) $("main").focus({ preventScroll: true });
}

function setIdentity(now) {
  if (JSON.stringify(now) === JSON.stringify(identity)) return;
  identity = now;
  setPermissions(identity?.permissions ?? []);
  render($("identity"), identity?.identity);
  $("sign-out").hidden = !identity || !sessionStorage.getItem("token");
  $("views").hidden = !identity;
  $("access-link").hidden = !mayAdminister("auth");
  $("auth-off").hidden = identity?.auth !== false;
  leaveKeys();
  route();
  if (!identity) $("token").focus();
}

// Each change loads the view again, so stale data never appears without its notice.
function setLeader(now, { name, revision }) {
  render(
    $("stale"),
    h("strong", {}, "Possibly stale."),
    ` This is ${name}'s own copy${revision == null ? "" : `, at revision ${revision}`}. `,
    "Other nodes may have newer data. The view is current again as soon as there is a leader.",
  );
  if (now === hasLeader) return;
  hasLeader = now;
  leaveKeys();
  route();
}

function showHealth(summary, lines, kind = lines.length > 0 ? "bad" : "good") {
  render($("summary"), h(`span.dot.${kind}`), summary);
  render(
    $("trouble"),
    lines.map(line => h("p", {}, line)),
  );
}

async function refresh() {
  const token = sessionStorage.getItem("token"),
    isCurrent = () => token === sessionStorage.getItem("token");
  const read = async (path, parameters) => (await request("GET", path, parameters)).json();
  try {
    const whoami = await get("auth/whoami", { consistency: "stale" }); // needs no leader
    if (!isCurrent()) return;
    setIdentity(whoami);
    const [info, status, stats] = await Promise.all([
      read("cluster/info", { timeout: "1s" }),
      read("status"),
      read("stats"),
    ]);
    if (!isCurrent()) return;
    updateCluster(info, status, stats);
    setLeader(Boolean(info.leader), status);
    const lacksSpace = (status.space.low || status.alarms.includes("no_space")) && $("usage-view").hidden;
    showHealth(
      info.leader ? `${info.leader_name} leads ${counted(info.members.length, "member")}` : "No leader",
      troubles(info, status).concat(lacksSpace ? usageLink() : []),
    );
  } catch (failure) {
    if (!isCurrent()) return;
    if (failure.status !== 401) return showHealth("Not connected", [failure.message]);
    setIdentity(null);
    showHealth("Not signed in", [], "unknown");
    if (token)
      render(
        $("sign-in-error"),
        "This token or sign-in is not valid. It may have expired or been revoked. A password needs its user name.",
      );
  }
}

onSubmit(
  $("sign-in"),
  $("sign-in-error"),
  async () => {
    const name = $("user").value,
      password = $("token").value;
    $("token").value = "";
    sessionStorage.removeItem("token");
    const { token } = name ? await callEtcd("auth/authenticate", { name, password }) : { token: password.trim() };
    if (!/^[!-~]+$/.test(token)) throw new Error("This is not a token. A password needs its user name.");
    sessionStorage.setItem("token", token);
    refresh();
  },
  failure => [failure.message, failure.status >= 500 && ". A password needs a quorum; a token works without one."],
);
$("sign-out").onclick = () => {
  // reloading also drops everything that the token has read
  sessionStorage.removeItem("token");
  location.reload();
};
$("skip").onclick = () => $("main").focus();
addEventListener("hashchange", route);
addEventListener("keydown", event => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.closest("input, textarea, dialog")) return;
  if (!$("find-key").checkVisibility()) return;
  event.preventDefault();
  $("find-key").focus();
});

(async () => {
  for (; ; await sleep(REFRESH_MS), await untilVisible()) await refresh();
})();
