// The requests of holdfast-api(7) as methods.  index.d.ts documents them.
import {
  changedPrefix,
  checkOptions,
  durationText,
  expiry,
  milliseconds,
  optionalInteger,
  optionalMilliseconds,
  whenText,
} from "./arguments.js";
import { isBytes, isData, member, percentEncode, toBytes } from "./bytes.js";
import { Caller } from "./caller.js";
import { giveBackClaims, makesClaim } from "./claims.js";
import { HoldfastError } from "./errors.js";
import { acquireLease, acquireLock, lockPath, whileHolding } from "./lease.js";
import { Mirror } from "./mirror.js";
import { Nodes } from "./nodes.js";
import { checkOperation, op } from "./op.js";
import { Item, PastChange, readLockState, readPage, readReverted, readTxn } from "./results.js";
import { now } from "./timers.js";
import { Watch } from "./watch.js";

/** @typedef {import("../index.js").Client} Api */
/** @typedef {import("../index.js").Data} Data */
/** @typedef {import("../index.js").Operation} Operation */
/** @typedef {import("../index.js").WaitOptions} WaitOptions */

const PAGE_SIZE_MAX = 1000;
const DEFAULT_LEASE_TTL = "15s";

// The names of the options that several methods share.
export const CLIENT_OPTIONS = ["token", "timeout", "insecureToken"];
const CALL = ["signal", "timeout"];
const WRITE = [...CALL, "idempotencyKey"];
const READ = [...CALL, "at", "revision", "consistency", "minRevision", "maxStale"];
const RANGE = ["start", "end", "match", "delimiter"];

/**
 * The members of a request that come from the options of any call.
 * @param {WaitOptions} options
 */
const common = ({ signal, timeout, idempotencyKey, wait }) => ({
  signal,
  idempotencyKey,
  timeoutMs: optionalMilliseconds(timeout),
  waitMs: optionalMilliseconds(wait),
});

/** @param {Data | undefined} data */
const optionalBytes = data => (data === undefined ? undefined : toBytes(data));

/** @param {import("../index.js").ReadOptions} options */
const readQuery = ({ at, revision, consistency, minRevision, maxStale }) => ({
  consistency,
  at: at === undefined ? undefined : whenText(at),
  revision: optionalInteger(revision),
  min_revision: optionalInteger(minRevision),
  max_stale: durationText(maxStale),
});

/** @param {import("../index.js").Filter & import("../index.js").Bounds} options */
const rangeQuery = ({ start, end, match, delimiter }) => ({
  start: optionalBytes(start),
  end: optionalBytes(end),
  match: optionalBytes(match),
  delimiter: optionalBytes(delimiter),
});

/**
 * A handler for Promise.catch that turns the error for an absent key into undefined.
 * @param {unknown} error
 */
function ignoreAbsence(error) {
  if (!(error instanceof HoldfastError && error.code === "key_not_found")) throw error;
  return undefined;
}

/**
 * Returns the member of a revert's body that selects its keys.
 * @param {Data | { prefix?: Data, allKeys?: boolean }} keys
 */
function revertedKeys(keys) {
  if (isData(keys)) return member("key", keys);
  checkOptions(keys, ["prefix", "allKeys"]);
  if (keys.allKeys === true && !("prefix" in keys)) return { prefix: "" };
  if (keys.allKeys || keys.prefix === undefined)
    throw new TypeError("a revert takes a key, { prefix } or { allKeys: true }");
  return member("prefix", changedPrefix(keys.prefix, "to revert all keys, pass { allKeys: true }"));
}

/** node.js and browser.js each derive their `Client` from this class. */
export class BaseClient {
  #caller;

  /**
   * @param {import("./exchange.js").Transport} transport
   * @param {string | readonly string[] | undefined} endpoints
   * @param {import("../index.js").ClientOptions} options
   * @param {import("./token.js").Token} token
   */
  constructor(transport, endpoints, { timeout = "10s", insecureToken, cacert, cert }, token) {
    // An older engine would round large integers without an error.  rawJSON came with the means to keep them.
    if (!("rawJSON" in JSON && "toBase64" in Uint8Array.prototype))
      throw new Error("Holdfast's client needs Node.js 26 or a current browser; upgrade to one of them");
    const nodes = new Nodes(
      endpoints ?? "localhost:8001,8002,8003",
      cacert || cert ? "https" : "http",
      !!token.text && !insecureToken,
    );
    this.#caller = new Caller(transport, nodes, { token, timeoutMs: milliseconds(timeout) });
  }

  close() {
    this.#caller.close();
  }

  [Symbol.dispose]() {
    this.close();
  }

  // ---- single keys

