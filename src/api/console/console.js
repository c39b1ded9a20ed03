// The console: it uses the HTTP interface of the node that served it, and nothing else.
"use strict";

const $ = id => document.getElementById(id);
const REFRESH_MS = 1000, SILENT_MS = 3000, PAGE = 200;

function element(name, properties = {}, ...children) {
  const made = Object.assign(document.createElement(name), properties);
  made.append(...children);
  return made;
}

function drawn(name, attributes, ...children) {
  const made = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  made.append(...children);
  return made;
}

// ---- requests

class Failure extends Error {
  constructor(status, error) {
    super(error.hint ? `${error.message}\n${error.hint}` : error.message);
    this.status = status;
    this.code = error.code;
  }
}

async function request(method, path, options = {}) {
  const token = sessionStorage.getItem("token");
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const answer = await fetch(path, { method, headers, cache: "no-store", ...options });
  if (answer.ok) return answer;
  const text = await answer.text();
  let error = { message: text || `status ${answer.status}` };
  try {
      const said = JSON.parse(text); // under /v3, `error` is a string
      error = said.error?.message ? said.error : { message : said.message ?? error.message };
  } catch { /* not ours: a proxy's page */ }
  throw new Failure(answer.status, error);
}

const get = async path => (await request("GET", path)).json();

// ---- questions

function ask(text, { secret = false, yes = "OK" } = {}) {
  $("question-text").textContent = text;
  $("question-field").hidden = !secret;
  $("question-input").value = "";
  $("question-yes").textContent = yes;
  const dialog = $("question");
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise(resolve => dialog.addEventListener("close", () =>
    resolve(dialog.returnValue === "yes" && (secret ? $("question-input").value : true)), { once: true }));
}

async function signIn() {
  const token = await ask("This cluster requires a token. The token stays in this tab.", { secret: true, yes: "Sign in" });
  if (!token) return;
  sessionStorage.setItem("token", token.trim());
  refresh();
  openFolder(folder);
}

// Runs an action and shows why it failed.
async function attempt(action) {
  try {
    await action();
  } catch (failure) {
    await ask(failure.message);
  }
}

// ---- the cluster

const spans = [[86400e3, "d"], [3600e3, "h"], [60e3, "min"], [1e3, "s"]];

function span(ms) {
  const [unit, name] = spans.find(([size]) => ms >= size) ?? [1, "ms"];
  return `${Math.floor(ms / unit)} ${name}`;
}

function bytes(n) {
  const step = n < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(n) / 10));
  return `${(n / 1024 ** step).toFixed(step ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][step]}`;
}

const isSilent = member => member.role !== "leader" && !member.self &&
  (member.last_contact_ms == null || member.last_contact_ms > SILENT_MS);
const nameOf = member => member.name || member.raft_addr;

function draw(members) {
  const leader = members.find(member => member.role === "leader");
  const others = members.filter(member => member !== leader);
  const bend = others.length > 2 ? 60 : 0; // an arc, so that the links of many can be told apart
  const places = new Map(others.map((member, i) => {
    const across = (i + 0.5) / others.length;
    return [member, { x: 400 * across, y: 110 + bend * Math.sin(Math.PI * across) }];
  }));
  if (leader) places.set(leader, { x: 200, y: 25 });
  $("picture").setAttribute("viewBox", `0 0 400 ${170 + bend}`);
  const lines = leader ? others.map(member => drawn("line", {
    x1: 200, y1: 25, x2: places.get(member).x, y2: places.get(member).y, class: isSilent(member) ? "silent" : "" })) : [];
  const nodes = [...places].map(([member, { x, y }]) => drawn("g", { class: `${member.role} ${isSilent(member) ? "silent" : ""}` },
    drawn("circle", { cx: x, cy: y, r: 18 }),
    drawn("text", { x, y: y + 36 }, nameOf(member)),
    drawn("text", { x, y: y + 52, class: "role" }, isSilent(member) ? "silent" : member.role)));
  $("picture").replaceChildren(...lines, ...nodes);
}

async function change(question, method, path, body) {
  if (!await ask(question, { yes: "Do it" })) return;
  await attempt(() => request(method, path, body && { body: JSON.stringify(body) }));
  refresh();
}

