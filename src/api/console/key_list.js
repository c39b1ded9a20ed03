// The list of keys under a prefix, one page at a time, with "/" as the separator of folders.
import { ACCESS_NAMES, allowedParts, may, mayChange, ownPermissions } from "./access.js";
import { get, live } from "./api.js";
import { display, folderOf, fromText, keyRange, member, parseKey, prefixRange } from "./bytes.js";
import { showDeleted } from "./deleted.js";
import {
  $,
  address,
  badge,
  button,
  counted,
  empty,
  failureNote,
  folderPath,
  h,
  icon,
  render,
  size,
  table,
  unseen,
} from "./dom.js";
import { newKey } from "./editor.js";
import { showKey } from "./key_details.js";
import { showMatches } from "./search.js";
import { deleteKeys } from "./undo.js";

const PAGE = 100;

const countKeys = async (prefix, signal) =>
  (
    await Promise.all(
      allowedParts("read", prefixRange(prefix)).map(part => get("kv", { ...part, count_only: true }, signal)),
    )
  ).reduce((sum, { count }) => sum + count, 0);

// The page that begins at `from`, or ends in front of `before`.
async function readPage({ prefix, from, before }, signal) {
  const whole = prefixRange(prefix),
    descending = before !== undefined,
    found = [];
  const inside = key => (key?.startsWith(prefix) ? key : undefined);
  const range = { start: inside(from) ?? whole.start, end: inside(before) ?? whole.end };
  const query = {
    ...range,
    prefix,
    delimiter: "/",
    order: descending ? "desc" : null,
    keys_only: true,
    limit: PAGE + 1,
  };
  let page = { more: allowedParts("read", range).length > 0 };
  while (page.more && found.length <= PAGE) {
    page = await get("kv", { ...query, cursor: page.cursor }, signal);
    const folders = [...page.prefixes.map(fromText), ...(page.prefixes_b64 ?? []).map(text => atob(text))];
    found.push(
      ...page.kvs.map(item => ({ ...item, path: member(item, "key") })),
      ...folders.map(path => ({ path, isFolder: true })),
    );
  }
  found.sort((a, b) => (a.path < b.path === descending ? 1 : -1));
  const entries = found.slice(0, PAGE),
    beyond = found[PAGE]?.path;
  await Promise.all(
    entries
      .filter(entry => entry.isFolder)
      .map(async entry => {
        entry.keys = await countKeys(entry.path, signal);
      }),
  );
  if (descending) entries.reverse();
  return {
    entries,
    revision: page.revision,
    previous: descending ? beyond && entries[0].path : from,
    next: descending ? before : beyond,
  };
}

let selected; // the key that is shown next to the list
const isSelected = key => key === selected;

function row(entry, place, changedAfter) {
  const name = display(entry.path.slice(folderOf(place.prefix).length)) || "(the folder's own key)";
  const href = address(
    "keys",
    entry.isFolder ? { prefix: entry.path } : { ...place, prefix: place.prefix || null, key: entry.path },
  );
  const link = h(
    "a.entry",
    { href, title: name, "aria-current": isSelected(entry.path) && "true" },
    icon(entry.isFolder ? "folder" : "key"),
    h("span.mono", {}, name),
    entry.lease && badge("warn", icon("clock"), "TTL", unseen(": this key expires")),
  );
  return h(
    "tr",
    { "data-id": entry.path, class: entry.revision > changedAfter && "changed" },
    h("td", {}, link),
    h("td.number", {}, entry.isFolder ? counted(entry.keys, "key") : size(entry.value_size)),
    h("td.number.wide", {}, entry.version),
    h("td.number.wide", {}, entry.revision),
  );
}

function nothing({ prefix, find }, parts) {
  if (find)
    return h(
      "p.note.faint",
      {},
      parts.length > 0 ? "No key" : "No key that you may read",
      " begins with ",
      h("span.mono", {}, display(prefix)),
      ".",
    );
  if (parts.length === 0) return empty("lock", "No access", "Your token may not read keys here.");
  return empty(
    "key",
    "No keys",
    prefix
      ? ["No key begins with ", h("span.mono", {}, display(prefix)), "."]
      : "Keys appear here as soon as they are written.",
  );
}

