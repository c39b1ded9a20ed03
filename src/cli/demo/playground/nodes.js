// What the page knows, and what it can do.  The demo reports its processes and the links that it
// has cut.  Everything about Raft comes from each node's own /status; nothing is simulated.
const REFRESH_MS = 200,
  ANSWER_MS = 5000,
  EVENTS_MAX = 100;

// From the demo: demo, name, url, raft_addr, state, witness, cut.  `status` is the node's last report, and `answers`
// says whether that is current.  `overwritten` is the end of its log that a leader last replaced.
const processes = [];
export const nodes = []; // the processes that have not been removed from the cluster
export const events = []; // newest first
export const demo = { answers: true, lastWrite: null, hasOtherVoters: false };

const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));
export const names = some => new Intl.ListFormat("en-GB").format(some.map(node => node.name));
export const entries = (first, last) => (first === last ? `entry ${first}` : `entries ${first} to ${last}`);

export const majority = () => Math.floor(nodes.length / 2) + 1;
export const isUp = node => node.state === "running" && node.answers;
export const isCut = (a, b) => a.cut.includes(b.name);
export const isCutOff = node => nodes.length > 1 && nodes.every(other => other === node || isCut(node, other));
export const leads = node => isUp(node) && node.status.state === "leader";
export const reachedBy = node => nodes.filter(other => isUp(other) && !isCut(node, other));

// Includes the leader itself.
export const followersOf = node =>
  !leads(node)
    ? []
    : reachedBy(node).filter(({ status }) => status.leader === node.status.id && status.term === node.status.term);

// The leader that a majority follows.  Another node may still report that it leads.
export const leader = () => nodes.find(node => followersOf(node).length >= majority());

export function roleOf(node) {
  if (node.state !== "running") return node.state;
  if (!node.answers) return "silent";
  return node.witness ? "witness" : node.status.state;
}

// Undefined if the log has no such entry, or the report does not reach back to it.
export const termAt = (status, index) =>
  index > status.log_last_index ? undefined : status.log_terms.find(run => run.first_index <= index)?.term;

export const termClass = term => `term-${term % 6}`;

// The first index at which two logs have entries of different terms.  A term begins there.
export const firstConflict = (a, b) =>
  [...a.log_terms, ...b.log_terms]
    .map(run => run.first_index)
    .sort((x, y) => x - y)
    .find(index => termAt(a, index) && termAt(b, index) && termAt(a, index) !== termAt(b, index));

// ---- reports

function record(text) {
  events.unshift({ id: (events[0]?.id ?? 0) + 1, at: new Date().toISOString(), text });
  events.splice(EVENTS_MAX);
}

function recordChanges(node, old, status) {
  const changed = field => old[field] !== status[field] || old.term !== status.term;
  const vote = nodes.find(other => other !== node && other.status.id === status.voted_for);
  if (vote && changed("voted_for")) record(`${node.name} votes for ${vote.name} in term ${status.term}`);
  if (isUp(node) && old.state === "leader" && status.state !== "leader") record(`${node.name} steps down`);
  if (status.state === "candidate" && old.state !== "candidate")
    record(`${node.name} hears no leader and asks for votes`);
  if (status.state === "leader" && changed("state")) record(`${node.name} leads in term ${status.term}`);
  const first = firstConflict(old, status);
  if (first) {
    node.overwritten = { first, status: old, newLast: status.log_last_index };
    record(`${node.name} discards its uncommitted ${entries(first, old.log_last_index)} and takes the leader's`);
  }
}

async function get(url) {
  try {
    const response = await fetch(url, { cache: "no-store", signal: AbortSignal.timeout(ANSWER_MS) });
    return response.ok ? await response.json() : null;
  } catch {
    return null;
  }
}

async function askNode(node) {
  node.isAsked = true;
  const status = await get(`${node.url}/status`);
  if (status) recordChanges(node, node.status, status);
  Object.assign(node, { status: status ?? node.status, answers: status !== null, isAsked: false });
}

function updateProcess(process, i) {
  const node = (processes[i] ??= { ...process, answers: false, status: { log_last_index: 0, log_terms: [] } });
  if (node.state !== process.state) {
    node.answers = false;
    record(`${node.name} is ${process.state}`);
  }
  for (const other of processes.slice(0, i).filter(other => isCut(node, other) !== isCut(process, other)))
    record(`The link between ${names([other, node])} is ${isCut(process, other) ? "cut" : "healed"}`);
  Object.assign(node, process);
}

let members = null,
  areMembersAsked = false;

// Members can be added and removed in a node's console.  The node with the newest log knows best.
async function askForMembers() {
  const [source] = nodes
    .filter(node => isUp(node) && !node.witness)
    .sort(({ status: a }, { status: b }) => b.log_last_term - a.log_last_term || b.log_last_index - a.log_last_index);
  if (areMembersAsked || !source) return;
  areMembersAsked = true;
  members = (await get(`${source.url}/cluster/members`))?.members ?? members;
  areMembersAsked = false;
}

function updateMembers() {
  const now = processes.filter(node => members?.some(member => member.raft_addr === node.raft_addr) ?? true);
  for (const node of nodes.filter(node => !now.includes(node))) record(`${node.name} was removed from the cluster`);
  nodes.splice(0, Infinity, ...now);
  demo.hasOtherVoters = members?.some(
    member => member.role !== "learner" && !processes.some(node => node.raft_addr === member.raft_addr),
  );
}

const waiting = [];

// Resolves after a refresh that began after this call.
export const refreshed = () => new Promise(resolve => waiting.push(resolve));

export async function refreshForever(draw) {
  for (;;) {
    const due = waiting.splice(0),
      listed = await get("nodes"),
      pause = sleep(REFRESH_MS);
    demo.answers = listed !== null;
    // Another demo has taken the address.
    if (listed && processes.length > 0 && listed[0].demo !== processes[0].demo) return location.reload();
    listed?.forEach(updateProcess);
    updateMembers();
    const asked = nodes.filter(node => node.state === "running" && !node.isAsked).map(askNode);
    await Promise.race([Promise.all(asked), pause]); // a hung node must not stop the page
    askForMembers();
    draw();
    for (const resolve of due) resolve();
    await pause;
  }
}

// ---- actions

export const act = (node, action, peer) =>
  fetch(`nodes/${node.name}/${action}${peer ? `/${peer.name}` : ""}`, { method: "POST" }).then(
    response => response.text(),
    () => record("The demo does not answer"),
  );

export const repair = () =>
  Promise.all(
    nodes.flatMap(node => [
      node.cut.length > 0 && act(node, "connect"),
      node.state !== "running" && act(node, node.state === "paused" ? "resume" : "start"),
    ]),
  );

const folder = `playground/${new Date().toISOString()}`; // its own for each load of the page
let written = 0;

// Resolves to the outcome: "applied", "not_applied" or "unknown".
export async function write(node) {
  const number = ++written;
  let outcome = "unknown";
  try {
    const response = await fetch(`${node.url}/kv/${folder}/${number}?raw&timeout=2s`, {
      method: "PUT",
      body: `value ${number}`,
      signal: AbortSignal.timeout(ANSWER_MS),
    });
    const body = await response.json();
    outcome = response.ok ? "applied" : (body.error.outcome ?? "not_applied");
  } catch {
    // The node was killed or paused, perhaps after it had passed the entry on.
  }
  demo.lastWrite = { number, node, outcome };
  return outcome;
}