function actions(member) {
  const path = `cluster/members/${encodeURIComponent(member.id)}`;
  const name = nameOf(member);
  const made = [];
  const add = (text, question, ...what) => made.push(element("button", {
    textContent: text, ariaLabel: `${text}: ${name}`, onclick: () => change(question, ...what) }), " ");
  if (member.role === "voter") add("Make leader", `Make ${name} the leader?`, "POST", "cluster/leader", { to: member.id });
  if (member.role === "learner") add("Make voter", `Give ${name} a vote?`, "POST", `${path}/promote`);
  add("Remove", `Remove ${name} from the cluster? It stops, and cannot return with its present data.`, "DELETE", path);
  return made;
}

let shownMembers = "";

function showMembers(members) {
  const now = JSON.stringify(members.map(member => [member.id, member.name, member.role]));
  const body = $("members").tBodies[0];
  if (now !== shownMembers) { // buttons keep their focus while only numbers change
    shownMembers = now;
    body.replaceChildren(...members.map(member => element("tr", {},
      element("th", { scope: "row", textContent: nameOf(member) }), element("td", { textContent: member.role }),
      element("td"), element("td"), element("td", {}, ...actions(member)))));
  }
  members.forEach((member, i) => {
    const cells = body.rows[i].cells;
    cells[2].textContent = member.lag ?? "?";
    cells[3].textContent = member.role === "leader" ? "leads" : !isSilent(member) ? "now"
      : member.last_contact_ms == null ? "not yet" : `${span(member.last_contact_ms)} ago`;
  });
  draw(members);
  showLinks(members);
}

function link(from, to) {
  if (from === to || !from.reaches) return element("td", {}, from === to ? "–" : "unknown");
  const trip = from.reaches.find(peer => peer.id === to.id);
  return trip ? element("td", {}, `${(trip.round_trip_us / 1000).toFixed(1)} ms`)
    : element("td", { className: "broken" }, "no answer");
}

function showLinks(members) {
  $("links").parentElement.hidden = members.length < 2;
  $("links").tHead.replaceChildren(element("tr", {}, element("th", { scope: "col" }, "From"),
    ...members.map(to => element("th", { scope: "col" }, `to ${nameOf(to)}`))));
  $("links").tBodies[0].replaceChildren(...members.map(from => element("tr", {},
    element("th", { scope: "row" }, nameOf(from)), ...members.map(to => link(from, to)))));
}

// ---- this node

let before = null;

function showFigures(status, stats) {
  const answered = stats.requests.answered, now = stats.uptime_ms;
  const elapsed = before && now > before.now ? (now - before.now) / 1000 : 0;
  const latency = kind => {
    const after = stats.latency_us[kind], earlier = before?.latency[kind] ?? { count: 0, total: 0 };
    const n = after.count - earlier.count;
    return n > 0 ? `${((after.total - earlier.total) / n / 1000).toFixed(2)} ms` : "–";
  };
  const figures = {
    "Name": status.name, "Role": status.state, "Keys": status.keys?.toLocaleString("en") ?? "–",
    "Revision": status.revision ?? "catching up",
    "Requests a second": elapsed ? Math.round((answered - before.answered) / elapsed) : "–",
    "Mean read": latency("read"), "Mean write": latency("write"),
    "Connections": stats.connections.open, "State": bytes(stats.state.used_bytes), "Log": bytes(stats.log.used_bytes),
    "Term": status.term, "Running for": span(status.uptime_ms), "Version": status.version,
  };
  before = { now, answered, latency: stats.latency_us };
  $("figures").replaceChildren(...Object.entries(figures).map(([name, value]) =>
    element("div", {}, element("dt", { textContent: name }), element("dd", { textContent: value }))));
}

const ADVICE = {
  disk_stalled: "See what uses its disk: iostat -x 1",
  disk_slow: "See what uses its disk: iostat -x 1",
  clock_wrong: "On its machine: timedatectl set-ntp true",
  no_space: "Delete keys, or free space on its disk: df -h",
  no_snapshot_space: "Free space on its disk: df -h",
  quota: "Delete keys, or raise quota in the configuration, then: holdfast reload",
  state_damaged: "It repairs itself from another member. Check its disk and memory.",
  certificate_expires: "Replace the certificate, then: holdfast reload",
  auth_open: "Restart it with --auth.",
};
const DEGRADED_ALARMS = { disk: "disk_slow", network: "network_slow", clock: "clock_wrong" };
const alarmLine = (name, alarm) =>
  `Alarm on ${name}: ${alarm}. ${ADVICE[alarm] ?? "For figures and advice: holdfast doctor"}`;

