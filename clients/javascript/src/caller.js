// Sends a request to one node after the other until it has a definite answer.
//
// All attempts of a write carry the same Idempotency-Key, so the cluster applies it at most once.
// A later write acknowledges the key, which frees its entry in the cluster.  That is only safe if
// every attempt was answered: one that is still in flight would be applied as a new write.
import { durationText, visibleAscii } from "./arguments.js";
import { isBytes, isData, percentEncode, toBytes, toText } from "./bytes.js";
import { HoldfastError, UnavailableError, errorFrom } from "./errors.js";
import { Exchange } from "./exchange.js";
import { parseJson, stringifyJson } from "./json.js";
import { now, settlesBefore, sleepUntil, stopwatch } from "./timers.js";

/** @typedef {import("./exchange.js").Transport} Transport */
/** @typedef {Record<string, string | Uint8Array | number | bigint | boolean | undefined>} Query */
/**
 * @typedef {object} Request
 * @property {"read" | "repeatable" | "keyed" | "once"} kind Says when the request may be sent again.
 *   A read and a repeatable write: always.  A keyed write: always, because it gets an idempotency
 *   key.  A write of the kind "once": only if no earlier attempt can have been applied.
 * @property {string} method
 * @property {string} path Already percent-encoded.
 * @property {Query} [query] Members that are undefined or false are left out.
 * @property {Uint8Array | Record<string, unknown>} [body]
 * @property {string} [idempotencyKey] A key that the application has chosen, and may use again.
 * @property {(key: string) => void} [onKey] Receives the idempotency key that is sent.
 * @property {number} [waitMs] How long the node may wait until the request can succeed.
 * @property {number} [timeoutMs] The time for all attempts, in addition to `waitMs`.
 * @property {AbortSignal} [signal]
 * @property {boolean} [streams] If true, the receiver reads a successful response, and closes its exchange.
 */
/**
 * @typedef {object} Response
 * @property {string} node
 * @property {Exchange} exchange
 * @property {any} json The bytes of the body if that is not JSON.
 * @property {() => number} sinceSent The milliseconds since the attempt that was answered began.
 */
/**
 * @typedef {object} Call The state of one request across its attempts.
 * @property {Request} request
 * @property {Query} query
 * @property {Record<string, string>} headers
 * @property {Uint8Array | undefined} body
 * @property {number} waitEnd When the request's `waitMs` is over.
 * @property {number} deadline
 * @property {number} attemptMs How long a node may be silent.  It doubles when an attempt times out.
 * @property {boolean} maybeApplied True once an attempt has failed with the outcome "unknown" or "applied".
 *   A node reports "applied" if it lacks the memory to send the results of a write.
 */

/** The limits of a node for the parameter `wait`. */
export const WAIT_MIN_MS = 100, WAIT_MAX_MS = 600_000;
const FIRST_ATTEMPT_MS = 2000;
// A short timeout is divided so that it is enough to try three nodes.
const ATTEMPTS_MIN = 3;
const PAUSE_MIN_MS = 5, PAUSE_MAX_MS = 500;
const DONE_PER_REQUEST = 16, DONE_MAX = 4096;
// A short-lived program never acknowledges its keys, so the cluster is first asked to keep a key only
// this much longer than the call lasts.  The node's own window limits the full one.
const WINDOW_SLACK_MS = 300_000, WINDOW_FULL_MS = 7 * 24 * 3_600_000;
// The cluster stores errors with these statuses with the idempotency key, so they hold for all attempts.
const STORED_STATUSES = [404, 409, 412];

/** @param {Query} query */
function queryText(query) {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== false);
  return given.map(([name, value], i) => {
    const text = isData(value) ? value : String(value === true ? 1 : value);
    return `${i === 0 ? "?" : "&"}${percentEncode(name)}=${percentEncode(text)}`;
  }).join("");
}

/**
 * The parameters that change from one attempt to the next.
 * @param {Call} call
 * @returns {Query}
 */
function attemptQuery({ request, waitEnd, deadline, maybeApplied }) {
  /** @type {Query} */
  const query = {};
  const waitLeft = Math.min(waitEnd - now(), WAIT_MAX_MS); // The difference of floats can be slightly too large.
  if (waitLeft > 0) query.wait = durationText(Math.max(waitLeft, WAIT_MIN_MS));
  if (request.kind === "keyed") {
    const mayBeRepeatedLater = maybeApplied || request.idempotencyKey !== undefined;
    const brief = deadline - now() + WINDOW_SLACK_MS;
    query.idempotency_window = durationText(mayBeRepeatedLater ? WINDOW_FULL_MS : Math.min(brief, WINDOW_FULL_MS));
  }
  return query;
}

