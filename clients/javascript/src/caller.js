// Sends a request to one node after the other until it has a definite answer.
//
// All attempts of a write carry the same Idempotency-Key, so the cluster applies it at most once.
// A later write acknowledges the key, which frees its entry in the cluster.  That is only safe if
// every attempt was answered: one that is still in flight would be applied as a new write.
// A few large responses can fill the cluster's space for them, and then pops are refused.  So if no
// write follows a large response soon, an empty transaction acknowledges it.
//
// A request that waits is sent as a series of short polls.  So no proxy times out, a node that hangs
// is noticed, and a client that hangs loses its place in the queue of a lock.
import { durationText, visibleAscii } from "./arguments.js";
import { ACCEPT_PACKED, parseBody } from "./body.js";
import { isBytes, isData, percentEncode, toBytes, toText } from "./bytes.js";
import { Chores } from "./chores.js";
import { HoldfastError, UnavailableError, errorFrom, isRefusal } from "./errors.js";
import { Exchange } from "./exchange.js";
import { stringifyJson } from "./json.js";
import { Pool } from "./pool.js";
import { now, sleepUntil, stopwatch } from "./timers.js";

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
 * @property {boolean} [allKeys] Confirms to the node that an empty prefix is no mistake.
 * @property {string} [idempotencyKey] A key that the application has chosen, or that was used before.
 * @property {string} [token] The token with which `idempotencyKey` was used before.
 * @property {string} [done] The Idempotency-Done of a request without a key of its own.
 * @property {boolean} [isKeyBrief] True if `idempotencyKey` will not be used again.
 * @property {boolean} [claims] True if its result may be needed long after it, to give claims back.
 * @property {(state: Unfinished) => void} [onUnfinished] Called before the call fails or is aborted,
 *   if the request may have been applied or has a place in a queue.
 * @property {number} [waitMs] How long the request may wait until it can succeed.
 * @property {number} [pollMs] The longest poll, if that must be shorter than usual.
 * @property {boolean} [isUrgent] True if it renews or ends a lease, and so must not wait behind other requests.
 * @property {number} [timeoutMs] The time for all attempts, in addition to `waitMs`.
 * @property {AbortSignal} [signal]
 * @property {boolean} [mayReturnBytes] Otherwise a success without JSON is a proxy's page, or was cut off.
 * @property {boolean} [takesPacked] True if the receiver takes bytes as the `value` of an item; see body.js.
 * @property {boolean} [streams] If true, the receiver reads a successful response, and closes its exchange.
 */
/** @typedef {{ idempotencyKey?: string, token?: string, resume?: string, maybeApplied: boolean }} Unfinished */
/**
 * @typedef {object} Response
 * @property {string} node
 * @property {number} status
 * @property {Exchange} exchange
 * @property {any} json The bytes of the body if that is not JSON.
 * @property {number} [size] Of the body.
 * @property {() => number} sinceSent The milliseconds since the attempt that was answered began.
 */
/**
 * @typedef {object} Call The state of one request across its attempts.
 * @property {Request} request
 * @property {string} query The parameters that all attempts have, from `queryText`.
 * @property {boolean} mayRedirect False once the node has been told whether to redirect.
 * @property {Record<string, string>} headers
 * @property {string} [token] The token of the latest attempt.
 * @property {number} [refusals] How often the token was refused.
 * @property {Uint8Array | undefined} body
 * @property {number} waitEnd When the request's `waitMs` is over.
 * @property {number} timeoutMs
 * @property {number} deadline
 * @property {number} pollMs
 * @property {number} attemptMs How long a node may be silent, after its poll.  It doubles when an attempt times out.
 * @property {number} pauseMs The pause after the next failure.
 * @property {string | undefined} resume What the last poll has answered.
 * @property {boolean} maybeApplied True once an attempt has failed with the outcome "unknown" or "applied".
 *   A node reports "applied" if it lacks the memory to send the results of a write.
 */

