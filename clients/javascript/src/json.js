// JSON with exact 64-bit integers.  JSON.parse rounds integers above 2^53, and JSON.stringify refuses
// a bigint.

// 2^53 has 16 digits, so a response without such a number needs no special care.
const LONG_NUMBER = /[:,[]\s*-?\d{16}/;
const ESCAPE_QUOTE_OR_NUMBER = /\\.|"|-?\d[\d.eE+-]*/g;

/**
 * Parses JSON.  An integer becomes a bigint if a number would round it.
 * @param {string} text
 * @returns {any}
 */
export function parseJson(text) {
  if (!LONG_NUMBER.test(text)) return JSON.parse(text);
  // Each large integer passes through JSON.parse as a string that begins with NUL.  No string of a
  // node can be mistaken for one, because nodes send data with NUL in base64.
  let inString = false;
  const marked = text.replace(ESCAPE_QUOTE_OR_NUMBER, token => {
    if (token === '"') inString = !inString;
    const isLarge = !inString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
    return isLarge ? `"\\u0000${token}"` : token;
  });
  return JSON.parse(marked, (_, value) =>
    typeof value === "string" && value[0] === "\0" ? BigInt(value.slice(1)) : value,
  );
}

/**
 * Like JSON.stringify, but writes a bigint as a JSON number.
 * @param {any} value
 * @returns {string}
 */
export function stringifyJson(value) {
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(stringifyJson).join(",")}]`;
  if (typeof value !== "object" || value === null || "toJSON" in value) return JSON.stringify(value) ?? "null";
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${stringifyJson(member)}`).join(",")}}`;
}