function showTrouble(lines) {
  const text = lines.join("\n");
  $("trouble").hidden = text === "";
  if ($("trouble").textContent !== text) $("trouble").textContent = text; // spoken once
}

const needsToken = failure => failure instanceof Failure && failure.status === 401;

let timer = 0;

async function refresh() {
  clearTimeout(timer);
  try {
    const [info, status, stats] = await Promise.all([get("cluster/info?timeout=1s"), get("status"), get("stats")]);
    showMembers(info.members);
    showFigures(status, stats);
    const trouble = status.alarms.map(alarm => alarmLine(status.name, alarm));
    for (const member of info.members.filter(member => !member.self))
      trouble.push(...(member.degraded ?? []).map(cause => alarmLine(nameOf(member), DEGRADED_ALARMS[cause])));
    if (!info.leader) trouble.push("The cluster has no leader: writes fail until more than half of the voters reach each other.");
    for (const member of info.members.filter(isSilent))
      if (info.leader) trouble.push(`${nameOf(member)} does not answer the leader.`);
    showTrouble(trouble);
    $("summary").textContent = info.leader ? `${info.leader_name} leads ${info.members.length} member${info.members.length > 1 ? "s" : ""}` : "No leader";
    $("sign-in").hidden = true;
  } catch (failure) {
    $("sign-in").hidden = !needsToken(failure);
    $("summary").textContent = needsToken(failure) ? "Not signed in" : "Not connected";
    showTrouble([failure instanceof Failure ? failure.message : "This node does not answer. Wait for it to return, or open the console on another node."]);
  }
  clearTimeout(timer); // an action may have started a second refresh meanwhile
  timer = setTimeout(refresh, REFRESH_MS);
}

// ---- keys
//
// Keys are bytes.  In this page a key is a string with one character for each byte, so that order, prefixes and
// percent-encoding are exact; it is decoded only to be shown.

const toBytes = text =>
    Array.from(new TextEncoder().encode(text), byte => String.fromCharCode(byte)).join("");
const fromBase64 = text => atob(text);
const encode = key => Array.from(key, c => /[A-Za-z0-9_.~-]/.test(c) ? c : "%" + c.charCodeAt(0).toString(16).padStart(2, "0")).join("");
const keyOf = item => item.key_b64 != null ? fromBase64(item.key_b64) : toBytes(item.key);
const shown = key => new TextDecoder().decode(Uint8Array.from(key, c => c.charCodeAt(0)));

let folder = "", next = null;

// The first key after all that begin with this prefix, or null.
function behind(prefix) {
  const kept = prefix.replace(/\xff+$/, "");
  return kept === "" ? null : kept.slice(0, -1) + String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
}

// Folders and keys from `start` on.  A folder costs one request, however many keys it has.
async function entriesFrom(start) {
  const found = [];
  while (start !== null && found.length < PAGE) {
    const page = await get(`kv?keys_only&limit=${PAGE}&prefix=${encode(folder)}&start=${encode(start)}`);
    let last = start, jumped = false;
    for (const item of page.kvs) {
      const key = keyOf(item), slash = key.indexOf("/", folder.length);
      last = key;
      if (slash < 0) {
        found.push({ key });
        continue;
      }
      const inner = key.slice(0, slash + 1);
      found.push({ folder: inner });
      start = behind(inner);
      jumped = true;
      break;
    }
    if (!jumped) start = page.more ? last + "\0" : null;
  }
  return { found, next: start };
}

function entry(item) {
  const key = item.folder ?? item.key;
  return element("li", {}, element("button", {
    textContent: shown(key.slice(folder.length)) || "(the folder's own key)",
    onclick: () => item.folder ? openFolder(item.folder) : edit(item.key) }));
}

async function showMore() {
  const asked = folder;
  try {
    const page = await entriesFrom(next);
    if (asked !== folder) return;
    next = page.next;
    $("keys").append(...page.found.map(entry));
    if (!$("keys").hasChildNodes()) $("keys").append(element("li", { textContent: "No keys here yet." }));
    $("more").hidden = next === null;
  } catch (failure) {
    if (!needsToken(failure)) $("keys").append(element("li", { textContent: failure.message }));
  }
}