  /** @type {Api["get"]} */
  async get(key, options = {}) {
    checkOptions(options, READ);
    const query = { key: toBytes(key), ...readQuery(options) };
    const json = await this.#caller
      .call({ kind: "read", method: "GET", path: "/kv", query, takesPacked: true, ...common(options) })
      .catch(ignoreAbsence);
    return json && new Item(json);
  }

  /** @type {Api["put"]} */
  async put(key, value, options = {}) {
    checkOptions(options, [...WRITE, "ifRevision", "ttl", "lease"]);
    const query = { key: toBytes(key), if_revision: optionalInteger(options.ifRevision), ...expiry(options) };
    const json = await this.#caller.call({
      kind: "keyed",
      method: "PUT",
      path: "/kv",
      query,
      body: toBytes(value),
      ...common(options),
    });
    return BigInt(json.revision);
  }

  /** @type {Api["touch"]} */
  async touch(key, ttl, options = {}) {
    checkOptions(options, [...WRITE, "ifRevision"]);
    const query = { key: toBytes(key), ttl: durationText(ttl), if_revision: optionalInteger(options.ifRevision) };
    return !!(await this.#caller
      .call({ kind: "keyed", method: "POST", path: "/touch", query, ...common(options) })
      .catch(ignoreAbsence));
  }

  /** @type {Api["delete"]} */
  async delete(key, options = {}) {
    checkOptions(options, [...WRITE, "ifRevision"]);
    const query = { key: toBytes(key), if_revision: optionalInteger(options.ifRevision) };
    return !!(await this.#caller
      .call({ kind: "keyed", method: "DELETE", path: "/kv", query, ...common(options) })
      .catch(ignoreAbsence));
  }

  // ---- ranges

  /** @type {Api["deletePrefix"]} */
  async deletePrefix(prefix, options = {}) {
    return this.#deleteUnder(changedPrefix(prefix, "to delete all keys, use deleteAll()"), options);
  }

  /** @type {Api["deleteAll"]} */
  async deleteAll(options = {}) {
    return this.#deleteUnder("", options);
  }

  /**
   * @param {Data} prefix
   * @param {import("../index.js").WriteOptions} options
   * @returns {Promise<number>}
   */
  async #deleteUnder(prefix, options) {
    checkOptions(options, WRITE);
    const keys = { query: { prefix: toBytes(prefix) }, allKeys: prefix === "" };
    return (await this.#caller.call({ kind: "keyed", method: "DELETE", path: "/kv", ...keys, ...common(options) }))
      .deleted;
  }

  /**
   * Yields the pages of a list or a history, at least one, until they have `limit` entries.
   * The node makes the next page while the receiver converts this one.
   * @param {string} path
   * @param {import("./caller.js").Query} query
   * @param {import("../index.js").HistoryOptions} options
   */
  async *#pages(path, query, options) {
    const deadline = now() + milliseconds(options.timeout ?? this.#caller.timeoutMs);
    let left = options.limit ?? Infinity;
    /** @param {string} [cursor] */
    const ask = cursor =>
      this.#caller.call({
        kind: "read",
        method: "GET",
        path,
        query: { ...query, limit: Math.min(left, PAGE_SIZE_MAX), keys_only: options.keysOnly, cursor },
        takesPacked: path === "/kv",
        signal: options.signal,
        timeoutMs: deadline - now(),
      });
    /** @type {Promise<any> | undefined} */
    let next = ask();
    while (next) {
      /** @type {any} */
      const page = await next;
      left -= page.count;
      next = page.more && left > 0 ? ask(page.cursor) : undefined;
      next?.catch(() => {}); // If the receiver throws, nothing awaits it.
      yield page;
    }
  }

  /** @type {Api["list"]} */
  async list(prefix = "", options = {}) {
    checkOptions(options, [...READ, ...RANGE, "limit", "reverse", "keysOnly"]);
    const query = {
      prefix: toBytes(prefix),
      ...rangeQuery(options),
      ...readQuery(options),
      order: options.reverse ? "desc" : undefined,
    };
    const pages = [];
    for await (const page of this.#pages("/kv", query, options)) pages.push(readPage(page));
    return {
      ...pages[pages.length - 1],
      items: pages.flatMap(page => page.items),
      prefixes: pages.flatMap(page => (options.reverse ? page.prefixes.reverse() : page.prefixes)),
    };
  }

  /** @type {Api["count"]} */
  async count(prefix = "", options = {}) {
    checkOptions(options, [...READ, ...RANGE]);
    const query = { prefix: toBytes(prefix), ...rangeQuery(options), ...readQuery(options), count_only: true };
    return (await this.#caller.call({ kind: "read", method: "GET", path: "/kv", query, ...common(options) })).count;
  }

  // ---- the past

  /** @type {Api["history"]} */
  async history(keys, options = {}) {
    checkOptions(options, [...CALL, "match", "limit", "keysOnly"]);
    if (!isData(keys)) checkOptions(keys, ["prefix"]);
    const query = {
      ...(isData(keys) ? { key: toBytes(keys) } : { prefix: toBytes(keys.prefix) }),
      ...rangeQuery(options),
    };
    const changes = [];
    for await (const page of this.#pages("/history", query, options))
      for (const json of page.changes) changes.push(new PastChange(json));
    return changes;
  }

  /** @type {Api["revert"]} */
  async revert(keys, options) {
    checkOptions(options, [...WRITE, "to", "undo", "dryRun", "ifUnchangedSince"]);
    const { to, undo, dryRun, ifUnchangedSince } = options;
    if ((to === undefined) === (undo === undefined)) throw new TypeError("a revert takes one of to and undo");
    const body = {
      ...revertedKeys(keys),
      to: to === undefined ? to : whenText(to),
      undo: optionalInteger(undo),
      dry_run: dryRun,
      if_unchanged_since: optionalInteger(ifUnchangedSince),
    };
    return readReverted(
      await this.#caller.call({
        kind: dryRun ? "read" : "keyed",
        method: "POST",
        path: "/revert",
        body,
        allKeys: !isData(keys) && "allKeys" in keys && keys.allKeys,
        ...common(options),
      }),
    );
  }

  /** @type {Api["compact"]} */
  async compact(to, options = {}) {
    checkOptions(options, [...CALL, "dryRun"]);
    const body = { to: whenText(to), dry_run: options.dryRun },
      kind = options.dryRun ? "read" : "repeatable";
    return BigInt((await this.#caller.call({ kind, method: "POST", path: "/compact", body, ...common(options) })).to);
  }

  // ---- batches, transactions, counters and queues

  /**
   * @param {string} path
   * @param {Record<string, unknown>} body
   * @param {readonly Operation[]} operations All operations in the body.
   * @param {WaitOptions} options
   * @returns {Promise<import("../index.js").TxnResult<any>>}
   */
  async #run(path, body, operations, options) {
    checkOptions(options, [...WRITE, "wait"]);
    operations.forEach(checkOperation);
    // Without an idempotency key, a node serves a request that only reads without writing to its log.
    const onlyReads =
      options.idempotencyKey === undefined && operations.every(({ type }) => type === "get" || type === "list");
    const claims = operations.some(makesClaim);
    const allKeys = operations.includes(op.deleteAll());
    /** @param {import("./caller.js").Unfinished} state */
    const onUnfinished = ({ idempotencyKey, token, maybeApplied }) => {
      // With a key of its own, the application can still fetch the result.
      if (claims && maybeApplied && idempotencyKey && options.idempotencyKey === undefined)
        this.#caller.chores.add(caller => giveBackClaims(caller, { path, body, allKeys, idempotencyKey, token }));
    };
    return readTxn(
      await this.#caller.call({
        kind: onlyReads ? "read" : "keyed",
        method: "POST",
        path,
        body,
        allKeys,
        claims,
        onUnfinished,
        ...common(options),
      }),
    );
  }

  /**
   * @template {readonly Operation[]} Operations
   * @param {readonly [...Operations]} operations
   * @param {WaitOptions} options
   * @returns {Promise<import("../index.js").TxnResult<import("../index.js").ResultsOf<Operations>>>}
   */
  async batch(operations, options = {}) {
    const all = [...operations];
    return this.#run("/batch", { operations: all }, all, options);
  }

  /**
   * @param {import("../index.js").Transaction} transaction
   * @param {WaitOptions} options
   * @returns {Promise<any>} index.d.ts gives each result the type that its operation has.
   */
  async txn(transaction, options = {}) {
    checkOptions(transaction, ["if", "then", "else"]);
    const body = {
      if: [...(transaction.if ?? [])],
      then: [...(transaction.then ?? [])],
      else: [...(transaction.else ?? [])],
    };
    return this.#run("/txn", body, [...body.then, ...body.else], options);
  }

  /** @type {Api["add"]} */
  async add(key, by = 1, options = {}) {
    checkOptions(options, [...WRITE, "min", "max", "ttl", "lease"]);
    const { min, max, ttl, lease, ...write } = options;
    return (await this.batch([op.add(key, by, { min, max, ttl, lease })], write)).results[0].value;
  }

  /** @type {Api["append"]} */
  async append(prefix, value, options = {}) {
    checkOptions(options, [...WRITE, "ttl", "lease"]);
    const { ttl, lease, ...write } = options;
    return (await this.batch([op.append(prefix, value, { ttl, lease })], write)).results[0].key;
  }

  /**
   * @param {Data} prefix
   * @param {WaitOptions & import("../index.js").ClaimOptions} options
   * @returns {Promise<any>} index.d.ts has two signatures, which differ in the type of the job.
   */
  async pop(prefix, options = {}) {
    checkOptions(options, [...WRITE, "wait", "to", "value", "ttl", "lease"]);
    const { to, value, ttl, lease, ...write } = options;
    return (await this.batch([op.pop(prefix, { to, value, ttl, lease })], write)).results[0].item;
  }

  // ---- watches, mirrors, leases and locks

  /** @type {Api["watch"]} */
  async watch(keys = "", options = {}) {
    checkOptions(options, [
      "start",
      "end",
      "match",
      "initial",
      "fromRevision",
      "timeline",
      "previous",
      "heartbeat",
      "signal",
    ]);
    if (!isData(keys)) checkOptions(keys, ["key"]);
    const { initial = false, fromRevision, timeline, previous, heartbeat = "3s", signal } = options;
    const query = {
      ...(isData(keys) ? { prefix: toBytes(keys) } : { key: toBytes(keys.key) }),
      ...rangeQuery(options),
      previous,
    };
    const position = { initial, timeline, fromRevision: optionalInteger(fromRevision) };
    return Watch.begin(new Watch(this.#caller, query, { ...position, heartbeatMs: milliseconds(heartbeat), signal }));
  }

  /** @type {Api["mirror"]} */
  async mirror(prefix, options = {}) {
    checkOptions(options, [...CALL, "heartbeat"]);
    const { heartbeat = "1s", timeout = this.#caller.timeoutMs, signal } = options;
    const times = { heartbeatMs: milliseconds(heartbeat), timeoutMs: milliseconds(timeout) };
    return Mirror.load(new Mirror(this.#caller, toBytes(prefix), times), signal);
  }

  /** @type {Api["lease"]} */
  async lease(options = {}) {
    checkOptions(options, ["ttl", "signal"]);
    return acquireLease(this.#caller, {
      ttlMs: milliseconds(options.ttl ?? DEFAULT_LEASE_TTL),
      signal: options.signal,
    });
  }

  /** @type {Api["lock"]} */
  async lock(name, options = {}) {
    checkOptions(options, ["ttl", "wait", "limit", "value", "signal"]);
    const { ttl = DEFAULT_LEASE_TTL, wait = Infinity, limit, value = "", signal } = options;
    const times = { ttlMs: milliseconds(ttl), waitMs: milliseconds(wait) };
    return acquireLock(this.#caller, name, {
      ...times,
      limit: optionalInteger(limit),
      body: member("value", value),
      signal,
    });
  }

  /** @type {Api["lockState"]} */
  async lockState(name, options = {}) {
    checkOptions(options, [...CALL, "limit"]);
    const target = { path: lockPath(name), query: { limit: optionalInteger(options.limit) } };
    return readLockState(await this.#caller.call({ kind: "read", method: "GET", ...target, ...common(options) }));
  }

  /** @type {Api["withLease"]} */
  withLease(options, work) {
    return whileHolding(() => this.lease(options), work);
  }

  /** @type {Api["withLock"]} */
  withLock(name, options, work) {
    return whileHolding(() => this.lock(name, options), work);
  }

  // ---- other requests

  /** @type {Api["defrag"]} */
  async defrag(options = {}) {
    checkOptions(options, CALL);
    const settings = common({ ...options, timeout: options.timeout ?? "1h" });
    const json = await this.#caller.call({ kind: "once", method: "POST", path: "/defrag", ...settings });
    return { name: json.name, bytesBefore: json.bytes_before, bytesAfter: json.bytes_after };
  }

  /** @type {Api["backupVerified"]} */
  async backupVerified(options = {}) {
    checkOptions(options, CALL);
    await this.#caller.call({ kind: "repeatable", method: "POST", path: "/snapshot/verified", ...common(options) });
  }

  /** @type {Api["request"]} */
  async request(method, path, options = {}) {
    checkOptions(options, [...CALL, "query", "body"]);
    if (!["GET", "PUT", "POST", "DELETE"].includes(method) || !/^\/[^?]*$/.test(path))
      throw new TypeError('write a request like request("GET", "/usage", { query: { prefix: "app/" } })');
    const { query, body } = options;
    return this.#caller.call({
      kind: method === "GET" ? "read" : "once",
      method,
      query,
      path: path.split("/").map(percentEncode).join("/"),
      body: isBytes(body) ? toBytes(body) : body,
      mayReturnBytes: true,
      ...common(options),
    });
  }
}
