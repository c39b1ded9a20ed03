// One HTTP request and its response, with deadlines.  The platform (node.js or browser.js) moves the bytes.
import { atDeadline, onAbort, settlesBefore } from "./timers.js";

/**
 * @typedef {object} HttpRequest
 * @property {string} node The base URL.
 * @property {string} method
 * @property {string} target The path and the query.
 * @property {Record<string, string>} headers
 * @property {Uint8Array | undefined} body
 * @property {boolean} needsNewConnection True if the request cannot be repeated, so that it must not
 *   meet an idle connection that the node has just closed.
 */
/**
 * @typedef {object} HttpResponse
 * @property {number} status
 * @property {(name: string) => string | undefined} header Takes a name in lower case.
 * @property {() => Promise<Uint8Array | undefined>} read Resolves to the next piece of the body, or
 *   to undefined at its end.
 */
/**
 * @typedef {object} Progress What a transport has found out about a request, even one that fails.
 * @property {boolean} maybeSent True once bytes of the request may have left.
 * @property {boolean} untrusted True if the node's certificate was refused.
 */
/**
 * @typedef {object} Transport
 * @property {(request: HttpRequest, signal: AbortSignal, progress: Progress) => Promise<HttpResponse>} send
 *   The signal closes the connection, also while the body is being read.
 * @property {boolean} mayResend True if the transport can send a request twice without reporting it.
 * @property {() => string} randomId
 * @property {() => void} close
 */

// The most bytes of a response, or of one line of a watch.
const SIZE_MAX = 128 * 1024 * 1024;
const NEWLINE = 10;

/** @param {Uint8Array[]} pieces */
function concatenate(pieces) {
  const all = new Uint8Array(pieces.reduce((size, piece) => size + piece.length, 0));
  let at = 0;
  for (const piece of pieces) {
    all.set(piece, at);
    at += piece.length;
  }
  return all;
}

/** Must be ended with `close`, unless `readBody` has returned. */
export class Exchange {
  #controller = new AbortController();
  #stopListening;
  /** @type {Uint8Array | undefined} What has arrived behind the last line that `readLine` returned. */
  #rest;
  /** @type {Progress} */
  progress = { maybeSent: false, untrusted: false };

  /**
   * Sends the request.
   * @param {Transport} transport
   * @param {HttpRequest} request
   * @param {Array<AbortSignal | undefined>} signals Each of them closes the exchange.
   */
  constructor(transport, request, signals) {
    this.#stopListening = onAbort(signals, () => this.#controller.abort());
    /** Resolves when the status and the headers have arrived. */
    this.head = transport.send(request, this.#controller.signal, this.progress);
  }

  /** Closes the connection.  Whatever waits for the response then fails. */
  close() {
    this.#stopListening();
    this.#controller.abort();
  }

  /**
   * @template T
   * @param {Promise<T>} promise A promise that `close` rejects.
   * @param {number} deadline
   */
  async #before(promise, deadline) {
    let isLate = false;
    const cancel = atDeadline(deadline, () => {
      isLate = true;
      this.close();
    });
    try {
      return await promise;
    } catch (problem) {
      throw isLate ? new Error("no response in time") : problem;
    } finally {
      cancel();
    }
  }

  /**
   * @param {number} deadline
   * @param {number} sendDeadline An earlier deadline, which holds only while nothing has been sent.
   */
  async readHead(deadline, sendDeadline) {
    const isLate =
      sendDeadline < deadline && !(await settlesBefore(this.head, sendDeadline)) && !this.progress.maybeSent;
    return this.#before(this.head, isLate ? sendDeadline : deadline);
  }

  /** @param {() => number} nextDeadline Returns the deadline for the next piece of the body. */
  async readBody(nextDeadline) {
    const { read } = await this.head,
      pieces = [];
    for (let size = 0, piece; (piece = await this.#before(read(), nextDeadline())); ) {
      if ((size += piece.length) > SIZE_MAX) throw new Error("the response is larger than 128 MiB");
      pieces.push(piece);
    }
    this.#stopListening();
    return concatenate(pieces);
  }

  /**
   * Reads one line of a body that never ends.
   * @param {() => number} nextDeadline As for `readBody`.
   */
  async readLine(nextDeadline) {
    const { read } = await this.head,
      pieces = [];
    for (let size = 0; size <= SIZE_MAX; ) {
      const piece = this.#rest ?? (await this.#before(read(), nextDeadline()));
      if (!piece) throw new Error("the response has ended");
      const end = piece.indexOf(NEWLINE);
      this.#rest = end < 0 ? undefined : piece.subarray(end + 1);
      if (end >= 0) return concatenate([...pieces, piece.subarray(0, end)]);
      pieces.push(piece);
      size += piece.length;
    }
    throw new Error("a line of the response is larger than 128 MiB");
  }
}