/**
 * The error for a request that got no answer from a Holdfast node.
 * @param {Request} request
 * @param {import("./exchange.js").Progress} progress
 * @param {string} message
 * @returns {import("../index.js").ErrorDetails}
 */
const unanswered = (request, { maybeSent, untrusted }, message) => ({
  code: untrusted ? "tls" : "unreachable",
  message,
  outcome: maybeSent && request.kind !== "read" ? "unknown" : "not_applied",
});

export class Caller {
  #transport;
  #followLeader;
  /** @type {Record<string, string>} */
  #headers;
  #closing = new AbortController();
  /** @type {string[]} The idempotency keys that later writes may acknowledge. */
  #done = [];
  /** @type {Map<string, Promise<boolean>>} The probes in flight, by node.  Waiting requests share them. */
  #probes = new Map();

  /**
   * @param {Transport} transport
   * @param {import("./nodes.js").Nodes} nodes
   * @param {{ token: string | undefined, timeoutMs: number, followLeader: boolean }} settings
   */
  constructor(transport, nodes, { token, timeoutMs, followLeader }) {
    this.#transport = transport;
    this.#followLeader = followLeader;
    this.#headers = token ? { Authorization: `Bearer ${visibleAscii("token", token)}` } : {};
    this.nodes = nodes;
    this.timeoutMs = timeoutMs;
    /** Aborts when the client is closed. */
    this.closed = this.#closing.signal;
  }

  close() {
    this.#closing.abort();
    this.#transport.close();
  }

  /**
   * Resolves to the JSON of the response.
   * @param {Request} request
   */
  async call(request) {
    return (await this.send(request)).json;
  }

  /**
   * @param {Request} request
   * @returns {Promise<Response>}
   */
  async send(request) {
    const call = this.#prepare(request);
    for (let pauseMs = PAUSE_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS)) {
      this.#throwIfStopped(call);
      const node = this.nodes.current, begun = now();
      try {
        const response = await this.#attempt(node, call);
        this.#finish(call);
        return response;
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        call.maybeApplied ||= error.outcome !== "not_applied";
        this.#throwIfStopped(call);
        if (this.#mayDropKey(call, error)) return this.send({ ...request, kind: "once", waitMs: Math.max(call.waitEnd - now(), 0) });
        const isTransient = error instanceof UnavailableError;
        if (isTransient) this.nodes.failed(node);
        const isUnsafe = call.maybeApplied && request.kind === "once";
        if (!isTransient || isUnsafe || now() + pauseMs >= call.deadline) {
          this.#finish(call);
          const hidesEarlierAttempt = call.maybeApplied && error.outcome === "not_applied" && !STORED_STATUSES.includes(error.status);
          throw hidesEarlierAttempt ? errorFrom({ ...error.details, outcome: "unknown" }, error.status) : error;
        }
      }
      // A request that waits takes long on a healthy node too, so its duration says nothing.
      if (now() - Math.max(begun, call.waitEnd) >= call.attemptMs) call.attemptMs *= 2;
      await sleepUntil(now() + pauseMs * (1 + Math.random()) / 2, [request.signal, this.closed]);
    }
  }

  /**
   * @param {Request} request
   * @returns {Call}
   */
  #prepare(request) {
    const headers = { ...this.#headers }, { body, timeoutMs = this.timeoutMs } = request;
    if (body) headers["Content-Type"] = isBytes(body) ? "application/octet-stream" : "application/json";
    if (request.kind === "keyed") {
      const key = visibleAscii("idempotency key", request.idempotencyKey ?? this.#transport.randomId());
      headers["Idempotency-Key"] = key;
      request.onKey?.(key);
      if (this.#done.length > 0) headers["Idempotency-Done"] = this.#done.splice(0, DONE_PER_REQUEST).join(" ");
    }
    const queryEntries = Object.entries(request.query ?? {}).map(([name, value]) => [name, isBytes(value) ? toBytes(value) : value]);
    const bytes = !body || isBytes(body) ? body : toBytes(stringifyJson(body));
    const waitEnd = now() + (request.waitMs ?? 0);
    return {
      request, headers, waitEnd,
      query: Object.fromEntries(queryEntries),
      body: bytes,
      deadline: waitEnd + timeoutMs,
      attemptMs: Math.min(FIRST_ATTEMPT_MS, timeoutMs / ATTEMPTS_MIN),
      maybeApplied: false,
    };
  }

  /** @param {Call} call */
  #throwIfStopped({ request, maybeApplied }) {
    request.signal?.throwIfAborted();
    if (this.closed.aborted)
      throw new HoldfastError({ code: "closed", message: "the client is closed", outcome: maybeApplied ? "unknown" : "not_applied" });
  }

  /**
   * True if the cluster cannot store another idempotency key, and the write is safe without one.
   * @param {Call} call
   * @param {HoldfastError} error
   */
  #mayDropKey({ request, maybeApplied }, error) {
    return error.code === "too_many_idempotency_keys" && request.kind === "keyed" &&
      request.idempotencyKey === undefined && !maybeApplied && !this.#transport.mayResend;
  }

