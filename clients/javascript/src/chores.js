// Cleans up after calls, without delaying them.  A chore outlasts `close`.
import { HoldfastError, UnavailableError } from "./errors.js";
import { now, sleepUntil } from "./timers.js";

/** @typedef {import("./caller.js").Caller} Caller */
/** @typedef {(caller: Caller) => Promise<void>} Chore */

const PAUSE_MS = 100;

/**
 * Runs one chore after the other.  A chore that cannot reach the cluster is repeated, unless the client is closed.
 * Node.js may exit between two such rounds.
 */
export class Chores {
  #owner;
  /** @type {Chore[]} */
  #queue = [];

  /** @param {Caller} owner */
  constructor(owner) {
    this.#owner = owner;
  }

  /** @param {Chore} chore */
  add(chore) {
    if (this.#queue.push(chore) === 1) void this.#run(this.#owner.copy());
  }

  /** @param {Caller} caller */
  async #run(caller) {
    while (this.#queue.length > 0) {
      try {
        await this.#queue[0](caller);
        this.#queue.shift();
      } catch (error) {
        if (!(error instanceof HoldfastError)) throw error;
        // Any other error means that nothing is left to clean up, or that the client has lost its permissions.
        if (!(error instanceof UnavailableError)) this.#queue.shift();
        else if (this.#owner.closed.aborted) this.#queue = [];
        else await sleepUntil(now() + PAUSE_MS, [], true);
      }
    }
  }
}
