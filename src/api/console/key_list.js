// The list of keys under a prefix, one page at a time, with "/" as the separator of folders.
import { ACCESS_NAMES, allowedParts, may, ownPermissions } from "./access.js";
import { get, live } from "./api.js";
import { display, folderOf, keyRange, member, parseKey, prefixRange } from "./bytes.js";
import { $, address, badge, counted, empty, failureNote, folderPath, h, icon, render, size, table, unseen } from "./dom.js";
import { newKey } from "./editor.js";
import { showDeleted } from "./history.js";
import { showKey } from "./key_details.js";
import { showMatches } from "./search.js";

const PAGE = 100;

// Adds the folders and keys of a range to `found`, until it has more than a page.  A folder costs
// at most two requests, however many keys it has.  Returns the revision of the first response.
async function scan(found, { start, end }, folder, descending, signal) {
  let revision;
  while (found.length <= PAGE && start !== null && (end === null || start < end)) {
    const order = descending ? "desc" : null;
    const page = await get("kv", { start, end, order, keys_only: true, limit: PAGE + 1 }, signal);
    revision ??= page.revision;
    for (const item of page.kvs) {
      const key = member(item, "key"), slash = key.indexOf("/", folder.length);
      const entry = slash < 0 ? { ...item, path: key } : { path: key.slice(0, slash + 1), isFolder: true, keys: 0 };
      if (found.at(-1)?.path !== entry.path) found.push(entry);
      if (entry.isFolder) found.at(-1).keys++;
    }
    if (!page.more) break;
    if (page.kvs.length === 0) { // many keys were just deleted: only the cursor gets past them
      let next = page;
      while (next.more && next.kvs.length === 0)
        next = await get("kv", { start, end, order, keys_only: true, limit: 1, cursor: next.cursor }, signal);
      if (next.kvs.length === 0) break;
      const first = keyRange(member(next.kvs[0], "key"));
      [start, end] = descending ? [start, first.end] : [first.start, end];
      continue;
    }
    const last = found.at(-1), passed = (last.isFolder ? prefixRange : keyRange)(last.path);
    if (last.isFolder) { // the page may have ended inside it
      const key = member(page.kvs.at(-1), "key"), rest = descending ? { start, end: key } : { start: key, end };
      const { count } = await get("kv", { ...rest, prefix: last.path, count_only: true }, signal);
      last.keys += descending ? count : count - 1;
    }
    [start, end] = descending ? [start, passed.start] : [passed.end, end];
  }
  return revision;
}

// The page that begins at `from`, or ends in front of `before`.
async function readPage({ prefix, from, before }, signal) {
  const whole = prefixRange(prefix), descending = before !== undefined, found = [], revisions = [];
  const inside = key => key?.startsWith(prefix) ? key : undefined;
  const parts = allowedParts("read", { start: inside(from) ?? whole.start, end: inside(before) ?? whole.end });
  for (const part of descending ? parts.reverse() : parts)
    revisions.push(await scan(found, part, folderOf(prefix), descending, signal));
  const entries = found.slice(0, PAGE), beyond = found[PAGE]?.path;
  if (descending) entries.reverse();
  return {
    entries,
    revision: revisions[0],
    previous: descending ? beyond && entries[0].path : from,
    next: descending ? before : beyond,
  };
}

let selected; // the key that is shown beside the list
const isSelected = key => key === selected;

function row(entry, place, changedAfter) {
  const name = display(entry.path.slice(folderOf(place.prefix).length)) || "(the folder's own key)";
  const href = address("keys", entry.isFolder ? { prefix: entry.path } : { ...place, prefix: place.prefix || null, key: entry.path });
  const link = h("a.entry", { href, title: name, "aria-current": isSelected(entry.path) && "true" },
    icon(entry.isFolder ? "folder" : "key"), h("span.mono", {}, name),
    entry.lease && badge("warn", icon("clock"), "TTL", unseen(": this key expires")));
  return h("tr", { "data-id": entry.path, class: entry.revision > changedAfter && "changed" }, h("td", {}, link),
    h("td.number", {}, entry.isFolder ? counted(entry.keys, "key") : size(entry.value_size)),
    h("td.number.wide", {}, entry.version), h("td.number.wide", {}, entry.revision));
}

function nothing({ prefix, find }, parts) {
  if (find) return h("p.note.faint", {}, parts.length > 0 ? "No key" : "No key that you may read", " begins with ", h("span.mono", {}, display(prefix)), ".");
  if (parts.length === 0) return empty("lock", "No access", "Your token may not read keys here.");
  return empty("key", "No keys", prefix ? ["No key begins with ", h("span.mono", {}, display(prefix)), "."]
    : "Keys appear here as soon as they are written.");
}

