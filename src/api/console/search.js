// Keys that contain a text, or match a pattern, in any case.  No index has that order, so the search
// reads the names, in bounded steps.
import { allowedParts } from "./access.js";
import { get, live } from "./api.js";
import { display, folderOf, lowerCase, member, prefixRange, showSpaces, withSpaces } from "./bytes.js";
import { $, address, button, counted, failureNote, h, icon, number, render } from "./dom.js";

const STEP_KEYS = 50_000,
  STEP_MATCHES = 100;

// The prefix that all keys have which match `pattern`.
export const literalStart = pattern => pattern.match(/^[^*\\]*/)[0];

// The pattern for a text in the search field, or undefined if the text has no star.
// A pattern that ends in "/" names folders, so it finds the keys in them.
export const patternOf = typed => (!typed.includes("*") ? undefined : typed.endsWith("/") ? `${typed}**` : typed);

// The patterns of holdfast-api(7), but in any case.  A regular expression could backtrack for hours.
function patternTest(pattern) {
  const parts = lowerCase(pattern).match(/\*+|\\[^]|[^*\\]+/g);
  return key => {
    const name = lowerCase(key);
    let ends = [0]; // where the parts so far can end in the name, ascending
    for (const part of parts) {
      const text = part.replace(/^\\/, ""),
        next = [];
      for (let at of ends) {
        if (part[0] !== "*") {
          if (name.startsWith(text, at)) next.push(at + text.length);
        } else if (!(at <= next.at(-1))) {
          for (next.push(at); at < name.length && (part !== "*" || name[at] !== "/"); ) next.push(++at);
        }
      }
      ends = next;
    }
    return ends.at(-1) === name.length;
  };
}

// Where the text is in the key as it is shown, or null.  The search field begins with the open
// folder, so the rest of the text may be anywhere below that: "/config/pool" finds "/config/db/pool".
function textFinder(typed) {
  const text = withSpaces(typed).toLowerCase(),
    folder = folderOf(text.slice(0, -1)),
    word = text.slice(folder.length);
  return key => {
    const name = withSpaces(key).toLowerCase(),
      from = name.indexOf(folder),
      at = name.indexOf(word, from + folder.length);
    return from < 0 || at < 0 ? null : [at, at + word.length];
  };
}

// A function that tests a key against the text in the search field.
export const searchTest = typed => (patternOf(typed) ? patternTest(patternOf(typed)) : textFinder(typed));

// The first way to write `stem` that is sorted after `key`, or undefined.  `stem` is ASCII in lower case.
export function nextSpelling(key, stem) {
  let same = 0;
  while (same < stem.length && lowerCase(key[same] ?? "") === stem[same]) same++;
  for (let at = Math.min(same, stem.length - 1); at >= 0; at--)
    for (const letter of [stem[at].toUpperCase(), stem[at]])
      if (letter > (key[at] ?? "")) return key.slice(0, at) + letter + stem.slice(at + 1).toUpperCase();
}

// The keys that begin with `stem` in any case, and at most a page of others after each spelling.
async function* readableKeys(stem, signal) {
  for (let { start, end } of allowedParts("read", { start: stem.toUpperCase(), end: prefixRange(stem).end })) {
    for (let cursor; start !== undefined && (end === null || start < end); ) {
      const page = await get("kv", { start, end, keys_only: true, cursor }, signal),
        keys = page.kvs.map(item => member(item, "key"));
      yield* keys;
      if (!page.more) break;
      if (keys.length === 0 || lowerCase(keys.at(-1)).startsWith(stem)) cursor = page.cursor;
      else [start, cursor] = [nextSpelling(keys.at(-1), stem), undefined];
    }
  }
}

// A search has the `stem` of its keys, a test, a `label` for each key that passes, and its texts.
// This one leaves out the keys that begin with the text, because the list above has those.
function textSearch(typed) {
  const find = textFinder(typed);
  return {
    title: "Elsewhere in the name",
    stem: "",
    isWanted: key => !key.startsWith(typed) && find(key),
    label(key) {
      const [at, end] = find(key),
        part = (...range) => showSpaces(withSpaces(key), ...range);
      return [part(0, at), h("mark", {}, part(at, end)), part(end)];
    },
    summary: (found, searched, more) => `${found} of ${more ? "the first " : ""}${counted(searched, "key")}`,
  };
}

const patternSearch = typed => ({
  title: "Keys that match the pattern",
  stem: lowerCase(literalStart(typed).match(/^[\0-\x7f]*/)[0]),
  isWanted: searchTest(typed),
  label: display,
  summary: (found, searched, more) => `${counted(found, "key")}${more ? ` among the first ${number(searched)}` : ""}`,
});

export function showMatches(place, signal, isSelected) {
  const { title, stem, isWanted, label, summary } = (patternOf(place.prefix) ? patternSearch : textSearch)(
    place.prefix,
  );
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
  const show = (matches, ...state) =>
    signal.aborted ||
    render($("matches"), h("div.bar", {}, h("span", {}, title), state), h("ul.deletion", {}, matches.map(entry)));

  async function step(scan) {
    const searchedMax = scan.searched + STEP_KEYS,
      matchesMax = scan.matches.length + STEP_MATCHES;
    while (scan.searched < searchedMax && scan.matches.length < matchesMax) {
      const { value: key, done } = await scan.keys.next();
      if (done) return (scan.more = false);
      if (isWanted(key)) scan.matches.push(key);
      scan.searched++;
    }
    scan.steps++;
  }

  let steps = 1,
    shown; // a scan that can be continued
  // Polls, because a third watch would leave the browser too few connections.
  async function update(isFurther) {
    const [part] = allowedParts("read", prefixRange(""));
    const { revision } = part ? await get("kv", { ...part, limit: 1, keys_only: true }, signal) : {};
    const scan =
      shown && (isFurther || shown.revision === revision)
        ? shown
        : { revision, keys: readableKeys(stem, signal), matches: [], searched: 0, steps: 0, more: true };
    shown = null;
    if (isFurther) steps++;
    while (scan.more && scan.steps < steps) await step(scan);
    shown = scan;
    show(
      scan.matches,
      h("span.faint", {}, summary(scan.matches.length, scan.searched, scan.more)),
      scan.more && button("", "Search further", () => inTurn(true)),
    );
  }
  let turn = Promise.resolve();
  const inTurn = isFurther => (turn = turn.catch(() => {}).then(() => update(isFurther)));
  show([], h("span.faint", {}, "Searching …"));
  live(signal, inTurn, failure => show([], failureNote(failure)));
}