// The limits of a node for the parameters `wait` and `poll`.
const WAIT_MIN_MS = 100,
  WAIT_MAX_MS = 600_000;
const POLL_MS = 5000;
const STILL_WAITING = 202;
const REFUSALS_MAX = 5,
  REFUSAL_PAUSE_MS = 1000;
const FIRST_ATTEMPT_MS = 2000;
// A short timeout is divided so that it is enough to try three nodes.
const ATTEMPTS_MIN = 3;
const PAUSE_MIN_MS = 5,
  PAUSE_MAX_MS = 500;
const DONE_PER_REQUEST = 16,
  DONE_MAX = 4096;
const SMALL_RESPONSE_MAX = 1024,
  LARGE_WAIT_MS = 100;
// A dead cluster delays the exit of the process by this long.
const ACKNOWLEDGE_MS = 1000;
// A short-lived program never acknowledges its keys, so the cluster is first asked to keep a key only
// this much longer than the call lasts.  The node's own window limits the full one.
const WINDOW_SLACK_MS = 300_000,
  WINDOW_FULL_MS = 7 * 24 * 3_600_000;
// The cluster stores errors with these statuses with the idempotency key, so they hold for all attempts.
const STORED_STATUSES = [404, 409, 412];

/**
 * Returns the parameters, each with "&" before it.
 * @param {Query} query
 */
function queryText(query) {
  let text = "";
  for (const name of Object.keys(query)) {
    const value = query[name];
    if (value === undefined || value === false) continue;
    text += `&${percentEncode(name)}=${percentEncode(isData(value) ? value : String(value === true ? 1 : value))}`;
  }
  return text;
}

/**
 * Returns the wait that the next attempt asks for.
 * @param {Call} call
 */
function attemptWaitMs({ waitEnd }) {
  const leftMs = waitEnd - now();
  return leftMs > 0 ? Math.min(Math.max(leftMs, WAIT_MIN_MS), WAIT_MAX_MS) : 0;
}

/**
 * The times with which a call goes on after each sign that the cluster works.
 * @param {Request} request
 * @param {number} waitEnd
 * @param {number} timeoutMs
 */
function freshTimes(request, waitEnd, timeoutMs) {
  const pollMs = Math.max(Math.min(request.pollMs ?? POLL_MS, POLL_MS), WAIT_MIN_MS);
  const attemptMs = Math.min(FIRST_ATTEMPT_MS, timeoutMs / ATTEMPTS_MIN, pollMs);
  return { deadline: waitEnd + timeoutMs, pollMs, attemptMs, pauseMs: PAUSE_MIN_MS };
}

/**
 * The parameters that change from one attempt to the next.
 * @param {Call} call
 * @param {number} waitMs
 * @returns {Query}
 */
