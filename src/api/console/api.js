// Requests to the node that served the console, and views that keep themselves up to date.
import { toQuery } from "./bytes.js";

const PAUSE_MS = 250,
  POLL_MS = 2000,
  SILENCE_MS = 15e3, // three times a node's default timeout
  UPLOAD_BYTES_PER_MS = 16, // a browser does not report an upload's progress, so assume a slow link
  READS_AT_ONCE = 4;

// While this is set, reads return the node's own copy, and the page must say so.
let stale = false;
export const isStale = () => stale;
export const setStale = now => (stale = now);
const consistency = () => (stale ? "stale" : null);

// `status` is 0 if the node did not answer.  `outcome` is "applied", "not_applied" or "unknown".
export class Failure extends Error {
  constructor(status, { message, hint, code, outcome }) {
    super(
      [message, hint]
        .filter(Boolean)
        .map(text => text.replace(/^(?!curl|holdfast)[a-z]/, c => c.toUpperCase()))
        .join("\n"),
    );
    Object.assign(this, {
      status,
      code,
      outcome: outcome ?? (status > 0 && status < 500 ? "not_applied" : "unknown"),
    });
  }
}

const noAnswer = method =>
  new Failure(0, {
    message: "This node does not answer. Wait for it to return, or open the console on another node.",
    hint: method !== "GET" && "The change may or may not have been made.",
  });

const proxyError = status =>
  status === 413
    ? "A proxy in front of the node refuses a request of this size. Raise its limit (nginx: client_max_body_size 10m)."
    : `A proxy in front of the node answered with status ${status}.`;

async function failureOf(response) {
  const said = await response.json().catch(() => ({})); // a proxy's error page is not JSON
  const message = said.message?.replace(/^etcdserver: (mvcc: )?/, "") ?? proxyError(response.status); // under /v3
  return new Failure(response.status, said.error?.message ? said.error : { message });
}

// Like fetch(), but it also reads the body, and gives up when nothing has arrived for `silenceMs`.
async function exchange(url, { signal, silenceMs, read = body => new Response(body).blob(), ...options }) {
  const silence = new AbortController();
  let timer;
  const wait = ms => {
    clearTimeout(timer);
    timer = setTimeout(() => silence.abort(), ms);
  };
  const restartTimer = new TransformStream({
    transform(chunk, output) {
      wait(silenceMs);
      output.enqueue(chunk);
    },
  });
  wait(silenceMs + (options.body?.length ?? 0) / UPLOAD_BYTES_PER_MS);
  try {
    const response = await fetch(url, {
      ...options,
      signal: AbortSignal.any([silence.signal, signal ?? []].flat()),
    });
    if (!response.body || response.status === 204) return response;
    const body = response.body.pipeThrough(restartTimer);
    return new Response(await (response.ok ? read(body) : new Response(body).blob()), response);
  } finally {
    clearTimeout(timer);
  }
}

let onSignedOut = () => {};
export const whenSignedOut = handler => (onSignedOut = handler);

// Resolves to the complete response, or throws a Failure.  `options` are those of fetch(), and:
//   silenceMs   how long the node may send nothing; the parameter `timeout`, in seconds, adds to it
//   read        consumes the body's stream, for a response that does not end
export async function request(method, path, parameters = {}, options = {}) {
  const token = sessionStorage.getItem("token");
  const response = await exchange(path + toQuery(parameters), {
    method,
    cache: "no-store",
    ...options,
    headers: {
      ...(token && { Authorization: `Bearer ${token}` }),
      ...options.headers,
    },
    silenceMs: (options.silenceMs ?? SILENCE_MS) + 1000 * parseInt(parameters.timeout ?? 0),
  }).catch(() => {
    throw noAnswer(method);
  });
  if (response.ok) return response;
  // The node would count each further use of a refused token as a wrong guess.
  if (response.status === 401 && token === sessionStorage.getItem("token")) {
    sessionStorage.removeItem("token");
    onSignedOut(token !== null);
  }
  throw await failureOf(response);
}

