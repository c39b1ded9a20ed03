// Leases and locks that renew themselves.
//
// The cluster keeps a lease for its time to live after the last answered request was *sent*.  The
// client counts from that moment too, so it gives a lease up before the cluster ends it.
//
// The client never knows that a lease has expired, because leases stand still while the cluster has no
// leader.  So a release is repeated until a node answers it, however long ago the last renewal was.
import { durationText } from "./arguments.js";
import { percentEncode, readText } from "./bytes.js";
import { HoldfastError, LeaseLostError, LockedError, UnavailableError, ignore, isRefusal } from "./errors.js";
import { atDeadline, now, onAbort, sleepUntil } from "./timers.js";

/** @typedef {import("./caller.js").Caller} Caller */
/**
 * @typedef {object} Grant A lease that the cluster has granted.
 * @property {string} id
 * @property {number} ttlMs
 * @property {() => number} sinceRenewed The milliseconds since the request that granted or last renewed it was sent.
 * @property {{ key: string, token: bigint }} [lock]
 */

const RENEWALS_PER_TTL = 3;
// Keeps the connection in use, so that a renewal needs no name server.
const LEASE_RENEWAL_MAX_MS = 15_000;
// Each renewal of a lock also checks its key, so this is how soon a holder notices that the key is gone.
const LOCK_RENEWAL_MAX_MS = 1000;

/** @param {string} message */
const lost = message => new LeaseLostError({ code: "no_such_lease", message });

/**
 * Ends a lease, unless it has ended already.
 * @param {Caller} caller
 * @param {string} id
 * @param {number} ttlMs
 */
async function revoke(caller, id, ttlMs) {
  const timeoutMs = Math.min(ttlMs, caller.timeoutMs);
  await caller
    .call({ kind: "keyed", method: "DELETE", path: `/leases/${id}`, isUrgent: true, timeoutMs })
    .catch(ignore(LeaseLostError));
}

/**
 * Renews a lease.  Throws LeaseLostError if it has ended, or if the key of its lock is gone, which can
 * happen while the lease lives.
 * @param {Caller} caller
 * @param {Grant} grant
 * @param {{ timeoutMs?: number, signal?: AbortSignal }} limits
 */
async function renew(caller, grant, { timeoutMs = caller.timeoutMs, signal }) {
  const deadline = now() + timeoutMs,
    limits = () => ({ isUrgent: true, timeoutMs: deadline - now(), signal });
  const { json, sinceSent } = await caller.send({
    kind: "repeatable",
    method: "POST",
    path: `/leases/${grant.id}/keepalive`,
    ...limits(),
  });
  if (grant.lock && BigInt(json.token ?? 0) !== grant.lock.token) {
    const query = { prefix: grant.lock.key, limit: 1, keys_only: true };
    const {
      kvs: [item],
    } = await caller.call({ kind: "read", method: "GET", path: "/kv", query, ...limits() });
    if (item?.lease !== grant.id || BigInt(item.create_revision) !== grant.lock.token)
      throw lost("the key of the lock is gone");
  }
  return sinceSent;
}

class Lease {
  #caller;
  #grant;
  #ending = new AbortController();
  /** @type {"open" | "releasing" | "repeating" | "revoked"} "repeating": a chore has taken the release over. */
  #state = "open";

