// Gives back the jobs that a request may have claimed, although the application never got them.  That
// happens if a pop is aborted, or fails with an unknown outcome.  A lease that lives on would keep such
// a claim for ever.
import { HoldfastError } from "./errors.js";
import { op } from "./op.js";
import { readTxn } from "./results.js";

/** @param {{ type: string, to?: unknown, to_b64?: unknown }} operation */
export const makesClaim = ({ type, to, to_b64 }) => type === "pop" && (to ?? to_b64) !== undefined;

/**
 * @param {import("./caller.js").Caller} caller
 * @param {{ path: string, body: Record<string, unknown>, allKeys: boolean, idempotencyKey: string, token?: string }} request
 */
export async function giveBackClaims(caller, request) {
  /** @param {{ path: string, body: Record<string, unknown>, idempotencyKey?: string }} what */
  const post = what => caller.call({ kind: "keyed", method: "POST", isKeyBrief: true, ...what });
  try {
    // An empty transaction uses up the idempotency key, so the request can no longer be applied.
    await post({ ...request, path: "/txn", body: {} });
    return;
  } catch (error) {
    if (!(error instanceof HoldfastError && error.code === "idempotency_key_reused")) throw error;
  }
  // The request has been applied, so repeating it only fetches its results.
  for (const result of readTxn(await post(request)).results) {
    const claim = result.type === "pop" && result.item?.claim;
    if (!claim) continue;
    await post({
      path: "/txn",
      body: { if: [op.compare(claim.key, { revision: claim.revision })], then: [op.delete(claim.key)] },
    });
  }
}
