// Turns the JSON of responses into the results that index.d.ts declares.
import { fromBase64, readBytes, readText, toBinary, toBytes, toText } from "./bytes.js";

/** @typedef {Record<string, any>} Json */

class KeyValue {
  /** @param {Json} json */
  constructor(json) {
    this.key = readText(json, "key") ?? "";
    this.value = readBytes(json, "value") ?? new Uint8Array();
    this.revision = BigInt(json.revision);
    /** @type {string | undefined} */
    this.lease = json.lease;
  }

  get text() {
    return toText(this.value);
  }
}

export class Item extends KeyValue {
  /** @param {Json} json */
  constructor(json) {
    super(json);
    this.createRevision = BigInt(json.create_revision ?? 0);
    this.version = Number(json.version ?? 0);
    /** @type {number | undefined} */
    this.ttl = json.ttl_ms;
    /** @type {number | undefined} */
    this.leaseTtl = json.lease_ttl_ms;
  }
}

class Job extends Item {
  /** @param {Json} json */
  constructor(json) {
    super(json);
    const key = readText(json, "claim");
    this.claim = key === undefined ? undefined : { key, revision: BigInt(json.claim_revision) };
  }
}

export class WatchEvent extends Item {
  /**
   * @param {Json} json
   * @param {bigint} revision That of the event's line.  An initial event has a revision of its own.
   */
  constructor(json, revision) {
    super({ revision, ...json });
    /** @type {"put" | "delete"} */
    this.type = json.type;
    this.previous = readBytes(json, "previous");
    this.expired = json.expired === true;
  }
}

export class PastChange extends KeyValue {
  /** @param {Json} json */
  constructor(json) {
    super(json);
    /** @type {"put" | "delete"} */
    this.type = json.type;
    this.expired = json.expired === true;
    this.time = json.time ? new Date(json.time) : undefined;
    /** @type {string | undefined} */
    this.by = json.by;
  }
}

/**
 * Returns the prefixes of a page in the order of their bytes.  A node sends those that are not text
 * in a second array.
 * @param {Json} page
 * @returns {string[]}
 */
function readPrefixes({ prefixes = [], prefixes_b64 = [] }) {
  /** @type {Uint8Array[]} */
  const all = [...prefixes.map(toBytes), ...prefixes_b64.map(fromBase64)];
  return all.sort((a, b) => (toBinary(a) < toBinary(b) ? -1 : 1)).map(toText);
}

/**
 * @param {Json} page
 * @returns {import("../index.js").Listing}
 */
export const readPage = page => ({
  items: page.kvs.map((/** @type {Json} */ json) => new Item(json)),
  prefixes: readPrefixes(page),
  revision: BigInt(page.revision),
  more: page.more,
});

/**
 * @param {Json} json
 * @returns {import("../index.js").Reverted}
 */
export const readReverted = ({ revision, to, put, deleted, skipped, keys }) => ({
  revision: BigInt(revision),
  to: BigInt(to),
  put,
  deleted,
  skipped,
  keys: keys.map((/** @type {Json} */ json) => ({ action: json.action, key: readText(json, "key") })),
});

class LockEntry {
  /** @param {Json} json */
  constructor(json) {
    this.value = readBytes(json, "value") ?? new Uint8Array();
    this.token = BigInt(json.token ?? json.since_revision);
    /** @type {number} */
    this.limit = json.limit;
    /** @type {string | undefined} */
    this.lease = json.lease;
  }

  get text() {
    return toText(this.value);
  }
}

/**
 * @param {Json} json
 * @returns {import("../index.js").LockState}
 */
export const readLockState = json => ({
  holders: (json.held ? [json, ...(json.other_holders ?? [])] : []).map(each => new LockEntry(each)),
  waiters: json.waiters.map((/** @type {Json} */ each) => new LockEntry(each)),
});

/** @param {Json} json */
const readWritten = json => ({
  key: readText(json, "key") ?? "",
  revision: BigInt(json.revision),
  version: json.version,
  created: json.created,
  ttl: json.ttl_ms,
});

/**
 * @param {Json} json
 * @param {bigint} revision That of the whole batch or transaction.
 * @returns {import("../index.js").Result}
 */
function readResult(json, revision) {
  const { type } = json;
  switch (type) {
    case "get":
      return { type, item: json.found ? new Item(json) : undefined };
    case "pop":
      return { type, item: json.found ? new Job(json) : undefined };
    case "list":
      return { type, ...readPage({ ...json, revision }) };
    case "delete":
    case "delete_prefix":
      return { type, deleted: json.deleted };
    case "add":
      return { type, ...readWritten(json), value: BigInt(json.value) };
    default:
      return { type, ...readWritten(json) };
  }
}

/**
 * @param {Json} json
 * @returns {import("../index.js").TxnResult}
 */
export function readTxn(json) {
  const revision = BigInt(json.revision);
  const results = json.results.map((/** @type {Json} */ result) => readResult(result, revision));
  return { succeeded: json.succeeded ?? true, revision, results };
}