  /**
   * @param {Caller} caller
   * @param {Grant} grant
   */
  constructor(caller, grant) {
    this.#caller = caller;
    this.#grant = grant;
    this.id = grant.id;
    this.ttl = grant.ttlMs;
    this.signal = this.#ending.signal;
    onAbort(
      [this.signal],
      onAbort([caller.closed], () => this.#ending.abort(lost("the client is closed"))),
    );
    void this.#keepRenewing();
  }

  get held() {
    // Timers are late in a process that was paused or busy, so only the clock is reliable.
    if (this.#leftMs() <= 0) this.#expire();
    return !this.signal.aborted;
  }

  check() {
    if (!this.held) throw this.signal.reason;
  }

  async release() {
    if (this.#state === "open") this.#state = "releasing";
    this.#ending.abort(lost("the lease was released"));
    if (!this.#caller.closed.aborted) await this.#revoke(this.#caller).catch(ignore(UnavailableError));
    if (this.#state === "releasing" && !this.#caller.closed.aborted) {
      this.#state = "repeating";
      this.#caller.chores.add(other => this.#revoke(other));
    }
    return this.#state === "revoked";
  }

  /** @param {Caller} caller */
  async #revoke(caller) {
    if (this.#state === "revoked") return;
    await revoke(caller, this.id, this.ttl);
    this.#state = "revoked";
  }

  async [Symbol.asyncDispose]() {
    try {
      if (this.#state === "open") this.check();
    } finally {
      await this.release();
    }
  }

  #leftMs() {
    return this.ttl - this.#grant.sinceRenewed();
  }

  #expire() {
    this.#ending.abort(lost("the lease could not be renewed in time"));
  }

  async #keepRenewing() {
    const grant = this.#grant,
      { signal } = this;
    const intervalMs = Math.min(this.ttl / RENEWALS_PER_TTL, grant.lock ? LOCK_RENEWAL_MAX_MS : LEASE_RENEWAL_MAX_MS);
    while (this.held) {
      await sleepUntil(now() + intervalMs - grant.sinceRenewed(), [signal]);
      if (!this.held) return;
      const cancelExpiry = atDeadline(now() + this.#leftMs(), () => this.#expire());
      try {
        const sinceSent = await renew(this.#caller, grant, { timeoutMs: this.#leftMs(), signal });
        if (this.held) grant.sinceRenewed = sinceSent;
      } catch (error) {
        if (!(error instanceof UnavailableError))
          this.#ending.abort(error instanceof LeaseLostError ? error : lost(`the lease cannot be renewed: ${error}`));
      } finally {
        cancelExpiry();
      }
    }
  }
}

class Lock extends Lease {
  /**
   * @param {Caller} caller
   * @param {Required<Grant>} grant
   */
  constructor(caller, grant) {
    super(caller, grant);
    this.key = grant.lock.key;
    this.token = grant.lock.token;
  }
}

/**
 * Calls `obtain` until it yields a lease that has most of its time left.  A response can be late, for
 * example after a wait for a lock, so such a lease is renewed before the application relies on it.
 * @template {Grant} G
 * @param {Caller} caller
 * @param {AbortSignal | undefined} signal
 * @param {() => Promise<G | undefined>} obtain
 */
async function acquire(caller, signal, obtain) {
  for (;;) {
    // LeaseLostError means that the lease has ended before its response arrived.
    const grant = await obtain().catch(ignore(LeaseLostError));
    if (!grant) continue;
    try {
      if (grant.sinceRenewed() > grant.ttlMs / RENEWALS_PER_TTL)
        grant.sinceRenewed = await renew(caller, grant, { signal });
      return grant;
    } catch (error) {
      caller.chores.add(other => revoke(other, grant.id, grant.ttlMs));
      if (!(error instanceof LeaseLostError)) throw error;
    }
  }
}

/**
 * @param {Caller} caller
 * @param {{ ttlMs: number, signal?: AbortSignal }} options
 */
export async function acquireLease(caller, { ttlMs, signal }) {
  return new Lease(
    caller,
    await acquire(caller, signal, async () => {
      // Each attempt that is answered has granted the lease, or has renewed it.
      const { json, sinceSent } = await caller.send({
        kind: "keyed",
        method: "POST",
        path: "/leases",
        body: { ttl: durationText(ttlMs) },
        signal,
      });
      return { id: json.lease, ttlMs, sinceRenewed: sinceSent };
    }),
  );
}

/** @param {string} name */
export function lockPath(name) {
  if (name === "." || name === "..") throw new RangeError(`a URL cannot name the lock "${name}"; choose another name`);
  return `/locks/${percentEncode(name)}`;
}

/**
 * @param {Caller} caller
 * @param {string} name
 * @param {{ ttlMs: number, waitMs: number, limit?: bigint, body: Record<string, string>, signal?: AbortSignal }} options
 */
export async function acquireLock(caller, name, { ttlMs, waitMs, limit, body, signal }) {
  const waitEnd = now() + waitMs;
  /** @type {import("./caller.js").Request} */
  const request = {
    kind: "keyed",
    method: "POST",
    path: lockPath(name),
    query: { ttl: durationText(ttlMs), limit },
    body,
  };

  // A copy of the request that does not wait leaves the queue, or gets the lock, which is then released.
  const withdraw = (/** @type {import("./caller.js").Unfinished} */ { idempotencyKey, token, resume }) =>
    caller.chores.add(async other => {
      const { lease } = await other.call({
        ...request,
        query: { ...request.query, resume },
        idempotencyKey,
        token,
        isKeyBrief: true,
      });
      await revoke(other, lease, ttlMs);
    });

  let hasWaited = false;
  return new Lock(
    caller,
    await acquire(caller, signal, async () => {
      /** @type {import("./caller.js").Unfinished | undefined} */
      let unfinished;
      try {
        // Each poll renews the lease, so a process that hangs keeps its place for only one ttl.
        const times = { waitMs: Math.max(waitEnd - now(), 0), pollMs: ttlMs / RENEWALS_PER_TTL };
        const { json, sinceSent } = await caller.send({
          ...request,
          ...times,
          signal,
          onUnfinished: state => {
            unfinished = state;
          },
        });
        return {
          id: json.lease,
          ttlMs,
          sinceRenewed: sinceSent,
          lock: { key: readText(json, "key") ?? "", token: BigInt(json.token) },
        };
      } catch (error) {
        // Any other error, such as a proxy's, may hide a place in the queue, or the lock itself.
        const hasLeftQueue = error instanceof LockedError || error instanceof LeaseLostError;
        if (unfinished && (signal?.aborted || !(hasLeftQueue || isRefusal(error)))) withdraw(unfinished);
        // A request in doubt cannot change to a new token, but a new request can.
        if (isRefusal(error) && unfinished?.maybeApplied) return undefined;
        hasWaited ||= error instanceof LockedError; // It has lost its place.
        const mayQueueAgain = hasWaited && (error instanceof LockedError || error instanceof UnavailableError);
        if (!mayQueueAgain || now() >= waitEnd) throw error;
        return undefined;
      }
    }),
  );
}

/**
 * Runs `work`, and then releases the lease.  An exception of `work` takes precedence over the loss of the lease.
 * @template {import("../index.js").Lease} L
 * @template T
 * @param {() => Promise<L>} obtain
 * @param {(lease: L) => T | Promise<T>} work
 */
export async function whileHolding(obtain, work) {
  if (typeof work !== "function")
    throw new TypeError("the last argument must be a function, which follows the options");
  const lease = await obtain();
  let result;
  try {
    result = await work(lease);
  } catch (error) {
    await lease.release().catch(ignore(HoldfastError));
    throw error;
  }
  await lease[Symbol.asyncDispose]();
  return result;
}