  /**
   * Lets a later write acknowledge the call's idempotency key, if no attempt can still be in flight.
   * @param {Call} call
   */
  #finish({ request, headers, maybeApplied }) {
    const isOwnKey = request.kind === "keyed" && request.idempotencyKey === undefined;
    if (isOwnKey && !maybeApplied && !this.#transport.mayResend && this.#done.length < DONE_MAX)
      this.#done.push(headers["Idempotency-Key"]);
  }

  /**
   * @param {string} node
   * @param {Call} call
   * @returns {Promise<Response>}
   */
  async #attempt(node, call) {
    const { request, headers, body } = call, sinceSent = stopwatch();
    const target = request.path + queryText({ ...call.query, ...attemptQuery(call) });
    const exchange = new Exchange(this.#transport,
      { node, method: request.method, target, headers, body, needsNewConnection: request.kind === "once" },
      [request.signal, this.closed]);
    const soon = () => Math.min(now() + call.attemptMs, call.deadline);
    let status, bytes, json;
    try {
      const isSlow = call.waitEnd > now() || request.kind === "once";
      const head = await exchange.readHead(isSlow ? await this.#whileAlive(node, exchange, call) : soon());
      const leader = head.header("holdfast-leader");
      if (leader && this.#followLeader) this.nodes.learnLeader(leader, node);
      status = head.status;
      if (request.streams && status === 200) return { node, exchange, json, sinceSent };
      bytes = await exchange.readBody(soon);
      json = bytes.length > 0 && head.header("content-type")?.includes("json") ? parseJson(toText(bytes)) : bytes;
    } catch (problem) {
      exchange.close();
      const { message, code } = /** @type {Error & { code?: string }} */ (problem);
      throw errorFrom(unanswered(request, exchange.progress, `${node}: ${message || code}`));
    }
    if (status === 307 && call.query.redirect === undefined) {
      call.query.redirect = 0; // The token may go only to nodes that `Nodes` accepts, so this node must forward.
      return this.#attempt(node, call);
    }
    if (status < 300) return { node, exchange, json, sinceSent };
    if (typeof json?.error?.code === "string") throw errorFrom(json.error, status);
    const details = unanswered(request, exchange.progress, `${node}: status ${status}: ${toText(bytes.subarray(0, 200))}`);
    throw status >= 500 ? new UnavailableError(details, status) : new HoldfastError(details, status);
  }

  /**
   * Waits for a slow response for as long as its node shows that it is running.  Resolves to the
   * deadline for reading the head, which by then has either arrived or is overdue.
   * @param {string} node
   * @param {Exchange} exchange
   * @param {Call} call
   */
  async #whileAlive(node, exchange, { attemptMs, deadline }) {
    const arrived = exchange.head.then(() => true, () => true);
    while (!await settlesBefore(arrived, Math.min(now() + attemptMs, deadline)) && now() < deadline) {
      const isAlive = Promise.race([arrived, this.#probe(node, attemptMs)]);
      if (!await settlesBefore(isAlive, deadline) || !await isAlive) break;
    }
    return now();
  }

  /**
   * Resolves to true if the node answers GET /livez in time.
   * @param {string} node
   * @param {number} attemptMs
   */
  #probe(node, attemptMs) {
    // Leaving a node by mistake costs a waiting request its place, so a probe gets the time of two attempts.
    const ask = async (deadline = now() + 2 * attemptMs) => {
      const request = { node, method: "GET", target: "/livez", headers: {}, body: undefined, needsNewConnection: false };
      const exchange = new Exchange(this.#transport, request, [this.closed]);
      try {
        const { status } = await exchange.readHead(deadline);
        await exchange.readBody(() => deadline);
        return status < 500;
      } catch {
        exchange.close();
        return false;
      } finally {
        this.#probes.delete(node);
      }
    };
    const probe = this.#probes.get(node) ?? ask();
    this.#probes.set(node, probe);
    return probe;
  }
}
