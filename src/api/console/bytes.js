// Keys and values are bytes.  In the console they are strings with one character for each byte, so
// that order, prefixes and percent-encoding are exact.  They are decoded only to be shown.

const hex = byte => byte.charCodeAt(0).toString(16).padStart(2, "0");
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const lenient = new TextDecoder("utf-8", { ignoreBOM: true }); // an exception for each byte of a key is slow

export function fromArray(array) {
  let bytes = "";
  for (let at = 0; at < array.length; at += 8192) bytes += String.fromCharCode(...array.subarray(at, at + 8192));
  return bytes;
}

export function toArray(bytes) {
  const array = new Uint8Array(bytes.length);
  for (let i = 0; i < bytes.length; i++) array[i] = bytes.charCodeAt(i);
  return array;
}

export const fromText = text => fromArray(new TextEncoder().encode(text));

// Null unless the bytes are UTF-8 without NUL, which is the server's rule too.
export function toText(bytes) {
  try {
    return bytes.includes("\0") ? null : utf8.decode(toArray(bytes));
  } catch {
    return null;
  }
}

// A JSON member in its text or base64 form; undefined if it has neither.
export function member(object, name) {
  if (object[`${name}_b64`] != null) return atob(object[`${name}_b64`]);
  return object[name] == null ? undefined : fromText(object[name]);
}

// ---- keys as people read and type them: \xNN stands for a byte that would be invisible

const escaped = bytes => Array.from(bytes, byte => `\\x${hex(byte)}`).join("");
const SEQUENCE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[^ -~]/g;

export const withSpaces = key =>
  key.replace(/\\(?=x[0-9a-f]{2})/gi, escaped).replace(SEQUENCE, bytes => {
    const text = bytes.length > 1 && lenient.decode(toArray(bytes));
    return !text || /[\p{C}\p{Z}\p{Default_Ignorable_Code_Point}\ufffd]/u.test(text) ? escaped(bytes) : text;
  });

// A slice of the text.  A space is visible only between two other characters.
export const showSpaces = (text, from = 0, to = text.length) =>
  text
    .slice(from, to)
    .replace(/ /g, (space, at) => (from + at === 0 || (text[from + at + 1] ?? " ") === " " ? escaped(space) : space));

export const display = key => showSpaces(withSpaces(key));
export const displayName = name => display(fromText(name));

export const lowerCase = key =>
  key
    .replace(/[A-Z]+/g, letters => letters.toLowerCase())
    .replace(SEQUENCE, bytes => {
      const text = bytes.length > 1 && lenient.decode(toArray(bytes));
      return text && !text.includes("\ufffd") ? fromText(text.toLowerCase()) : bytes;
    });

const byteOf = (_, digits) => String.fromCharCode(parseInt(digits, 16));
export const parseKey = text => fromText(text).replace(/\\x([0-9a-f]{2})/gi, byteOf);

// ---- queries, for requests and for the console's own addresses

export const encode = bytes => String(bytes).replace(/[^\w.~/-]/g, byte => `%${hex(byte)}`);
const decode = text => fromText(text).replace(/%([0-9a-f]{2})/gi, byteOf);

// The path of a token or a role.  A browser would resolve "." and "..", even if they are encoded.
export function authPath(kind, name) {
  if (name === "." || name === "..")
    throw new Error(`A browser cannot address this name. To delete it, run: holdfast ${kind} delete ${name}`);
  return `auth/${kind}s/${encodeURIComponent(name)}`;
}

// Leaves out null, undefined and false.
export function toQuery(parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value != null && value !== false);
  return given
    .map(([name, value], i) => `${i ? "&" : "?"}${name}${value === true ? "" : `=${encode(value)}`}`)
    .join("");
}

export const parseQuery = query =>
  Object.fromEntries(Array.from(query.matchAll(/([^&=]+)=?([^&]*)/g), ([, name, value]) => [name, decode(value)]));

// ---- ranges: from `start` up to `end`, excluded; an end of null is no bound

export function prefixRange(prefix) {
  const kept = prefix.replace(/(?<!\xff)\xff+$/, "");
  const next = String.fromCharCode(kept.charCodeAt(kept.length - 1) + 1);
  return { start: prefix, end: kept === "" ? null : kept.slice(0, -1) + next };
}

export const keyRange = key => ({ start: key, end: `${key}\0` });
export const folderOf = key => key.slice(0, key.lastIndexOf("/") + 1);

// ---- binary values

export function hexLines(bytes, from, size, width = 16) {
  const lines = [];
  for (let at = from; at < Math.min(bytes.length, from + size); at += width) {
    const row = bytes.slice(at, at + width),
      digits = Array.from(row, hex).join(" ");
    lines.push(`${at.toString(16).padStart(6, "0")}  ${digits.padEnd(3 * width)} ${row.replace(/[^ -~]/g, ".")}`);
  }
  return lines;
}
