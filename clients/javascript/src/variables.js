// The client's environment variables in Node.js.  src/base/config/variables.h has the rule for a misspelt one.
import { env } from "node:process";

const PREFIX = "HOLDFAST_";
const NAMES = ["ENDPOINTS", "TOKEN", "TOKEN_FILE", "CACERT", "CERT", "KEY"];
const LONG_NAME_MIN = 5;

/**
 * @param {string} name
 * @returns {string | undefined}
 */
export const variable = name => env[PREFIX + name]?.trimEnd() || undefined;

/** @param {string} name */
const lettersOf = name => name.toUpperCase().replace(/[-_]/g, "").replace(/PATH$/, "FILE");

/**
 * @param {string} given
 * @param {string} known
 */
function isNear(given, known) {
  if (given === `${known}FILE` || given === `${known}ENABLED`) return true;
  if (known.length < LONG_NAME_MIN && [...given].sort().join() !== [...known].sort().join()) return false;
  while (given && given[0] === known[0]) [given, known] = [given.slice(1), known.slice(1)];
  const oneLess = given.slice(1),
    swapped = given.charAt(1) + given.charAt(0) + given.slice(2);
  return [oneLess, swapped].includes(known) || [oneLess, given].includes(known.slice(1));
}

export function checkVariableNames() {
  for (const given of Object.keys(env).filter(name => name.toUpperCase().startsWith(PREFIX))) {
    const letters = lettersOf(given.slice(PREFIX.length));
    const meant =
      NAMES.find(name => letters === lettersOf(name)) ?? NAMES.find(name => isNear(letters, lettersOf(name)));
    if (meant && given !== PREFIX + meant && !env[PREFIX + meant])
      throw new TypeError(`the variable ${given} has no effect: name it ${PREFIX}${meant}`);
  }
}
