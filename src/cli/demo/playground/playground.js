// The demo's page: draws its parts after each refresh, and has the buttons for the whole cluster.
import { $, h, render, time } from "./ui/dom.js";
import { drawGuide } from "./guide.js";
import { drawLogs } from "./logs.js";
import { drawNetwork } from "./network.js";
import { demo, events, isUp, leader, leads, nodes, refreshForever, repair, write } from "./nodes.js";
import { drawVerdict } from "./verdict.js";

const STREAM_MS = 600;
const OUTCOMES = {
  applied: "was committed and acknowledged",
  not_applied: "was refused",
  unknown: "was not acknowledged: its outcome is unknown",
};

let drawnEvent;

function draw() {
  drawVerdict();
  if (nodes.length === 0) return;
  drawGuide();
  drawNetwork();
  drawLogs();
  const last = demo.lastWrite;
  render($("written"), last && `Write ${last.number} to ${last.node.name} ${OUTCOMES[last.outcome]}.`);
  if (drawnEvent !== events[0])
    render(
      $("events"),
      events.map(event => h("li", { "data-id": event.id }, time(event.at), event.text)),
    );
  drawnEvent = events[0];
}

const writeKey = () =>
  write(leader() ?? nodes.find(leads) ?? nodes.find(node => isUp(node) && !node.witness) ?? nodes[0]);

let stream = null;

$("repair").onclick = repair;
$("write").onclick = writeKey;
$("stream").onclick = () => {
  clearInterval(stream);
  stream = stream === null ? setInterval(writeKey, STREAM_MS) : null;
  $("stream").setAttribute("aria-pressed", stream !== null);
  $("written").setAttribute("aria-live", stream === null ? "polite" : "off");
};
// Most buttons change their meaning when they are pressed, so a double click or a held key counts once.
function dropRepeat(event) {
  const isRepeat = event.type === "click" ? event.detail > 1 : event.repeat && event.key === "Enter";
  if (!isRepeat || !event.target.closest("button:not(#write), [role=button]")) return;
  event.preventDefault();
  event.stopPropagation();
}
for (const type of ["click", "keydown"]) addEventListener(type, dropRepeat, { capture: true });

refreshForever(draw);