function showList(place, signal) {
  const parts = allowedParts("read", prefixRange(place.prefix));
  const turn = (text, to) => h("a.button", { href: address("keys", { prefix: place.prefix || null, ...to }) }, text);
  const isDeletable = place.prefix.endsWith("/") && mayChange(prefixRange(place.prefix));
  let seen = Infinity;
  live(
    signal,
    async () => {
      const page = await readPage(place, signal),
        changedAfter = seen;
      const count = await countKeys(place.prefix, signal);
      signal.throwIfAborted();
      seen = page.revision;
      render(
        $("list"),
        page.entries.length === 0
          ? nothing(place, parts)
          : table(
              ["Name", "Size.number", "Version.number.wide", "Revision.number.wide"],
              page.entries.map(entry => row(entry, place, changedAfter)),
            ),
      );
      render(
        $("folder-actions"),
        count > 0 && isDeletable && button(".danger", "Delete folder", () => deleteKeys({ prefix: place.prefix })),
      );
      render($("count"), !(place.find && page.entries.length === 0) && counted(count, "key"));
      render(
        $("pages"),
        page.previous && turn("Previous", { before: page.previous }),
        page.next && turn("Next", { from: page.next }),
      );
      return parts.length === 1 && page.revision ? { range: parts[0], revision: page.revision } : {};
    },
    failure => render($("list"), failureNote(failure)),
  );
}

// ---- around the list

function showPath(view, prefix) {
  render($("path"), folderPath(view, "All keys", prefix));
  render(
    $("tabs"),
    [
      ["keys", "Current"],
      ["deleted", "Deleted"],
    ].map(([name, text]) =>
      h("a", { href: address(name, { prefix: prefix || null }), "aria-current": name === view && "true" }, text),
    ),
  );
}

function showPermissions() {
  const limited = !may("read", prefixRange(""));
  render(
    $("permissions"),
    limited &&
      ownPermissions().map(({ key, prefix, range, name, access }) => {
        const to =
          key != null ? { prefix: folderOf(key) || null, key } : prefix != null ? { prefix } : { from: range.start };
        return h(
          "li",
          {},
          h("a", { href: address("keys", to) }, h("span.mono", {}, name), h("span.faint", {}, ACCESS_NAMES[access])),
        );
      }),
  );
  $("permissions").hidden = !limited;
}

let timer = 0;

// Typing narrows the list, and finds the text inside other keys, or the keys that match it if it has a star.
// Enter also opens the key of that name, if there is or was one.
function connectSearch(view) {
  const input = $("find-key"),
    search = text => (text ? { prefix: text, find: true } : {});
  input.oninput = () => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      if (document.activeElement === input) location.replace(address(view, search(parseKey(input.value))));
    }, 250);
  };
  $("find").onsubmit = async event => {
    event.preventDefault();
    clearTimeout(timer);
    const key = parseKey(input.value),
      isKey = key !== "" && !key.endsWith("/") && may("read", keyRange(key));
    const exists =
      isKey &&
      (await get("history", { key, limit: 1, keys_only: true }).then(
        ({ count }) => count > 0,
        () => false,
      ));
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
  const place = { prefix, from, before, find: find !== undefined && prefix !== "" },
    here = address(view, { ...place, prefix: prefix || null });
  const closed = selected,
    isTyping = document.activeElement === $("find-key");
  selected = key || undefined;
  if (list?.id !== here) {
    leaveKeys();
    list = { id: here, controller: new AbortController() };
    for (const id of ["list", "count", "pages", "matches", "folder-actions"]) render($(id));
    showPath(view, prefix);
    showPermissions();
    connectSearch(view);
    (view === "keys" ? showList : showDeleted)(place, list.controller.signal, isSelected);
    if (view === "keys" && place.find) showMatches(place, list.controller.signal, isSelected);
  }
  if (!isTyping || selected) $("find-key").value = display(prefix);
  const [writable] = allowedParts("write", prefixRange(folderOf(prefix)));
  Object.assign($("new-key"), { hidden: !writable, onclick: () => newKey(writable.start) });
  $("key").hidden = !selected;
  $("pattern-hint").hidden = !prefix.includes("*");
  for (const link of $("browser").querySelectorAll("a.entry")) {
    const { id } = link.closest("[data-id]").dataset;
    link.ariaCurrent = isSelected(id) ? "true" : null;
    if (id === closed && !selected && !isTyping) link.focus();
  }
  if (selected) showKey(selected, here, signal);
}