function attemptQuery({ request, waitEnd, timeoutMs, pollMs, resume, maybeApplied }, waitMs) {
  /** @type {Query} */
  const query = waitMs > 0 ? { wait: durationText(waitMs), poll: durationText(pollMs) } : {};
  if (resume !== undefined) query.resume = resume;
  if (request.kind === "keyed") {
    const mayBeRepeatedLater =
      maybeApplied || request.claims || (request.idempotencyKey !== undefined && !request.isKeyBrief);
    const brief = waitEnd + timeoutMs - now() + WINDOW_SLACK_MS;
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

/**
 * True if the response can hold keys or values that the request does not: a job, a value from before the write, a
 * counter's sum, or an appended key's name.  Only the stored response can give those again, so such a write is never
 * sent without its idempotency key.  Leases, locks and tokens do not count: a lease or a lock that nobody knows of
 * expires, and the cluster never stores a token's secret.
 * @param {Request} request
 */
function returnsData({ body }) {
  if (!body || isBytes(body)) return false;
  const operations = /** @type {Array<{ type: string }>} */ (
    [body.operations, body.then, body.else].flatMap(list => list ?? [])
  );
  return operations.some(({ type }) => !["set", "touch", "delete", "delete_prefix"].includes(type));
}

/** @param {Call} call */
const mayBeDoubled = ({ request, maybeApplied }) => maybeApplied && ["keyed", "once"].includes(request.kind);

export class Caller {
  #transport;
  #token;
  #closing = new AbortController();
  /** @type {string[]} The idempotency keys that later writes may acknowledge. */
  #done = [];
  /** @type {string | undefined} The newest key in `#done` that has a large response. */
  #large;
  #willAcknowledge = false;
  #pool = new Pool();
  #urgentPool = new Pool();
  chores = new Chores(this);

  /**
   * @param {Transport} transport
   * @param {import("./nodes.js").Nodes} nodes
   * @param {{ token: import("./token.js").Token, timeoutMs: number }} settings
   */
  constructor(transport, nodes, { token, timeoutMs }) {
    this.#transport = transport;
    this.#token = token;
    this.nodes = nodes;
    this.timeoutMs = timeoutMs;
    /** Aborts when the client is closed. */
    this.closed = this.#closing.signal;
  }

  /** Returns an open caller with the same settings. */
  copy() {
    return new Caller(this.#transport, this.nodes, { token: this.#token, timeoutMs: this.timeoutMs });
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
    const pool = request.waitMs || request.streams ? undefined : request.isUrgent ? this.#urgentPool : this.#pool;
    // A request without the time for one attempt would only break its connection, and end in doubt.
    if (pool && !(await pool.enter(call.deadline - call.attemptMs, [request.signal, this.closed]))) {
      this.#throwIfStopped(call);
      throw errorFrom({
        code: "timeout",
        message: "the request timed out behind other requests of this client",
        hint: "send fewer at once, or raise the timeout",
      });
    }
    try {
      return await this.#send(call);
    } catch (error) {
      const { headers, token, resume, maybeApplied } = call;
      if (maybeApplied || resume)
        request.onUnfinished?.({ idempotencyKey: headers["Idempotency-Key"], token, resume, maybeApplied });
      throw error;
    } finally {
      pool?.leave();
    }
  }

  /** @param {Call} call */
  async #send(call) {
    const done = call.request.kind === "keyed" ? this.#takeDone() : call.request.done;
    if (done) call.headers["Idempotency-Done"] = done;
    for (;;) {
      this.#throwIfStopped(call);
      // With another token the cluster may apply a write again, for example if that token has other roles.
      if (!mayBeDoubled(call)) call.token = call.request.token ?? this.#token.text;
      const node = this.nodes.current;
      const response = await this.#attempt(node, call).catch(error => this.#prepareRetry(node, call, error));
      if (!response) continue;
      if (!call.request.waitMs || response.status !== STILL_WAITING) {
        this.#finish(call, response.size);
        return response;
      }
      Object.assign(call, freshTimes(call.request, call.waitEnd, call.timeoutMs), { resume: response.json.resume });
    }
  }

  /**
   * Handles the failure of an attempt.  Throws unless there is to be another one.
   * @param {string} node
   * @param {Call} call
   * @param {unknown} error
   */
  async #prepareRetry(node, call, error) {
    if (!(error instanceof HoldfastError)) throw error;
    call.maybeApplied ||= error.outcome !== "not_applied";
    this.#throwIfStopped(call);
    if (this.#mayDropKey(call, error)) {
      call.request = { ...call.request, kind: "once" };
      delete call.headers["Idempotency-Key"];
      return;
    }
    if (this.#hasNewToken(call, error) && !mayBeDoubled(call) && now() < call.deadline) return;
    if (this.#awaitsToken(call, error) && !mayBeDoubled(call) && now() + REFUSAL_PAUSE_MS < call.deadline) {
      call.refusals = (call.refusals ?? 0) + 1;
      return void (await sleepUntil(now() + REFUSAL_PAUSE_MS, [call.request.signal, this.closed]));
    }
    const isTransient = error instanceof UnavailableError;
    if (isTransient) this.nodes.failed(node);
    const isUnsafe = call.maybeApplied && call.request.kind === "once";
    if (!isTransient || isUnsafe || now() + call.pauseMs >= call.deadline) {
      this.#finish(call);
      const hidesEarlierAttempt =
        call.maybeApplied && error.outcome === "not_applied" && !STORED_STATUSES.includes(error.status);
      throw hidesEarlierAttempt ? errorFrom({ ...error.details, outcome: "unknown" }, error.status) : error;
    }
    await sleepUntil(now() + (call.pauseMs * (1 + Math.random())) / 2, [call.request.signal, this.closed]);
    call.pauseMs = Math.min(2 * call.pauseMs, PAUSE_MAX_MS);
  }

  /**
   * @param {Request} request
   * @returns {Call}
   */
  #prepare(request) {
    /** @type {Record<string, string>} */
    const headers = {};
    const { body, timeoutMs = this.timeoutMs } = request;
    if (body) headers["Content-Type"] = isBytes(body) ? "application/octet-stream" : "application/json";
    if (request.takesPacked) headers.Accept = ACCEPT_PACKED;
    if (request.allKeys) headers["Holdfast-All-Keys"] = "true";
    if (request.kind === "keyed")
      headers["Idempotency-Key"] = visibleAscii(
        "idempotency key",
        request.idempotencyKey ?? this.#transport.randomId(),
      );
    const bytes = !body || isBytes(body) ? body : toBytes(stringifyJson(body));
    const waitEnd = now() + (request.waitMs ?? 0);
    const { deadline, pollMs, attemptMs, pauseMs } = freshTimes(request, waitEnd, timeoutMs);
    return {
      request,
      headers,
      waitEnd,
      timeoutMs,
      query: queryText(request.query ?? {}),
      mayRedirect: request.query?.redirect === undefined,
      body: bytes,
      token: undefined,
      resume: undefined,
      maybeApplied: false,
      // A wait without a limit outlasts any outage, so it would hide a wrong address for ever.
      // It begins with a brief poll, which must be answered within the timeout.
      deadline: waitEnd === Infinity ? now() + timeoutMs : deadline,
      pollMs: waitEnd === Infinity ? WAIT_MIN_MS : pollMs,
      attemptMs,
      pauseMs,
    };
  }

  /** @param {Call} call */
  #throwIfStopped({ request, maybeApplied }) {
    request.signal?.throwIfAborted();
    if (this.closed.aborted)
      throw new HoldfastError({
        code: "closed",
        message: "the client is closed",
        outcome: maybeApplied ? "unknown" : "not_applied",
      });
  }

  /**
   * A refusal would end a lease or a watch for good, although the next token may be a moment away.
   * @param {Call} call
   * @param {HoldfastError} error
   */
  #awaitsToken({ request, refusals = 0 }, error) {
    const isLasting = request.isUrgent || request.streams;
    return error.code === "unauthenticated" && this.#token.hasFile && isLasting && refusals < REFUSALS_MAX;
  }

  /**
   * @param {Call} call
   * @param {HoldfastError} error
   */
  #hasNewToken({ request, token }, error) {
    // After many wrong tokens from one address, a node answers "overloaded".
    if (!isRefusal(error) && error.code !== "overloaded") return false;
    this.#token.reload();
    return request.token === undefined && this.#token.text !== token;
  }

  /**
   * True if the cluster cannot store another idempotency key, and the write is safe without one.
   * @param {Call} call
   * @param {HoldfastError} error
   */
  #mayDropKey({ request, maybeApplied }, error) {
    return (
      error.code === "too_many_idempotency_keys" &&
      request.kind === "keyed" &&
      request.idempotencyKey === undefined &&
      !maybeApplied &&
      !returnsData(request) &&
      !this.#transport.mayResend
    );
  }

  /**
   * Lets a later write acknowledge the call's idempotency key, if no attempt can still be in flight.
   * @param {Call} call
   */
  #finish({ request, headers, maybeApplied }, size = 0) {
    const isOwnKey = request.kind === "keyed" && request.idempotencyKey === undefined;
    if (!isOwnKey || maybeApplied || this.#transport.mayResend || this.#done.length >= DONE_MAX) return;
    this.#done.push(headers["Idempotency-Key"]);
    if (size <= SMALL_RESPONSE_MAX || !returnsData(request)) return;
    this.#large = headers["Idempotency-Key"];
    if (this.#willAcknowledge) return;
    this.#willAcknowledge = true;
    this.chores.add(other => this.#acknowledgeLarge(other));
  }

  /** Returns the next value of the header Idempotency-Done, or "". */
  #takeDone() {
    const keys = this.#done.splice(0, DONE_PER_REQUEST);
    if (this.#large && keys.includes(this.#large)) this.#large = undefined;
    return keys.join(" ");
  }

  /**
   * A newer large response adds this chore again, and gets its own time.
   * @param {Caller} other
   */
  async #acknowledgeLarge(other) {
    const large = this.#large;
    this.#willAcknowledge = false;
    await sleepUntil(now() + LARGE_WAIT_MS, [this.closed]);
    try {
      while (large && this.#large === large) {
        const done = this.#takeDone();
        await other.call({
          kind: "repeatable",
          method: "POST",
          path: "/txn",
          body: {},
          done,
          timeoutMs: ACKNOWLEDGE_MS,
        });
      }
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error; // Otherwise the responses expire.
    }
  }

  /**
   * @param {string} node
   * @param {Call} call
   * @returns {Promise<Response>}
   */
  async #attempt(node, call) {
    const { request, token, body } = call,
      headers = token ? { ...call.headers, Authorization: `Bearer ${token}` } : call.headers,
      sinceSent = stopwatch(),
      waitMs = attemptWaitMs(call);
    const query = call.query + queryText(attemptQuery(call, waitMs)),
      target = query ? `${request.path}?${query.slice(1)}` : request.path;
    // A request that cannot be retried gets the whole timeout for its one attempt.
    const silenceMs = Math.min(waitMs, call.pollMs) + (request.kind === "once" ? call.timeoutMs : call.attemptMs);
    const answerBy = Math.min(now() + silenceMs, call.deadline);
    const exchange = new Exchange(
      this.#transport,
      { node, method: request.method, target, headers, body, needsNewConnection: request.kind === "once" },
      [request.signal, this.closed],
    );
    const soon = () => Math.min(now() + call.attemptMs, call.deadline);
    let status, bytes, json;
    try {
      await exchange.readHead(answerBy, soon());
      const leader = exchange.header("holdfast-leader");
      if (leader) this.nodes.preferLeader(leader, node);
      status = exchange.status;
      if (request.streams && status === 200) return { node, status, exchange, json, sinceSent };
      bytes = await exchange.readBody(soon);
      json = parseBody(bytes, exchange.header("content-type") ?? "");
      if (status < 300 && isBytes(json) && !request.mayReturnBytes)
        throw new Error(`the response is not from a Holdfast node: ${toText(bytes.subarray(0, 200))}`);
    } catch (problem) {
      exchange.close();
      if (now() >= answerBy) call.attemptMs *= 2;
      const { message, code } = /** @type {Error & { code?: string }} */ (problem);
      throw errorFrom(unanswered(request, exchange.progress, `${node}: ${message || code}`));
    }
    if (status === 307 && call.mayRedirect) {
      call.mayRedirect = false;
      call.query += "&redirect=0"; // The leader may be no endpoint, so this node must forward.
      return this.#attempt(node, call);
    }
    if (status < 300) return { node, status, exchange, json, sinceSent, size: bytes.length };
    if (typeof json?.error?.code === "string") throw errorFrom(json.error, status);
    const details = unanswered(
      request,
      exchange.progress,
      `${node}: status ${status}: ${toText(bytes.subarray(0, 200))}`,
    );
    throw status >= 500 ? new UnavailableError(details, status) : new HoldfastError(details, status);
  }
}
