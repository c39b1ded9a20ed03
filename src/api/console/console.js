// The console's frame: it shows the view that the address names, signs in, and polls the node's
// health.  It uses the HTTP interface of the node that served it, and nothing else.
//
//     #/keys?prefix=P&key=K    #/deleted?prefix=P&key=K    #/leases?lease=L
//     #/usage?prefix=P         #/clients?client=C          #/cluster    #/access
import { mayAdminister, setPermissions } from "./access.js";
import { callEtcd, isStale, request, setStale, shownViews, sleep, untilVisible, whenSignedOut } from "./api.js";
import { display, parseQuery } from "./bytes.js";
import { updateCharts } from "./charts.js";
import { showClients } from "./clients.js";
import { showCluster, troubles, updateCluster } from "./cluster.js";
import { $, counted, duration, explain, h, render, time, usageLink } from "./dom.js";
import { onSubmit } from "./form.js";
import { showIdentities } from "./identities.js";
import { leaveKeys, showKeys } from "./key_list.js";
import { showLeases } from "./leases.js";
import { showUsage } from "./usage.js";

const REFRESH_MS = 1000,
  HEALTH_SILENCE_MS = 4000, // the health check needs no other node, or limits its wait itself
  OVERDUE_MS = 10e3; // longer than any pause between two refreshes
const VIEWS = new Map([
  ["keys", { section: "keys", title: "Keys", show: showKeys, mayBeStale: true }],
  ["deleted", { section: "keys", title: "Deleted keys", show: showKeys, mayBeStale: true }],
  ["leases", { section: "leases", title: "Leases and locks", show: showLeases }],
  ["usage", { section: "usage", title: "Usage", show: showUsage, mayBeStale: true }],
  ["clients", { section: "clients", title: "Clients", show: showClients }],
  ["cluster", { section: "cluster", title: "Cluster", show() {}, mayBeStale: true }],
  ["access", { section: "access", title: "Access", show: showIdentities, mayBeStale: true }],
]);

let identity; // from /auth/whoami; null: not signed in; undefined: not known yet
let shown = new AbortController();
let hasLeader = true;
const health = {}; // the health check's `currentAt` and `failure`, as a live view has them
let interrupted; // { name, dialog }: whose sign-in has ended, and the form that was open then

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
  // Reloading drops everything that somebody else has read.
  if (now && interrupted && now.identity !== interrupted.name) return location.reload();
  identity = now;
  setPermissions(identity?.permissions ?? []);
  render($("identity"), identity?.identity);
  $("sign-out").hidden = !identity || !sessionStorage.getItem("token");
  $("views").hidden = !identity;
  $("clients-link").hidden = !mayAdminister("operate");
  $("access-link").hidden = !mayAdminister("auth");
  $("auth-off").hidden = identity?.auth !== false;
  leaveKeys();
  route();
  if (!identity) return $("token").focus();
  interrupted?.dialog?.showModal();
  interrupted = undefined;
}

// Each change loads the view again, so stale data never appears without its notice.
function setLeader(now, { name, revision }) {
  render(
    $("stale"),
    h("strong", {}, "Possibly stale."),
    ` This is ${name}'s own copy${revision == null ? "" : `, at revision ${revision}`}. `,
    "Other nodes may have newer data. The view is current again as soon as this node reaches a leader.",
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

// Dims the page and says how old it is, if any part of it is not being refreshed.
function showAge() {
  const now = Date.now(),
    parts = identity && health.currentAt ? [health, ...shownViews()] : [];
  const isOutdated = parts.some(part => part.failure || now - part.currentAt > OVERDUE_MS),
    failure = parts.find(part => part.failure)?.failure,
    since = Math.min(...parts.map(part => part.currentAt));
  document.body.classList.toggle("outdated", isOutdated);
  $("outdated").hidden = !isOutdated;
  render(
    $("outdated"),
    isOutdated && [
      h("strong", {}, "Out of date."),
      " This page has not been updated since ",
      time(new Date(since).toISOString()),
      h("span", { "aria-hidden": "true" }, `, ${duration(now - since)} ago`), // or it is read out each second
      ". ",
      !health.failure && failure && explain(failure),
    ],
  );
  if (parts.length > 0) showCluster(health.failure || now - health.currentAt > OVERDUE_MS ? now - health.currentAt : 0);
}

function showLeader(info, status) {
  const lacksSpace = (status.space.low || status.alarms.includes("no_space")) && $("usage-view").hidden;
  showHealth(
    !info.leader
      ? `${status.name} reaches no leader`
      : info.from_leader
        ? `${info.leader_name} leads ${counted(info.members.length, "member")}`
        : "The leader does not answer",
    troubles(info, status).concat(lacksSpace ? usageLink() : []),
  );
}

async function refresh() {
  const token = sessionStorage.getItem("token"),
    isCurrent = () => token === sessionStorage.getItem("token");
  const read = async (path, parameters) =>
    (await request("GET", path, parameters, { silenceMs: HEALTH_SILENCE_MS, priority: "high" })).json();
  if (identity === null && token === null) return; // until the user signs in
  try {
    const whoami = await read("auth/whoami", { consistency: "stale", redirect: 0 }); // needs no leader
    if (!isCurrent()) return;
    setIdentity(whoami);
    const [info, status, stats] = await Promise.all([
      read("cluster/info", { timeout: "1s" }),
      read("status"),
      read("stats"),
    ]);
    if (!isCurrent()) return;
    Object.assign(health, { currentAt: Date.now(), failure: null });
    updateCluster(info, status, stats);
    setLeader(Boolean(info.leader), status);
    showLeader(info, status);
  } catch (failure) {
    if (!isCurrent() || failure.status === 401) return;
    health.failure = failure;
    showHealth("Not connected", [failure.message]);
  }
  showAge();
}

whenSignedOut(hadToken => {
  const form = "dialog[open]:not(#question, :has([type=password]))"; // closing empties one with a password
  if (identity) interrupted = { name: identity.identity, dialog: document.querySelector(form) };
  for (const dialog of document.querySelectorAll("dialog[open]")) dialog.close();
  setIdentity(null);
  showHealth("Not signed in", [], "unknown");
  showAge();
  if (hadToken)
    render(
      $("sign-in-error"),
      "This token or sign-in is not valid. It may have expired or been revoked. A password needs its user name.",
      interrupted?.dialog && ` Your unsaved changes return when you sign in as ${interrupted.name} again.`,
    );
});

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

setInterval(showAge, REFRESH_MS);
(async () => {
  for (; ; await sleep(REFRESH_MS), await untilVisible()) await refresh();
})();
// Apart from the health check, which must not wait for a member that hangs.
(async () => {
  for (; ; await sleep(identity ? REFRESH_MS : 100), await untilVisible()) if (identity) await updateCharts();
})();
