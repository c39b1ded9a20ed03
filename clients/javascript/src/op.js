// Builds the operations and comparisons of batches and transactions, in the JSON form of holdfast-api(7).
import { changedPrefix, checkOptions, durationText, expiry, integer, optionalInteger } from "./arguments.js";
import { isData, member, optionalMember, readText, toBase64, toBytes } from "./bytes.js";

const RELATIONS = ["eq", "ne", "lt", "lte", "gt", "gte"];
const QUEUE_TYPES = ["append", "pop"];
const SEPARATOR = /[^0-9A-Za-z\x80-\xff]/;

// `checkOperation` recognizes this object by its identity, and so distinguishes it from a prefix that is empty by mistake.
const DELETE_ALL = Object.freeze({ type: "delete_prefix", prefix: "" });

/**
 * A node takes the 64 bits of a counter only from a string.
 * @param {import("../index.js").Integer} number
 */
const counterText = number => String(integer(number));

/**
 * Converts a bare operand or an object such as { lte: 5 } to an object of relations.
 * @param {any} test
 * @param {(operand: any) => unknown} convert
 */
function relations(test, convert) {
  if (typeof test !== "object" || isData(test)) return { eq: convert(test) };
  checkOptions(test, RELATIONS);
  return Object.fromEntries(Object.entries(test).map(([relation, operand]) => [relation, convert(operand)]));
}

/** @param {unknown} value */
function boolean(value) {
  if (typeof value !== "boolean") throw new TypeError(`expected true or false, not ${typeof value}`);
  return value;
}

/**
 * For each test of a comparison, a function that returns its member in JSON.  Each throws for undefined,
 * because leaving out a test such as `revision: item?.revision` would weaken the comparison.
 * @type {Record<string, (test: any) => object>}
 */
const TESTS = {
  exists: test => ({ exists: boolean(test) }),
  leased: test => ({ leased: boolean(test) }),
  value: test => ({ value_b64: relations(test, toBase64) }),
  revision: test => ({ revision: relations(test, integer) }),
  createRevision: test => ({ create_revision: relations(test, integer) }),
  version: test => ({ version: relations(test, integer) }),
  number: test => ({ number: relations(test, counterText) }),
  count: test => ({ count: relations(test, integer) }),
};

/**
 * Refuses a prefix that covers more keys than was probably meant, also in an operation that was written by hand.
 * @template {{ type: string, prefix?: string, prefix_b64?: string }} T
 * @param {T} operation
 */
export function checkOperation(operation) {
  if (typeof operation?.type !== "string") throw new TypeError("expected an operation, such as op.get(key)");
  const text = readText(operation, "prefix"),
    prefix = text === undefined ? text : toBytes(text);
  if (prefix && operation.type === "delete_prefix" && !Object.is(operation, DELETE_ALL))
    changedPrefix(prefix, "to delete all keys, use op.deleteAll()");
  if (prefix && QUEUE_TYPES.includes(operation.type) && !SEPARATOR.test(String.fromCharCode(...prefix.slice(-1))))
    throw new RangeError(`the prefix of a queue must end in a separator, such as "/" or ":"; "${text}" does not`);
  return operation;
}

/** @type {typeof import("../index.js").op} */
export const op = {
  compare(key, tests) {
    checkOptions(tests, ["prefix", ...Object.keys(TESTS)]);
    const { prefix, ...given } = tests;
    const members = Object.entries(given).map(([name, test]) => TESTS[name](test));
    return Object.assign(member(prefix || "count" in given ? "prefix" : "key", key), ...members);
  },

  put(key, value, options = {}) {
    checkOptions(options, ["ifRevision", "ttl", "lease"]);
    const condition = { if_revision: optionalInteger(options.ifRevision) };
    return { type: "set", ...member("key", key), ...member("value", value), ...condition, ...expiry(options) };
  },

  touch(key, ttl, options = {}) {
    checkOptions(options, ["ifRevision"]);
    return {
      type: "touch",
      ...member("key", key),
      ttl: durationText(ttl),
      if_revision: optionalInteger(options.ifRevision),
    };
  },

  get: key => ({ type: "get", ...member("key", key) }),

  delete(key, options = {}) {
    checkOptions(options, ["ifRevision"]);
    return { type: "delete", ...member("key", key), if_revision: optionalInteger(options.ifRevision) };
  },

  deletePrefix: prefix => checkOperation({ type: "delete_prefix", ...member("prefix", prefix) }),

  deleteAll: () => DELETE_ALL,

  add(key, by = 1, options = {}) {
    checkOptions(options, ["min", "max", "ttl", "lease"]);
    const [min, max] = [options.min, options.max].map(bound => (bound === undefined ? undefined : counterText(bound)));
    return { type: "add", ...member("key", key), by: counterText(by), min, max, ...expiry(options) };
  },

  append(prefix, value, options = {}) {
    checkOptions(options, ["ttl", "lease"]);
    return checkOperation({
      type: "append",
      ...member("prefix", prefix),
      ...member("value", value),
      ...expiry(options),
    });
  },

  pop(prefix, options = {}) {
    checkOptions(options, ["to", "value", "ttl", "lease"]);
    const claim = {
      ...optionalMember("to", options.to),
      ...optionalMember("value", options.value),
      ...expiry(options),
    };
    return checkOperation({ type: "pop", ...member("prefix", prefix), ...claim });
  },

  list(prefix, options = {}) {
    checkOptions(options, ["limit", "match", "delimiter"]);
    const filter = { ...optionalMember("match", options.match), ...optionalMember("delimiter", options.delimiter) };
    return { type: "list", ...member("prefix", prefix), ...filter, limit: optionalInteger(options.limit) };
  },
};
