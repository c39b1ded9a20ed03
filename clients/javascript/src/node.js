// The entry point for Node.js.
import { readFileSync, statSync } from "node:fs";
import paths from "node:path";

import { checkOptions, visibleAscii } from "./arguments.js";
import { BaseClient, CLIENT_OPTIONS } from "./client.js";
import { newTransport } from "./connections.js";
import { cleanText } from "./text_file.js";
import { Token } from "./token.js";
import { checkVariableNames, variable } from "./variables.js";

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

/**
 * Reads a file, and returns a function that reads it again.  While the file is being replaced, or is
 * gone, that function returns the last content.
 * @param {string} option
 * @param {string | undefined} path
 * @returns {() => Uint8Array | undefined}
 */
function fileReader(option, path) {
  if (path === undefined) return () => undefined;
  let content = cleanText(path, readOrThrow(option, path));
  const absolutePath = paths.resolve(path);
  return () => {
    try {
      if (!statSync(absolutePath).isFile()) return content; // A pipe could block.
      const latest = cleanText(path, readFileSync(absolutePath));
      return latest.length > 0 ? (content = latest) : content;
    } catch {
      return content;
    }
  };
}

/**
 * @param {string} option
 * @param {string} path
 */
function readOrThrow(option, path) {
  try {
    return readFileSync(path);
  } catch (/** @type {any} */ problem) {
    // The message does not repeat `path`, which may be a private key that was passed by mistake.
    // eslint-disable-next-line preserve-caught-error -- the cause quotes the option, which may be a private key
    throw new TypeError(`${option} must be the name of a file that can be read: ${problem.code}`);
  }
}

/**
 * The first line that is neither blank nor a comment, so a node's file of root tokens works too.
 * @param {string | undefined} path
 * @param {string} text
 */
function firstToken(path, text = "") {
  const lines = text.split("\n").map(line => line.trimStart());
  const index = lines.findIndex(line => line && !line.startsWith("#"));
  return index < 0 ? undefined : visibleAscii(`token at ${path}:${index + 1}`, lines[index]);
}

export class Client extends BaseClient {
  /**
   * @param {string | readonly string[]} [endpoints]
   * @param {import("../index.js").ClientOptions} options
   */
  constructor(endpoints = variable("ENDPOINTS"), options = {}) {
    checkOptions(options, [...CLIENT_OPTIONS, "cacert", "cert", "key"]);
    checkVariableNames();
    const { cacert = variable("CACERT"), cert = variable("CERT"), key = variable("KEY") } = options;
    const token = options.token ?? variable("TOKEN");
    const tokenFile = token === undefined ? variable("TOKEN_FILE") : undefined;
    const readTokenFile = fileReader("HOLDFAST_TOKEN_FILE", tokenFile);
    const readToken = () => token?.toString().trim() ?? firstToken(tokenFile, readTokenFile()?.toString());
    const readCa = fileReader("cacert", cacert),
      readCert = fileReader("cert", cert),
      readKey = fileReader("key", cert && (key ?? cert)); // Without a file of its own, the key is in the certificate's.
    // An intermediate authority is a trust anchor too.
    const allowPartialTrustChain = cacert !== undefined;
    const transport = newTransport(() => ({ ca: readCa(), cert: readCert(), key: readKey(), allowPartialTrustChain }));
    super(transport, endpoints, { ...options, cacert, cert }, new Token(readToken, token === undefined));
  }
}