function openFolder(prefix) {
  folder = prefix;
  next = prefix;
  const parts = prefix.split("/").slice(0, -1);
  const crumbs = [element("button", { textContent: "All keys", onclick: () => openFolder("") })];
  parts.forEach((part, i) => crumbs.push("/", element("button", {
    textContent: shown(part) || "(empty)", onclick: () => openFolder(parts.slice(0, i + 1).join("/") + "/") })));
  $("path").replaceChildren(...crumbs);
  $("keys").replaceChildren();
  return showMore();
}

let edited = null; // { key, revision, value }, or null for a new key

async function edit(key) {
  edited = null;
  $("editor-error").textContent = "";
  $("editor-note").textContent = "";
  $("editor-value").value = "";
  $("editor-value").readOnly = false;
  $("editor-key").readOnly = key !== null;
  $("editor-key").value = shown(key ?? folder);
  $("editor-title").textContent = key !== null ? "Key" : "New key";
  $("editor-delete").hidden = key === null;
  $("editor-save").hidden = false;
  if (key !== null) {
    try {
      const item = await get(`kv?key=${encode(key)}`);
      edited = { key, revision : item.revision, value : item.value };
      const binary = item.value_b64 != null;
      $("editor-value").value = binary ? item.value_b64 : item.value;
      $("editor-value").readOnly = $("editor-save").hidden = binary;
      $("editor-note").textContent =
          `Revision ${item.revision}, version ${item.version}.` +
          (item.ttl_ms != null ? ` Expires in ${span(item.ttl_ms)}; saving does not change that.`
                               : "") +
          (binary ? " The value is not text; it is shown in base64." : "");
    } catch (failure) {
      ask(failure.message);
      return;
    }
  }
  $("editor").showModal();
  $(key === null ? "editor-key" : "editor-value").focus();
}

// A textarea turns every line end into "\n".  This gives each unchanged line its own end back, and
// the others the end of the line before them.
function withLineEnds(text, original)
{
    const ends = new Map(), parts = original.split(/(\r\n|\r|\n)/);
    for (let i = parts.length - 3; i >= 0; i -= 2) {
        if (!ends.has(parts[i]))
            ends.set(parts[i], []);
        ends.get(parts[i]).push(parts[i + 1]);
    }
    const lines = text.split("\n"), last = lines.pop();
    let end = parts[1] ?? "\n";
    return lines.map(line => line + (end = ends.get(line)?.pop() ?? end)).join("") + last;
}

// A PUT would make an expiring key permanent; a transaction of etcd's API can keep its lease.
async function replaceValue()
{
    const key = btoa(edited.key),
          value = btoa(toBytes(withLineEnds($("editor-value").value, edited.value)));
    const answer = await request("POST", "v3/kv/txn", {
        body : JSON.stringify({
            compare : [ { key, target : "MOD", result : "EQUAL", mod_revision : edited.revision } ],
            success : [ { request_put : { key, value, ignore_lease : true } } ]
        })
    });
    if (!(await answer.json()).succeeded)
        throw new Failure(412, { code : "condition_failed" });
}

const createKey = () =>
    request("PUT", `kv?key=${encode(toBytes($("editor-key").value))}&raw&if_revision=0`,
            { body : $("editor-value").value });
const deleteKey = () =>
    request("DELETE", `kv?key=${encode(edited.key)}&if_revision=${edited.revision}`);

// Each of these writes fails if another client has changed the key since it was read.
async function finish(write)
{
    try {
        await write();
        $("editor").close();
        openFolder(folder);
    } catch (failure) {
        $("editor-error").textContent =
            failure.code !== "condition_failed" ? failure.message
            : edited ? "The key was changed meanwhile: close this window and open it again."
                     : "This key exists already: open it instead.";
    }
}

// ---- the start

$("sign-in").onclick = signIn;
$("more").onclick = showMore;
$("new-key").onclick = () => edit(null);
$("editor-save").onclick = () => finish(edited ? replaceValue : createKey);
$("editor-delete").onclick = () => finish(deleteKey);
$("find").onsubmit = event => {
  event.preventDefault();
  const key = toBytes($("find-key").value);
  if (key === "" || key.endsWith("/")) openFolder(key);
  else edit(key);
};
$("backup").onclick = () => attempt(async () => {
  const file = await (await request("GET", "snapshot")).blob();
  const link = element("a", { href: URL.createObjectURL(file), download: "holdfast-backup.mdb" });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60e3);
});
refresh();
openFolder("");