function showList(place, signal) {
  const parts = allowedParts("read", prefixRange(place.prefix));
  const turn = (text, to) => h("a.button", { href: address("keys", { prefix: place.prefix || null, ...to }) }, text);
  let seen = Infinity;
  live(signal, async () => {
    const page = await readPage(place, signal), changedAfter = seen;
    const counts = await Promise.all(parts.map(part => get("kv", { ...part, count_only: true }, signal)));
    signal.throwIfAborted();
    seen = page.revision;
    render($("list"), page.entries.length === 0 ? nothing(place, parts)
      : table(["Name", "Size.number", "Version.number.wide", "Revision.number.wide"],
        page.entries.map(entry => row(entry, place, changedAfter))));
    render($("count"), !(place.find && page.entries.length === 0) && counted(counts.reduce((sum, { count }) => sum + count, 0), "key"));
    render($("pages"), page.previous && turn("Previous", { before: page.previous }), page.next && turn("Next", { from: page.next }));
    return parts.length === 1 && page.revision ? { range: parts[0], revision: page.revision } : {};
  }, failure => render($("list"), failureNote(failure)));
}

// ---- around the list

function showPath(view, prefix) {
  render($("path"), folderPath(view, "All keys", prefix));
  render($("tabs"), [["keys", "Current"], ["deleted", "Deleted"]].map(([name, text]) =>
    h("a", { href: address(name, { prefix: prefix || null }), "aria-current": name === view && "true" }, text)));
}

function showPermissions() {
  const limited = !may("read", prefixRange(""));
  render($("permissions"), limited && ownPermissions().map(({ key, prefix, range, name, access }) => {
    const to = key != null ? { prefix: folderOf(key) || null, key } : prefix != null ? { prefix } : { from: range.start };
    return h("li", {}, h("a", { href: address("keys", to) }, h("span.mono", {}, name),
      h("span.faint", {}, ACCESS_NAMES[access])));
  }));
  $("permissions").hidden = !limited;
}

let timer = 0;

// Typing narrows the list, and finds the text inside other keys.  Enter also opens the key of that name, if there is or was one.
function connectSearch(view) {
  const input = $("find-key"), search = text => text ? { prefix: text, find: view === "keys" } : {};
  input.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      if (document.activeElement === input) location.replace(address(view, search(parseKey(input.value))));
    }, 250);
  };
  $("find").onsubmit = async event => {
    event.preventDefault();
    clearTimeout(timer);
    const key = parseKey(input.value), isKey = key !== "" && !key.endsWith("/") && may("read", keyRange(key));
    const exists = isKey && await get("history", { key, limit: 1, keys_only: true }).then(({ count }) => count > 0, () => false);
    location.hash = address(view, exists ? { prefix: folderOf(key) || null, key } : search(key));
    if (exists) input.blur();
  };
}

let list = null; // { id, controller }: it keeps running while only the selected key changes

export function leaveKeys() {
  list?.controller.abort();
  list = null;
}

// `view` is "keys" or "deleted".
export function showKeys(view, { prefix = "", from, before, find, key }, signal) {
  const place = { prefix, from, before, find: find !== undefined && prefix !== "" }, here = address(view, { ...place, prefix: prefix || null });
  const closed = selected, isTyping = document.activeElement === $("find-key");
  selected = key || undefined;
  if (list?.id !== here) {
    leaveKeys();
    list = { id: here, controller: new AbortController() };
    for (const id of ["list", "count", "pages", "matches"]) render($(id));
    showPath(view, prefix);
    showPermissions();
    connectSearch(view);
    (view === "keys" ? showList : showDeleted)(place, list.controller.signal, isSelected);
    if (place.find) showMatches(place, list.controller.signal, isSelected);
  }
  if (!isTyping || selected) $("find-key").value = display(prefix);
  const [writable] = allowedParts("write", prefixRange(folderOf(prefix)));
  Object.assign($("new-key"), { hidden: !writable, onclick: () => newKey(writable.start) });
  $("key").hidden = !selected;
  for (const link of $("browser").querySelectorAll("a.entry")) {
    const { id } = link.closest("[data-id]").dataset;
    link.ariaCurrent = isSelected(id) ? "true" : null;
    if (id === closed && !selected && !isTyping) link.focus();
  }
  if (selected) showKey(selected, here, signal);
}
