// The logs, one row for each node and one column for each index, and each node's buttons.
import { $, h, render } from "./ui/dom.js";
import { act, entries, isCutOff, isUp, nodes, roleOf, termAt, termClass } from "./nodes.js";

const SLOT_PX = 34,
  GAP = 0;

// At most `count` columns that show the entries before each of `ends`.  A GAP stands for omitted
// indexes, so the end of a short log stays in view while the others grow.
export function chooseColumns(ends, count) {
  if (Math.max(...ends) <= count) return Array.from({ length: count }, (_, i) => i + 1);
  const chosen = new Set(),
    newestFirst = [...ends].sort((a, b) => b - a);
  let columns = [];
  for (let back = 0; back < count; back++)
    for (const end of newestFirst.filter(end => end > back)) {
      const wider = [...chosen.add(end - back)]
        .sort((a, b) => a - b)
        .flatMap((index, i, all) =>
          i > 0 && !chosen.has(index - 1) ? [index - all[i - 1] > 2 ? GAP : index - 1, index] : [index],
        );
      if (wider.length > count) return columns;
      columns = wider;
    }
  return columns;
}

function entrySlot({ status, overwritten }, index) {
  const term = termAt(status, index),
    state = index <= status.commit_index ? "committed" : "uncommitted";
  const oldTerm = index >= overwritten?.first && termAt(overwritten.status, index);
  const old = oldTerm ? h("s", { title: `An entry of term ${oldTerm} was overwritten` }, oldTerm) : null;
  if (index > status.log_last_index) return h("span.slot.vacant", {}, old);
  if (!term) return h("span.slot", { title: `The node no longer reports the term of entry ${index}` }, "·");
  return h(
    `span.slot.${state}.${termClass(term)}`,
    { "data-index": index, title: `Entry ${index}, term ${term}, ${state}` },
    term,
    old,
  );
}

function markSlot({ status }, index) {
  if (index !== status.log_last_index) return h(index < status.log_last_index ? "span.slot.vouched" : "span.slot");
  return h(
    "span.slot.mark",
    { "data-index": index, title: "The witness votes only for a node that has this entry" },
    "mark",
  );
}

function describe({ witness, status }) {
  if (witness) return `No log; its mark is at entry ${status.log_last_index}`;
  const runs = status.log_terms
    .slice(0, 3)
    .map(
      (run, i, all) =>
        `${entries(run.first_index, i > 0 ? all[i - 1].first_index - 1 : status.log_last_index)} of term ${run.term}`,
    );
  return runs.length > 0
    ? `${runs.reverse().join(", ")}; committed up to ${status.commit_index}`
    : "No entries reported";
}

// A button changes its action and is never removed, so it keeps the focus.
function controls(node) {
  const control = (action, text, enabled = true) =>
    h(
      "button",
      {
        "data-action": action,
        "aria-label": `${text} ${node.name}`,
        "aria-disabled": !enabled,
        onclick: enabled ? () => act(node, action) : null,
      },
      text,
    );
  return h(
    "div.controls",
    {},
    node.state === "stopped" ? control("start", "Start") : control("kill", "Kill"),
    node.state === "paused" ? control("resume", "Resume") : control("pause", "Pause", node.state === "running"),
    isCutOff(node) ? control("connect", "Connect") : control("cut", "Cut off", nodes.length > 1),
  );
}

function row(node, columns) {
  const remark = !isUp(node) ? "last report" : isCutOff(node) ? "cut off" : node.witness && "no log";
  const slot = node.witness ? markSlot : entrySlot,
    hasConsole = isUp(node) && !node.witness;
  return h(
    isUp(node) ? "div.log" : "div.log.down",
    { id: `log-${node.name}` },
    h(
      "p",
      {},
      hasConsole
        ? h("a", { href: `${node.url}/ui`, target: "_blank", title: `Open the console of ${node.name}` }, node.name)
        : h("b", {}, node.name),
      h("span.faint", {}, roleOf(node), remark && `, ${remark}`),
    ),
    h(
      "div.slots",
      { role: "img", "aria-label": describe(node) },
      columns.map(index => (index === GAP ? h("span.slot", {}, "…") : slot(node, index))),
    ),
    controls(node),
  );
}

export function drawLogs() {
  const count = Math.max(1, Math.floor($("indexes").clientWidth / SLOT_PX));
  const recent = nodes.filter(({ status, overwritten }) => status.log_last_index < overwritten?.newLast + count);
  const columns = chooseColumns(
    [...nodes, ...recent.map(node => node.overwritten)].map(({ status }) => status.log_last_index),
    count,
  );
  $("logs-card").style.setProperty("--columns", count);
  render(
    $("indexes"),
    columns.map(index =>
      index === GAP ? h("span") : h("span", { title: index }, index < 1e4 ? index : `…${String(index).slice(-3)}`),
    ),
  );
  render(
    $("logs"),
    nodes.map(node => row(node, columns)),
  );
}
