// The exceptions, and how the error objects of holdfast-api(7) map to them.
import { readText } from "./bytes.js";

/** @typedef {import("../index.js").ErrorDetails} ErrorDetails */

/** @param {number | bigint | undefined} number */
const optionalBigInt = number => (number === undefined ? undefined : BigInt(number));

export class HoldfastError extends Error {
  name = "HoldfastError";

  /** @param {ErrorDetails} details */
  constructor(details, status = 0) {
    const hint = details.hint ? ` (${details.hint})` : "";
    const warning = details.outcome === "unknown" ? "; the write may have been applied" : "";
    super(`${details.code}: ${details.message ?? ""}${hint}${warning}`);
    this.code = details.code;
    this.hint = details.hint ?? "";
    this.outcome = details.outcome ?? "not_applied";
    this.status = status;
    this.details = details;
  }
}

export class UnavailableError extends HoldfastError {
  name = "UnavailableError";
}

export class ConditionFailedError extends HoldfastError {
  name = "ConditionFailedError";
  revision = optionalBigInt(this.details.revision);
}

export class OutOfRangeError extends HoldfastError {
  name = "OutOfRangeError";
  /** @type {number | undefined} */
  ttl = this.details.ttl_ms;
}

export class CompactedError extends HoldfastError {
  name = "CompactedError";
  oldestRevision = optionalBigInt(this.details.oldest_revision);
}

export class LockedError extends HoldfastError {
  name = "LockedError";
  holder = readText(this.details, "holder");
}

export class LeaseLostError extends HoldfastError {
  name = "LeaseLostError";
}

// After these errors, another node or a later attempt may succeed.  The client itself reports the last two.
const TRANSIENT_CODES = [
  "importing",
  "no_leader",
  "overloaded",
  "request_timeout",
  "shutting_down",
  "state_differs",
  "timeout",
  "too_many_idempotency_keys",
  "too_stale",
  "witness",
  "tls",
  "unreachable",
];

/**
 * True if another token may succeed.
 * @param {unknown} error
 */
export const isRefusal = error =>
  error instanceof HoldfastError && ["unauthenticated", "forbidden"].includes(error.code);

/** @type {Record<string, typeof HoldfastError | undefined>} */
const CLASSES = {
  condition_failed: ConditionFailedError,
  out_of_range: OutOfRangeError,
  compacted: CompactedError,
  locked: LockedError,
  no_such_lease: LeaseLostError,
  ...Object.fromEntries(TRANSIENT_CODES.map(code => [code, UnavailableError])),
};

/** @param {ErrorDetails} details */
export const errorFrom = (details, status = 0) => new (CLASSES[details.code] ?? HoldfastError)(details, status);

/**
 * Returns a handler for Promise.catch that turns errors of these classes into undefined.
 * @param {Array<typeof HoldfastError>} classes
 */
export const ignore =
  (...classes) =>
  (/** @type {unknown} */ error) => {
    if (!classes.some(each => error instanceof each)) throw error;
    return undefined;
  };
