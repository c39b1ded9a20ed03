// The members and their links, this node's figures, and what is wrong with either.
import { mayAdminister } from "./access.js";
import { post, request, send } from "./api.js";
import { showCharts } from "./charts.js";
import {
  $,
  ask,
  badge,
  button,
  counted,
  download,
  duration,
  facts,
  h,
  number,
  render,
  size,
  table,
  toast,
} from "./dom.js";

const nameOf = member => member.name || member.raft_addr;
const isSilent = member => member.health === "down";
const isReached = (member, { members }) =>
  member.self || members.some(({ self, reaches }) => self && reaches?.some(peer => peer.id === member.id));
const listed = members => new Intl.ListFormat("en-GB").format(members.map(nameOf).sort());

// Every button of this view needs a leader.
const canAct = (info, ageMs) => info.leader !== null && ageMs === 0;

// ---- members

function actions(member) {
  const path = `cluster/members/${member.id}`,
    name = nameOf(member);
  const offer = (yes, title, text, change, danger = false) =>
    button(
      danger ? ".danger" : "",
      yes,
      async () => {
        if (!(await ask(title, text, { yes, danger }))) return;
        await change();
        $("members").querySelector(`[data-id="${member.id}"] th`)?.focus(); // this button is about to go
        toast("The cluster was changed.");
      },
      name,
    );
  return [
    member.role === "voter" &&
      member.can_lead &&
      !isSilent(member) &&
      offer("Make leader", `Make ${name} the leader?`, "Writes pause for a moment.", () =>
        post("cluster/leader", { to: member.id }),
      ),
    member.role === "learner" &&
      !isSilent(member) &&
      offer("Make voter", `Give ${name} a vote?`, "It then counts towards the majority.", () =>
        send("POST", `${path}/promote`),
      ),
    offer(
      "Remove",
      `Remove ${name} from the cluster?`,
      "It stops, and cannot return with its present data.",
      () => send("DELETE", path),
      true,
    ),
  ];
}

function lastHeard(member, info, ageMs) {
  const isInTouch = info.from_leader && !isSilent(member);
  if (!isInTouch && member.last_contact_ms == null) return "unknown";
  const ms = ageMs + (isInTouch ? 0 : member.last_contact_ms);
  return ms > 0 ? `${duration(ms)} ago` : "now";
}

// Without a leader nobody reports the members' health, so this node's own links stand in for it.
function healthOf(member, info) {
  if (info.leader) return member.health;
  return isReached(member, info) ? null : "no answer";
}

function memberRow(member, info, ageMs) {
  const health = healthOf(member, info);
  return h(
    "tr",
    { "data-id": member.id },
    h(
      "th",
      { scope: "row", tabindex: -1 },
      h(`span.dot.${!health || ageMs > 0 ? "unknown" : health === "ok" ? "good" : "bad"}`),
      nameOf(member),
      member.self && h("span.faint", {}, " this node"),
    ),
    h(
      "td",
      { "data-label": "Role" },
      badge(member.role === "leader" ? "accent" : "plain", member.role),
      health && health !== "ok" && h("span.bad", {}, ` ${health}`),
    ),
    h("td", { "data-label": "Address" }, h("span.mono", {}, member.http_addr ?? "–")),
    h(
      "td",
      { "data-label": "Lag" },
      member.role === "witness" ? "–" : member.lag == null ? "unknown" : number(member.lag),
    ),
    h(isSilent(member) ? "td.bad" : "td", { "data-label": "Last heard" }, lastHeard(member, info, ageMs)),
    h("td.actions", {}, canAct(info, ageMs) && mayAdminister("members") && actions(member)),
  );
}

function link(from, to) {
  if (from === to || !from.reaches) return h("td.faint", {}, from === to ? "–" : "unknown");
  const trip = from.reaches.find(peer => peer.id === to.id);
  return trip ? h("td", {}, `${(trip.round_trip_us / 1000).toFixed(1)} ms`) : h("td.bad", {}, "no answer");
}

function showMembers(info, ageMs) {
  const members = info.members.toSorted((a, b) => nameOf(a).localeCompare(nameOf(b), "en", { numeric: true }));
  render(
    $("members"),
    table(
      ["Member", "Role", "Address", "Lag", "Last heard", "Actions.actions"],
      members.map(member => memberRow(member, info, ageMs)),
    ),
  );
  $("links").parentElement.hidden = members.length < 2;
  render(
    $("links"),
    h(
      "table",
      {},
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          ["From", ...members.map(to => `to ${nameOf(to)}`)].map(text => h("th", { scope: "col" }, text)),
        ),
      ),
      h(
        "tbody",
        {},
        members.map(from =>
          h(
            "tr",
            {},
            h("th", { scope: "row" }, nameOf(from)),
            members.map(to => link(from, to)),
          ),
        ),
      ),
    ),
  );
}

// ---- this node

async function backUp() {
  download(await (await request("GET", "snapshot", { redirect: 0 })).blob(), "holdfast.backup");
}

function showFigures(status, stats) {
  const { space } = status;
  render(
    $("figures"),
    facts({
      Keys: status.keys == null ? "–" : number(status.keys),
      Revision: status.revision ?? "catching up",
      Data: size(space.data_bytes),
      "Connections to this node": number(stats.connections.open),
    }),
  );
  render(
    $("space"),
    facts({
      Data: size(space.data_bytes),
      History: size(space.history_bytes),
      Reusable: size(space.reusable_bytes),
      Free: size(space.free_bytes),
      Quota: space.quota_bytes ? size(space.quota_bytes) : "none",
    }),
  );
  render(
    $("node"),
    facts({
      Name: status.name,
      Role: status.state,
      Term: status.term,
      Log: size(stats.log.used_bytes),
      "History from": status.compacted_revision == null ? "–" : `revision ${status.compacted_revision || 1}`,
      "Last backup": status.last_backup_at_ms
        ? `${duration(status.cluster_time_ms - status.last_backup_at_ms)} ago`
        : "none",
      "In progress": status.progress.length ? status.progress.map(({ text }) => h("div", {}, text)) : null,
      "Running for": duration(status.uptime_ms),
      Version: status.version,
      "Cluster version": status.cluster_version,
    }),
  );
}

