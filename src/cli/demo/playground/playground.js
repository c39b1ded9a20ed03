// The demo's page.  It asks the demo for its processes, and each node for its own view.
"use strict";

const $ = id => document.getElementById(id);
const SHOWN = 24, REFRESH_MS = 250;
const cards = new Map(); // by name: { element, said }
const names = new Map(); // by id

function happened(text) {
  const now = new Date();
  const item = document.createElement("li"), time = document.createElement("time");
  time.textContent = now.toLocaleTimeString("en-GB") + "." + String(now.getMilliseconds()).padStart(3, "0");
  item.append(time, text);
  $("events").prepend(item);
  while ($("events").children.length > 100) $("events").lastChild.remove();
}

async function json(url, options = {}) {
  const answer = await fetch(url, { cache: "no-store", signal: AbortSignal.timeout(1000), ...options });
  if (!answer.ok) throw new Error(`status ${answer.status}`);
  return answer.json();
}

// ---- the nodes

function newCard(node) {
  const element = $("node").content.firstElementChild.cloneNode(true);
  element.id = node.name;
  element.querySelector(".name").textContent = node.name;
  element.querySelector("a").href = `${node.url}/ui`;
  for (const action of ["kill", "start", "pause", "resume", "cut", "connect"]) {
    const button = document.createElement("button");
    button.textContent = action === "cut" ? "Cut off" : action[0].toUpperCase() + action.slice(1);
    button.ariaLabel = `${button.textContent} ${node.name}`;
    button.dataset.action = action;
    button.onclick = () => json(`nodes/${node.name}/${action}`, { method: "POST" }).then(refresh, failure => happened(`${button.ariaLabel}: ${failure.message}`));
    element.querySelector(".buttons").append(button, " ");
  }
  $("nodes").append(element);
  return { element, said: {} };
}

const ALLOWED = { running: ["kill", "pause"], paused: ["kill", "resume"], stopped: ["start"] };

function drawLog(element, status, end) {
  const first = Math.max(1, end - SHOWN + 1);
  element.replaceChildren(...Array.from({ length: Math.min(SHOWN, end) }, (_, i) => {
    const entry = document.createElement("span");
    entry.className = first + i <= status.commit_index ? "committed" : first + i <= status.log_last_index ? "" : "missing";
    return entry;
  }));
}

function tell(name, was, is) {
  if (was.process !== undefined && was.process !== is.process)
    happened(`${name} is ${is.process}`);
  if (was.cut !== undefined && was.cut !== is.cut)
    happened(`${name} is ${is.cut ? "cut off from the others" : "connected again"}`);
  if (is.vote && (was.vote !== is.vote || was.term !== is.term))
    happened(`${name} votes for ${is.vote} in term ${is.term}`);
  if (is.state === "leader" && (was.state !== "leader" || was.term !== is.term))
    happened(`${name} leads in term ${is.term}`);
  if (is.state === "candidate" && was.state !== "candidate")
    happened(`${name} hears no leader and asks for votes`);
}

function show(node, status, end) {
  if (!cards.has(node.name)) cards.set(node.name, newCard(node));
  const card = cards.get(node.name), { element } = card;
  const answered = status !== null;
  status ??= card.said; // of a silent node: what it said last
  const state = node.state === "running" ? (answered ? status.state : "starting") : node.state;
  const said = { ...status, state, process: node.state, cut: node.cut, vote: names.get(status.voted_for) };
  tell(node.name, card.said, said);
  card.said = said;
  element.className = state;
  element.classList.toggle("cut", node.cut);
  element.querySelector(".role").textContent = node.cut ? `${state}, cut off` : state;
  for (const [name, value] of Object.entries({ term: status.term, vote: said.vote, last: status.log_last_index, commit: status.commit_index, applied: status.applied_index }))
    element.querySelector(`.${name}`).textContent = value ?? "–";
  drawLog(element.querySelector(".log"), said, end);
  for (const button of element.querySelectorAll("button"))
    button.hidden = ![...ALLOWED[node.state], node.cut ? "connect" : "cut"].includes(button.dataset.action);
}

let nodes = [], timer = 0;

async function refresh() {
  clearTimeout(timer);
  try {
    nodes = await json("nodes");
    const said = await Promise.all(nodes.map(node =>
      node.state === "running" ? json(`${node.url}/status`, { signal: AbortSignal.timeout(400) }).catch(() => null) : null));
    const end = Math.max(1, ...said.map(status => status?.log_last_index ?? 0), ...[...cards.values()].map(card => card.said.log_last_index ?? 0));
    for (const status of said) if (status) names.set(status.id, status.name);
    nodes.forEach((node, i) => show(node, said[i], end));
  } catch {
    $("written").textContent = "The demo has ended.";
  }
  clearTimeout(timer); // a button may have started a second refresh meanwhile
  timer = setTimeout(refresh, REFRESH_MS);
}

// ---- writing

let written = 0;

async function write() {
  const running = nodes.filter(node => node.state === "running");
  const node = running[written % Math.max(1, running.length)];
  written++;
  const began = performance.now();
  try {
    await json(`${node.url}/kv/playground?raw&timeout=900ms`, { method: "PUT", body: `value ${written}` });
    $("written").textContent = `Write ${written}, sent to ${node.name}: acknowledged after ${Math.round(performance.now() - began)} ms.`;
  } catch {
    $("written").textContent = `Write ${written}: not acknowledged. Is more than half of the cluster running?`;
  }
}

let streaming = false;

$("write").onclick = write;
$("stream").onclick = async () => {
  streaming = !streaming;
  $("stream").ariaPressed = streaming;
  while (streaming) {
    await write();
    await new Promise(resolve => setTimeout(resolve, 200));
  }
};
refresh();
