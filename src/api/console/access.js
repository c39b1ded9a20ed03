// What the signed-in identity may do, from GET /auth/whoami.  The server enforces it; the console
// uses it to ask only for keys that it may read, and to show only the buttons that would work.
import { isStale } from "./api.js";
import { display, keyRange, member, prefixRange } from "./bytes.js";

let permissions = [],
  areas = [];

export const ACCESS_NAMES = { read: "read only", write: "read and write", "write-only": "write only" };

export function parsePermission(permission) {
  const [key, prefix, start, end] = ["key", "prefix", "start", "end"].map(name => member(permission, name)),
    { access } = permission;
  const range = key != null ? keyRange(key) : start != null ? { start, end: end || null } : prefixRange(prefix ?? "");
  const name = start != null ? `${display(start)} … ${display(end ?? "")}` : display(key ?? prefix ?? "") || "all keys";
  return { key, prefix, range, name, access, read: access !== "write-only", write: access !== "read" };
}

export function setPermissions(granted) {
  areas = granted.flatMap(permission => permission.admin ?? []);
  permissions = granted
    .filter(permission => permission.access)
    .map(parsePermission)
    .sort((a, b) => (a.range.start > b.range.start) - (a.range.start < b.range.start));
}

export const ownPermissions = () => permissions;
export const mayAdminister = area => areas.includes(area) || areas.includes("all");

const endsBefore = (a, b) => a !== null && (b === null || a < b);

// The parts of a range with this access ("read" or "write"), in order, and merged where they touch.
export function allowedParts(access, within) {
  const parts = [];
  if (access === "write" && isStale()) return parts;
  for (const { range } of permissions.filter(permission => permission[access])) {
    const start = range.start > within.start ? range.start : within.start;
    const end = endsBefore(range.end, within.end) ? range.end : within.end;
    const last = parts.at(-1);
    if (!endsBefore(start, end)) continue;
    if (!last || endsBefore(last.end, start)) parts.push({ start, end });
    else if (endsBefore(last.end, end)) last.end = end;
  }
  return parts;
}

export function may(access, range) {
  const [first] = allowedParts(access, range);
  return first?.start === range.start && first.end === range.end;
}

// Conditional writes and reverts need both.
export const mayChange = range => may("read", range) && may("write", range);
export const changeableParts = within => allowedParts("read", within).flatMap(part => allowedParts("write", part));
