// A queue from which any entry can be removed at once.
//
// A Set could do that, but is slow if each request adds and deletes an entry.  In V8, its outgrown tables keep finished
// requests alive until a full garbage collection, and finding its first entry steps over the deleted ones.

/**
 * @template T
 * @typedef {{ value?: T, previous: Entry<T>, next: Entry<T> }} Entry
 */

/**
 * Returns an entry that is in no queue, and so is its own neighbour.
 * @template T
 * @param {T} [value]
 * @returns {Entry<T>}
 */
function newEntry(value) {
  const entry = /** @type {any} */ ({ value, previous: undefined, next: undefined });
  return (entry.previous = entry.next = entry);
}

/** @template T */
export class Queue {
  /** @type {Entry<T>} Joins the two ends to a ring. */
  #ends = newEntry();

  get isEmpty() {
    return this.#ends.next === this.#ends;
  }

  /** @param {T} value */
  push(value) {
    const entry = newEntry(value);
    entry.previous = this.#ends.previous;
    entry.next = this.#ends;
    entry.previous.next = entry.next.previous = entry;
    return entry;
  }

  /** Removes the oldest value and returns it, or undefined. */
  shift() {
    const first = this.#ends.next;
    Queue.remove(first);
    return first.value;
  }

  /**
   * Returns false if the entry had been removed before.
   * @param {Entry<unknown>} entry
   */
  static remove(entry) {
    if (entry.next === entry) return false;
    entry.previous.next = entry.next;
    entry.next.previous = entry.previous;
    entry.previous = entry.next = entry;
    return true;
  }
}
