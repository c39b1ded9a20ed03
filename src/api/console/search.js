// Keys that contain a text, or match a pattern.  No index has that order, so the search reads the names,
// in bounded steps.  The node itself can test a pattern, and then sends only the names that match.
import { allowedParts } from "./access.js";
import { get } from "./api.js";
import { display, folderOf, member, prefixRange } from "./bytes.js";
import { $, address, button, counted, failureNote, h, icon, render } from "./dom.js";

const STEP_KEYS = 50_000,
  STEP_MATCHES = 100;

// The prefix that all keys have which match `pattern`.
export const literalStart = pattern => pattern.match(/^[^*\\]*/)[0];

// The pattern for a text in the search field, or undefined if the text has no star.
// A pattern that ends in "/" names folders, so it finds the keys in them.
export const patternOf = typed => (!typed.includes("*") ? undefined : typed.endsWith("/") ? `${typed}**` : typed);

// `match` is a pattern, or undefined for all keys.
async function* readableKeys(match, signal) {
  for (const part of allowedParts("read", prefixRange(literalStart(match ?? "")))) {
    let page;
    do {
      page = await get("kv", { ...part, match, keys_only: true, cursor: page?.cursor }, signal);
      yield* page.kvs.map(item => member(item, "key"));
    } while (page.more);
  }
}

// Null unless the name matches.  The search field begins with the open folder, so the rest of the
// text may be anywhere below that: "/config/pool" finds "/config/db/pool".
function highlight(name, text) {
  const folder = folderOf(text.slice(0, -1)),
    word = text.slice(folder.length),
    lower = name.toLowerCase();
  const from = lower.indexOf(folder),
    at = lower.indexOf(word, from + folder.length),
    end = at + word.length;
  return from < 0 || at < 0 ? null : [name.slice(0, at), h("mark", {}, name.slice(at, end)), name.slice(end)];
}

// A search has the `keys` to examine, a `label` for each that is null unless the key is wanted, and its texts.
// This one leaves out the keys that begin with the text, because the list above has those.
function textSearch(typed, signal) {
  const text = display(typed).toLowerCase();
  return {
    title: "Elsewhere in the name",
    keys: readableKeys(undefined, signal),
    label: key => (key.startsWith(typed) ? null : highlight(display(key), text)),
    summary: (found, searched, more) => `${found} of ${more ? "the first " : ""}${counted(searched, "key")}`,
  };
}

const patternSearch = (typed, signal) => ({
  title: "Keys that match the pattern",
  keys: readableKeys(patternOf(typed), signal),
  label: display,
  summary: (found, _, more) => `${more ? "the first " : ""}${counted(found, "key")}`,
});

export function showMatches(place, signal, isSelected) {
  const { title, keys, label, summary } = (patternOf(place.prefix) ? patternSearch : textSearch)(place.prefix, signal);
  const matches = [];
  let searched = 0;
  const entry = key =>
    h(
      "li",
      { "data-id": key },
      h(
        "a.entry",
        { href: address("keys", { ...place, key }), title: display(key), "aria-current": isSelected(key) && "true" },
        icon("key"),
        h("span.mono", {}, label(key)),
      ),
    );
  const show = (...state) =>
    signal.aborted ||
    render($("matches"), h("div.bar", {}, h("span", {}, title), state), h("ul.deletion", {}, matches.map(entry)));

  async function step() {
    const searchedMax = searched + STEP_KEYS,
      matchesMax = matches.length + STEP_MATCHES;
    let key;
    try {
      for (; searched < searchedMax && matches.length < matchesMax && (key = (await keys.next()).value); searched++)
        if (label(key)) matches.push(key);
      show(
        h("span.faint", {}, summary(matches.length, searched, key !== undefined)),
        key && button("", "Search further", step),
      );
    } catch (failure) {
      show(failureNote(failure));
    }
  }
  show(h("span.faint", {}, "Searching …"));
  step();
}
