// Deadlines and cancellation.  A deadline is a time of `now()`, and may be Infinity.
import { Queue } from "./queue.js";

// setTimeout fires at once if its delay does not fit into 31 bits.
const DELAY_MAX_MS = 2 ** 31 - 1;

/** The monotonic clock, in milliseconds. */
export const now = () => performance.now();

/**
 * Returns a function that reports how many milliseconds have passed since this call, and never too few.
 * The monotonic clock may stand still while a laptop sleeps, and the wall clock may be set back, so
 * the function takes the larger of both.
 */
export function stopwatch() {
  const monotonic = now(),
    wall = Date.now();
  return () => Math.max(now() - monotonic, Date.now() - wall);
}

/**
 * Calls `action` at the deadline.  Returns a function that cancels the call.
 * @param {number} deadline
 * @param {() => void} action
 * @param {boolean} isBackground If true, Node.js may exit before the deadline.
 */
export function atDeadline(deadline, action, isBackground = false) {
  /** @type {ReturnType<typeof setTimeout>} */
  let timer;
  const start = () => {
    const delay = Math.min(Math.max(Math.ceil(deadline - now()), 0), DELAY_MAX_MS);
    timer = setTimeout(() => (now() >= deadline ? action() : start()), delay);
    if (isBackground) /** @type {any} */ (timer).unref?.();
  };
  start();
  return () => clearTimeout(timer);
}

// A signal has one listener for all actions, because Node.js warns of a leak at the eleventh.  It has none while it has
// no action, because a signal of AbortSignal.any cannot be collected while it has a listener.
/** @type {WeakMap<AbortSignal, Queue<() => void>>} */
const abortActions = new WeakMap();

/** @this {AbortSignal} */
function runActions() {
  for (let action; (action = abortActions.get(this)?.shift()); ) action();
}

/**
 * Returns a function that removes the action.
 * @param {AbortSignal} signal
 * @param {() => void} action
 */
function addAction(signal, action) {
  const actions = abortActions.get(signal) ?? new Queue();
  if (actions.isEmpty) {
    abortActions.set(signal, actions);
    signal.addEventListener("abort", runActions, { once: true });
  }
  const entry = actions.push(action);
  return () => {
    if (Queue.remove(entry) && actions.isEmpty) signal.removeEventListener("abort", runActions);
  };
}

/**
 * Calls `action` when one of the signals aborts, or at once if one already has.  Returns a function
 * that cancels the call.
 * @param {Array<AbortSignal | undefined>} signals
 * @param {() => void} action
 */
export function onAbort(signals, action) {
  /** @type {Array<() => void>} */
  const removers = [];
  if (signals.some(signal => signal?.aborted)) action();
  else for (const signal of signals) if (signal) removers.push(addAction(signal, action));
  return () => removers.forEach(remove => remove());
}

/**
 * Resolves at the deadline, or as soon as one of the signals aborts.
 * @param {number} deadline
 * @param {Array<AbortSignal | undefined>} signals
 * @param {boolean} isBackground As for `atDeadline`.
 */
export async function sleepUntil(deadline, signals, isBackground = false) {
  /** @type {PromiseWithResolvers<void>} */
  const { promise, resolve: wake } = Promise.withResolvers();
  const cancels = [atDeadline(deadline, wake, isBackground), onAbort(signals, wake)];
  await promise;
  cancels.forEach(cancel => cancel());
}

/**
 * Resolves to true as soon as the promise settles, or to false at the deadline.
 * @param {Promise<unknown>} promise
 * @param {number} deadline
 * @returns {Promise<boolean>}
 */
export function settlesBefore(promise, deadline) {
  return new Promise(resolve => {
    const cancel = atDeadline(deadline, () => resolve(false));
    const settled = () => {
      cancel();
      resolve(true);
    };
    promise.then(settled, settled);
  });
}
