// The console's frame: it shows the view that the address names, signs in, and polls the node's
// health.  It uses the HTTP interface of the node that served it, and nothing else.
//
//     #/keys?prefix=P&key=K    #/deleted?prefix=P&key=K    #/leases?lease=L    #/cluster
import { setPermissions } from "./access.js";
import { get, request, sleep, untilVisible } from "./api.js";
import { display, parseQuery } from "./bytes.js";
import { troubles, updateCluster } from "./cluster.js";
import { $, counted, h, render } from "./dom.js";
import { leaveKeys, showKeys } from "./key_list.js";
import { showLeases } from "./leases.js";

const REFRESH_MS = 1000;
const VIEWS = new Map([
  ["keys", { section: "keys", title: "Keys", show: showKeys }],
  ["deleted", { section: "keys", title: "Deleted keys", show: showKeys }],
  ["leases", { section: "leases", title: "Leases and locks", show: showLeases }],
  ["cluster", { section: "cluster", title: "Cluster", show() {} }],
]);

let identity; // from /auth/whoami; null: not signed in; undefined: not known yet
let shown = new AbortController();

function route() {
  const [, asked, query = ""] = location.hash.match(/^#\/(\w+)(?:\?(.*))?$/) ?? [];
  const name = VIEWS.has(asked) ? asked : "keys", view = VIEWS.get(name), parameters = parseQuery(query);
  const section = identity ? view.section : identity === null ? "sign-in" : null;
  shown.abort();
  shown = new AbortController();
  if (section !== "keys") leaveKeys();
  for (const element of document.querySelectorAll("main > section")) element.hidden = element.id !== `${section}-view`;
  for (const link of $("views").children) link.ariaCurrent = link.hash === `#/${section}` ? "page" : null;
  document.title = [display(parameters.key ?? parameters.prefix ?? ""), view.title, "Holdfast"].filter(Boolean).join(" · ");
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
  leaveKeys();
  route();
  if (!identity) $("token").focus();
}

function showHealth(summary, lines, kind = lines.length > 0 ? "bad" : "good") {
  render($("summary"), h(`span.dot.${kind}`), summary);
  render($("trouble"), lines.map(line => h("p", {}, line)));
}

async function refresh() {
  const token = sessionStorage.getItem("token"), isCurrent = () => token === sessionStorage.getItem("token");
  const read = async (path, parameters) => (await request("GET", path, parameters)).json();
  try {
    const whoami = await get("auth/whoami", { consistency: "stale" }); // needs no leader
    if (!isCurrent()) return;
    setIdentity(whoami);
    const [info, status, stats] = await Promise.all([read("cluster/info", { timeout: "1s" }), read("status"), read("stats")]);
    if (!isCurrent()) return;
    updateCluster(info, status, stats);
    showHealth(info.leader ? `${info.leader_name} leads ${counted(info.members.length, "member")}` : "No leader", troubles(info, status));
  } catch (failure) {
    if (!isCurrent()) return;
    if (failure.status !== 401) return showHealth("Not connected", [failure.message]);
    setIdentity(null);
    showHealth("Not signed in", [], "unknown");
    render($("sign-in-error"), token && "This token is not valid. It may have expired or been deleted.");
  }
}

$("sign-in").onsubmit = event => {
  event.preventDefault();
  sessionStorage.setItem("token", $("token").value.trim());
  $("token").value = "";
  refresh();
};
$("sign-out").onclick = () => { // reloading also drops everything that the token has read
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
  for (;; await sleep(REFRESH_MS), await untilVisible()) await refresh();
})();