// Reads wait for their turn here and not in the browser, where the wait would count as silence.
// That also leaves connections for writes and for the health check.
const waitingReads = [];
let freeTurns = READS_AT_ONCE;

async function inTurn(read) {
  if (freeTurns > 0) freeTurns--;
  else await new Promise(resolve => waitingReads.push(resolve));
  try {
    return await read();
  } finally {
    if (waitingReads.length > 0) waitingReads.shift()();
    else freeTurns++;
  }
}

// The server must not redirect: the page may connect only to its own node.
export const send = async (method, path, parameters, options) =>
  (await request(method, path, { ...parameters, redirect: 0 }, options)).json();
export const get = (path, parameters, signal) =>
  inTurn(() => send("GET", path, { consistency: consistency(), ...parameters }, { signal }));
export const post = (path, body, options) => send("POST", path, {}, { ...options, body: JSON.stringify(body) });
export const callEtcd = async (path, body, options) =>
  (await request("POST", `v3/${path}`, {}, { ...options, body: JSON.stringify(body) })).json();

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
// further, so a delete of a million keys costs no more than one put.  Each heartbeat confirms `view`.
async function untilChanged(view, { range, revision, pollMs }, signal) {
  const watch = new AbortController(),
    stop = () => watch.abort();
  const timer = pollMs && setTimeout(stop, pollMs);
  for (const [target, type] of [
    [signal, "abort"],
    [document, "visibilitychange"],
  ])
    target.addEventListener(type, stop, { signal: watch.signal });
  async function read(body) {
    const reader = body.pipeThrough(new TextDecoderStream()).getReader();
    for (let line = ""; ; ) {
      const { value, done } = await reader.read();
      if (done || (line += value).includes('"events"')) return;
      line = line.slice(line.lastIndexOf("\n") + 1);
      view.currentAt = Date.now();
    }
  }
  try {
    const parameters = {
      ...range,
      from_revision: revision + 1,
      keys_only: true,
      heartbeat: "2s",
      consistency: consistency(),
      redirect: 0,
    };
    await request("GET", "watch", parameters, { signal: watch.signal, read });
  } catch {
    if (!watch.signal.aborted) await sleep(POLL_MS); // the next load reports what is wrong
  } finally {
    clearTimeout(timer);
    stop();
  }
}

const liveViews = new Set();

// The live views that have shown something.  `currentAt` is the Date.now() at which a view was last
// known to be right, and `failure` says why it has not been refreshed since, if it has tried.
export const shownViews = () => [...liveViews].filter(view => view.currentAt);

const isTemporary = ({ status }) => status === 0 || status === 429 || status >= 500;

// Calls `load` again and again until `signal` aborts.  The result of `load` says what triggers the
// next call: a change in `range` since `revision`, a delay of `pollMs`, or both.  A view that is
// slow to load waits longer.  After a temporary failure the view keeps what it shows, and the frame
// says how old that is.
//
// Returns a function that loads the view at once.  Await it before reporting a change as done, so that
// no button still acts on the old data.  Loads take turns, so an older one never replaces a newer one.
export function live(signal, load, showFailure) {
  const view = {};
  liveViews.add(view);
  signal.addEventListener("abort", () => liveViews.delete(view));
  async function attempt() {
    try {
      signal.throwIfAborted();
      const next = await load();
      Object.assign(view, { currentAt: Date.now(), failure: null });
      return next;
    } catch (failure) {
      view.failure = failure;
      if (!isTemporary(failure)) view.currentAt = null;
      if (!signal.aborted && !view.currentAt) showFailure(failure);
    }
  }
  let turn = Promise.resolve();
  const reload = () => (turn = turn.then(attempt));
  (async () => {
    while ((await untilVisible(), !signal.aborted)) {
      const began = performance.now(),
        next = (await reload()) ?? {};
      const pause = sleep(Math.min(5000, Math.max(PAUSE_MS, 3 * (performance.now() - began))));
      if (signal.aborted || document.hidden) continue;
      await (next.range ? untilChanged(view, next, signal) : sleep(next.pollMs ?? POLL_MS));
      await pause;
    }
  })();
  return reload;
}