// ---- alarms

const ADVICE = {
  disk_stalled: "See what uses its disk: iostat -x 1",
  disk_slow: "See what uses its disk: iostat -x 1",
  clock_wrong: "On its machine: timedatectl set-ntp true",
  no_space: "Delete keys, or free space on its disk: df -h",
  quota: "Delete keys, or raise quota in the configuration, then: holdfast reload",
  unknown_entry: "Install the version that the leader runs.",
  state_damaged: "It repairs itself from another member. Check its disk and memory.",
  certificate_expires: "Replace the certificate, then: holdfast reload",
  reload_refused: "It could not start again with its present files. To see why: holdfast reload",
  auth_open: "Restart all nodes with --auth --optional=auth, then without --optional.",
  importing: "Cut over with holdfast etcd-import, or undo it with --abort.",
};
const DEGRADED_ALARMS = { disk: "disk_slow", network: "network_slow", clock: "clock_wrong" };
const alarmLine = (name, alarm) =>
  `Alarm on ${name}: ${alarm === "quota" ? "the quota is used up, so writes are refused" : alarm}. ${ADVICE[alarm] ?? "For figures and advice: holdfast doctor"}`;

const lowSpaceLine = ({ name, space }) =>
  space.low === "quota"
    ? `The data is near the quota. ${ADVICE.quota}`
    : `Space is running low on ${name}. ${ADVICE.no_space}`;

const toleranceLine = info =>
  (info.may_fail
    ? `${info.may_fail} more may fail`
    : `The cluster may stop if ${info.must_not_fail.join(" or ") || "a voter"} fails`) +
  `: ${info.weaknesses.join(", ")}.`;

const upgradeLine = info =>
  `The upgrade to cluster version ${info.upgrade_to} is not finalized, so every node can still go back. ` +
  (info.upgrade_waits_for.length
    ? `It waits for ${info.upgrade_waits_for.join(", ")}.`
    : "To finish: holdfast upgrade finalize");

// A node cannot tell whether the others are down or it is cut off from them, so this claims neither.
function leaderLines(info, { name }) {
  if (info.leader)
    return info.from_leader ? [] : [`${name} got no answer from the leader, ${info.leader_name}, within a second.`];
  const voters = info.members.filter(member => member.role !== "learner"),
    missing = voters.filter(member => !isReached(member, info));
  const reached = voters.length - missing.length,
    majority = Math.floor(voters.length / 2) + 1;
  return [
    `${name} reaches no leader, so writes through it fail.`,
    missing.length > 0 &&
      `No answer from ${listed(missing)}: ${name} reaches ${reached} of ${counted(voters.length, "voter")}, ` +
        `and a majority is ${majority}.`,
    reached < majority &&
      "Start more of them, and check that they can reach each other. " +
        "If their disks are lost for good, see A LOST MAJORITY in holdfast(1).",
    `To ask all nodes: holdfast doctor --endpoints=${location.origin}`,
  ].filter(Boolean);
}

export const troubles = (info, status) => [
  ...(status.space.cause ? [`${status.name} cannot store more: ${status.space.cause}; ${status.space.advice}.`] : []),
  ...status.situations.map(({ alarm, why, advice }) =>
    alarm ? `Alarm on ${status.name}: ${alarm}: ${why}; ${advice}.` : `${status.name}: ${why}; ${advice}.`,
  ),
  ...status.alarms
    .filter(alarm => !status.situations.some(situation => situation.alarm === alarm))
    .filter(alarm => alarm !== "no_space" || !(status.space.cause || status.alarms.includes("quota"))) // the quota raises both
    .map(alarm => alarmLine(status.name, alarm)),
  ...(status.space.low && !status.space.cause && !status.alarms.includes("no_space") ? [lowSpaceLine(status)] : []),
  ...info.members
    .filter(member => !member.self)
    .flatMap(member => (member.degraded ?? []).map(cause => alarmLine(nameOf(member), DEGRADED_ALARMS[cause]))),
  ...leaderLines(info, status),
  ...(status.waits_for ? [`${status.name} waits for ${status.waits_for}, which has writes that it lacks.`] : []),
  ...(status.fewer_copies_ms
    ? [
        `New writes have fewer copies: the witness has stood in for a node for ${duration(status.fewer_copies_ms)}. ` +
          `Able to lead: ${status.can_lead.join(", ") || "none"}.`,
      ]
    : []),
  ...info.members.filter(member => isSilent(member)).map(member => `${nameOf(member)} does not answer the leader.`),
  ...(info.upgrade_to ? [upgradeLine(info)] : []),
  ...(info.weaknesses.length ? [toleranceLine(info)] : []),
];

let report;

export function updateCluster(info, status, stats) {
  report = { info, status, stats };
}

// `ageMs` is 0 while the last report counts as current.
export function showCluster(ageMs) {
  const { info, status, stats } = report;
  showCharts();
  showMembers(info, ageMs);
  showFigures(status, stats);
  render(
    $("cluster-actions"),
    canAct(info, ageMs) && mayAdminister("backup") && button("", "Download a backup", backUp),
  );
}
