// Requests to the node that served the console, and views that keep themselves up to date.
import { toQuery } from "./bytes.js";

const PAUSE_MS = 250,
  POLL_MS = 2000;

// While this is set, reads return the node's own copy, and the page must say so.
let stale = false;
export const isStale = () => stale;
export const setStale = now => (stale = now);
const consistency = () => (stale ? "stale" : null);

export class Failure extends Error {
  constructor(status, { message, hint, code }) {
    super(
      [message, hint]
        .filter(Boolean)
        .map(text => text.replace(/^(?!curl|holdfast)[a-z]/, c => c.toUpperCase()))
        .join("\n"),
    );
    Object.assign(this, { status, code });
  }
}

export async function request(method, path, parameters = {}, options = {}) {
  const token = sessionStorage.getItem("token");
  const headers = token ? { Authorization: `Bearer ${token}` } : {};
  const response = await fetch(path + toQuery(parameters), { method, headers, cache: "no-store", ...options }).catch(
    () => {
      throw new Failure(0, {
        message: "This node does not answer. Wait for it to return, or open the console on another node.",
      });
    },
  );
  if (response.ok) return response;
  const said = await response.json().catch(() => ({})); // a proxy's error page is not JSON
  const message =
    said.message?.replace(/^etcdserver: (mvcc: )?/, "") ?? `The request failed with status ${response.status}.`; // under /v3
  throw new Failure(response.status, said.error?.message ? said.error : { message });
}

// The server must not redirect: the page may connect only to its own node.
export const send = async (method, path, parameters, options) =>
  (await request(method, path, { ...parameters, redirect: 0 }, options)).json();
export const get = (path, parameters, signal) =>
  send("GET", path, { consistency: consistency(), ...parameters }, { signal });
export const post = (path, body) => send("POST", path, {}, { body: JSON.stringify(body) });
export const callEtcd = async (path, body) =>
  (await request("POST", `v3/${path}`, {}, { body: JSON.stringify(body) })).json();

// For catch(): a 404 becomes null.
export function absent(failure) {
  if (failure.status !== 404) throw failure;
  return null;
}

// ---- live views

export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));

// Browsers have six connections to a host for all their tabs, so a hidden tab uses none.
export async function untilVisible() {
  while (document.hidden)
    await new Promise(resolve => document.addEventListener("visibilitychange", resolve, { once: true }));
}

// Returns at the first change in the range after `revision`, or when the watch ends.  It reads no
// further, so a delete of a million keys costs no more than one put.
async function untilChanged(range, revision, signal, timeoutMs) {
  const watch = new AbortController(),
    stop = () => watch.abort();
  const timer = timeoutMs && setTimeout(stop, timeoutMs);
  for (const [target, type] of [
    [signal, "abort"],
    [document, "visibilitychange"],
  ])
    target.addEventListener(type, stop, { signal: watch.signal });
  try {
    const parameters = {
      ...range,
      from_revision: revision + 1,
      keys_only: true,
      consistency: consistency(),
      redirect: 0,
    };
    const response = await request("GET", "watch", parameters, { signal: watch.signal });
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let line = ""; ; ) {
      const { value, done } = await reader.read();
      if (done || (line += value).includes('"events"')) return;
      line = line.slice(line.lastIndexOf("\n") + 1);
    }
  } catch {
    if (!watch.signal.aborted) await sleep(POLL_MS); // the next load reports what is wrong
  } finally {
    clearTimeout(timer);
    stop();
  }
}

// Calls `load` again and again until `signal` aborts.  The result of `load` says what triggers the
// next call: a change in `range` since `revision`, a delay of `pollMs`, or both.  A view that is
// slow to load waits longer.
export async function live(signal, load, showFailure) {
  while ((await untilVisible(), !signal.aborted)) {
    const began = performance.now();
    let next = {};
    try {
      next = (await load()) ?? {};
    } catch (failure) {
      if (!signal.aborted) showFailure(failure);
    }
    const pause = sleep(Math.min(5000, Math.max(PAUSE_MS, 3 * (performance.now() - began))));
    if (signal.aborted || document.hidden) continue;
    await (next.range ? untilChanged(next.range, next.revision, signal, next.pollMs) : sleep(next.pollMs ?? POLL_MS));
    await pause;
  }
}
