// The entry point for Node.js.  It uses node:http instead of `fetch`, which takes no certificates,
// gives up on a response after five minutes, and hides whether a request that failed was sent.
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { env } from "node:process";

import { checkOptions } from "./arguments.js";
import { BaseClient, CLIENT_OPTIONS } from "./client.js";
import { POOL_SIZE } from "./pool.js";

export {
  CompactedError,
  ConditionFailedError,
  HoldfastError,
  LeaseLostError,
  LockedError,
  OutOfRangeError,
  UnavailableError,
} from "./errors.js";
export { op } from "./op.js";

// Proxies and firewalls drop idle connections without notice, so the agents close theirs after `timeout`.
// That is longer than the pause between renewals, and shorter than the minute after which many proxies hang up.
const POOL = { keepAlive: true, maxFreeSockets: 2 * POOL_SIZE, timeout: 50_000 };

/**
 * @param {{ ca?: Uint8Array, cert?: Uint8Array, key?: Uint8Array }} tls
 * @returns {import("./exchange.js").Transport}
 */
function newTransport(tls) {
  const plainAgent = new http.Agent(POOL),
    secureAgent = new https.Agent({ ...POOL, ...tls });
  return {
    mayResend: false,
    randomId: randomUUID,

    send: ({ node, method, target, headers, body, needsNewConnection }, signal, progress) =>
      new Promise((resolve, reject) => {
        signal.throwIfAborted();
        const isSecure = node.startsWith("https:"),
          pool = isSecure ? secureAgent : plainAgent;
        const length = body || method === "PUT" || method === "POST" ? { "Content-Length": body?.length ?? 0 } : {};
        const options = {
          method,
          path: target,
          headers: { ...headers, ...length },
          agent: needsNewConnection ? false : pool,
        };
        const request = isSecure ? https.request(node, { ...options, ...tls }) : http.request(node, options);
        // `destroy` gets no error.  If the response has just ended, Node.js would emit it on a socket that has no listener.
        signal.addEventListener(
          "abort",
          () => {
            reject(signal.reason);
            request.destroy();
          },
          { once: true },
        );
        request.on("socket", (/** @type {any} */ socket) => {
          if (socket.connecting)
            socket.once(isSecure ? "secureConnect" : "connect", () => {
              progress.maybeSent = true;
            });
          else progress.maybeSent ||= request.reusedSocket || !socket.destroyed;
        });
        request.on("error", (/** @type {Error} */ problem) => {
          progress.untrusted = Boolean(request.socket?.authorizationError);
          reject(problem);
        });
        request.on("response", (/** @type {any} */ response) => {
          const pieces = response[Symbol.asyncIterator]();
          // `read` reports the error.  Without a listener, an error before the first read would end the process.
          response.on("error", () => {});
          resolve({
            status: response.statusCode,
            header: name => response.headers[name],
            read: async () => (await pieces.next()).value,
          });
        });
        request.end(body);
      }),

    close() {
      plainAgent.destroy();
      secureAgent.destroy();
    },
  };
}

/**
 * @param {string} name
 * @returns {string | undefined}
 */
const setting = name => env[`HOLDFAST_${name}`] || undefined;

/**
 * @param {string} option
 * @param {string | undefined} path
 */
function readIfNamed(option, path) {
  try {
    return path === undefined ? undefined : readFileSync(path);
  } catch (/** @type {any} */ problem) {
    // The message does not repeat `path`, which may be a private key that was passed by mistake.
    // eslint-disable-next-line preserve-caught-error -- the cause quotes the option, which may be a private key
    throw new TypeError(`${option} must be the name of a file that can be read: ${problem.code}`);
  }
}

export class Client extends BaseClient {
  /**
   * @param {string | readonly string[]} [endpoints]
   * @param {import("../index.js").ClientOptions} options
   */
  constructor(endpoints = setting("ENDPOINTS"), options = {}) {
    checkOptions(options, [...CLIENT_OPTIONS, "cacert", "cert", "key"]);
    const { cacert = setting("CACERT"), cert = setting("CERT"), key = setting("KEY") } = options;
    const token =
      options.token ?? setting("TOKEN") ?? readIfNamed("HOLDFAST_TOKEN_FILE", setting("TOKEN_FILE"))?.toString();
    // Without a file of its own, the private key is in the certificate's file.
    const tls = {
      ca: readIfNamed("cacert", cacert),
      cert: readIfNamed("cert", cert),
      key: readIfNamed("key", cert && (key ?? cert)),
    };
    super(newTransport(tls), endpoints, { ...options, cacert, cert, token: token?.trim() });
  }
}
