// Keys that contain a text.  No index has that order, so the search reads the names, in bounded steps.
import { allowedParts } from "./access.js";
import { get } from "./api.js";
import { display, folderOf, member, prefixRange } from "./bytes.js";
import { $, address, button, counted, failureNote, h, icon, render } from "./dom.js";

const STEP_KEYS = 50_000, STEP_MATCHES = 100;

async function* readableKeys(signal) {
  for (const part of allowedParts("read", prefixRange(""))) {
    let page;
    do {
      page = await get("kv", { ...part, keys_only: true, cursor: page?.cursor }, signal);
      yield* page.kvs.map(item => member(item, "key"));
    } while (page.more);
  }
}

// Null unless the name matches.  The search field begins with the open folder, so the rest of the
// text may be anywhere below that: "/config/pool" finds "/config/db/pool".
function highlight(name, text) {
  const folder = folderOf(text.slice(0, -1)), word = text.slice(folder.length), lower = name.toLowerCase();
  const from = lower.indexOf(folder), at = lower.indexOf(word, from + folder.length), end = at + word.length;
  return from < 0 || at < 0 ? null : [name.slice(0, at), h("mark", {}, name.slice(at, end)), name.slice(end)];
}

// Leaves out the keys that begin with the text, because the list above has those.
export function showMatches(place, signal, isSelected) {
  const text = display(place.prefix).toLowerCase();
  const keys = readableKeys(signal), matches = [];
  let searched = 0;
  const entry = key => h("li", { "data-id": key },
    h("a.entry", { href: address("keys", { ...place, key }), title: display(key), "aria-current": isSelected(key) && "true" },
      icon("key"), h("span.mono", {}, highlight(display(key), text))));
  const show = (...state) => signal.aborted || render($("matches"),
    h("div.bar", {}, h("span", {}, "Elsewhere in the name"), state), h("ul.deletion", {}, matches.map(entry)));

  async function step() {
    const searchedMax = searched + STEP_KEYS, matchesMax = matches.length + STEP_MATCHES;
    let key;
    try {
      for (; searched < searchedMax && matches.length < matchesMax && (key = (await keys.next()).value); searched++)
        if (!key.startsWith(place.prefix) && highlight(display(key), text)) matches.push(key);
      show(h("span.faint", {}, `${matches.length} of ${key ? "the first " : ""}${counted(searched, "key")}`),
        key && button("", "Search further", step));
    } catch (failure) {
      show(failureNote(failure));
    }
  }
  show(h("span.faint", {}, "Searching …"));
  step();
}
