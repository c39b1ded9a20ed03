// One sentence: whether the cluster takes writes, and why.
import { $, counted, h, render } from "./ui/dom.js";
import { demo, followersOf, isUp, leader, leads, majority, names, nodes, reachedBy } from "./nodes.js";

const BLOCKING_ALARMS = {
  quota: "the data has used up its quota",
  no_space: "there is no disk space for more data",
  disk_stalled: "its disk does not answer",
};

function withLeader(node) {
  const group = followersOf(node),
    copies = group.filter(member => !member.witness && !member.status.bypassed).length;
  const leading = `${node.name} leads in term ${node.status.term}`;
  if (node.status.fewer_copies_ms !== null && copies < majority())
    return [
      "warn",
      `${leading} and the witness completes its majority, so writes have ${copies === 1 ? "one copy" : `only ${copies} copies`}.`,
    ];
  if (nodes.length === 1) return ["good", `${leading}, and is a majority by itself.`];
  if (group.length === nodes.length)
    return ["good", `${leading} with all ${nodes.length} nodes, and a majority needs ${majority()}.`];
  return ["good", `${leading} with ${group.length} of ${nodes.length} nodes, which is still a majority.`];
}

function withoutLeader() {
  const up = nodes.filter(isUp),
    needed = `a majority needs ${majority()}`;
  const connected = up.filter(node => !node.witness && reachedBy(node).length >= majority());
  const stranded = up.find(node => leads(node) && !connected.includes(node));
  if (up.length < majority())
    return [
      "bad",
      `the quorum is lost, because ${up.length} of ${counted(nodes.length, "node")} ${up.length === 1 ? "is" : "are"} up and ${needed}.`,
    ];
  if (connected.length === 0)
    return ["bad", `the quorum is lost, because ${needed} connected nodes and too many links are cut.`];
  if (connected.every(node => node.status.refused_by_mark))
    return [
      "bad",
      `the witness has vouched for entry ${connected[0].status.refused_by_mark}, and will not vote for ${names(connected)} without it.`,
    ];
  if (stranded)
    return ["warn", `${stranded.name} still acts as leader, but cannot reach a majority, so it cannot commit.`];
  return ["warn", "a majority is connected, but has yet to elect a leader."];
}

function verdict() {
  if (!demo.answers) return ["The demo does not answer", "bad", "start it again with holdfast demo."];
  if (demo.hasOtherVoters)
    return ["This page cannot judge the cluster", "warn", "it has voters that the demo did not start."];
  const alarm = Object.keys(BLOCKING_ALARMS).find(name => leader()?.status.alarms.includes(name));
  if (alarm) return ["The cluster may refuse writes", "bad", `${leader().name} leads, but ${BLOCKING_ALARMS[alarm]}.`];
  return leader()
    ? ["The cluster takes writes", ...withLeader(leader())]
    : ["The cluster cannot take writes", ...withoutLeader()];
}

export function drawVerdict() {
  const [claim, kind, reason] = verdict();
  $("verdict").className = kind;
  render($("verdict"), h("strong", {}, h("span.dot"), `${claim}: `), reason);
}
