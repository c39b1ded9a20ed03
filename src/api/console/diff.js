// The difference between two values: by lines for text, and as a hex dump otherwise.  The work and
// the output are bounded, whatever the size of the values.
import { hexLines, toText } from "./bytes.js";
import { counted, h, unseen } from "./dom.js";

const CONTEXT_LINES = 2,
  ROWS_MAX = 300,
  LINE_EDITS_MAX = 2000;
const CONTEXT_CHARACTERS = 60,
  CHANGED_CHARACTERS = 1000,
  MARKS_MAX = 50,
  WORD_EDITS_MAX = 300,
  HEX_BYTES = 256;

// How many elements two arrays or strings share at their start, and then at their end.
function commonEnds(a, b) {
  const shorter = Math.min(a.length, b.length);
  let head = 0,
    tail = 0;
  while (head < shorter && a[head] === b[head]) head++;
  while (head + tail < shorter && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail++;
  return [head, tail];
}

// The fewest positions to remove from `a` and to add from `b`, by Myers's algorithm ("An O(ND)
// Difference Algorithm and Its Variations").  Null if that takes too much work.
// rounds[d][n] is how far into `a` one gets with d edits, of which n are removals.
function shortestEdit(a, b, editsMax) {
  const rounds = [],
    workMax = editsMax ** 2 + 30 * (a.length + b.length);
  const endsWithAddition = (d, n) => n === 0 || (n < d && rounds[d - 1][n - 1] < rounds[d - 1][n]);
  for (let d = 0, work = 0; d <= editsMax; d++) {
    rounds.push(new Int32Array(d + 1));
    for (let n = 0; n <= d; n++) {
      let i = d === 0 ? 0 : endsWithAddition(d, n) ? rounds[d - 1][n] : rounds[d - 1][n - 1] + 1,
        j = i + d - 2 * n;
      for (; i < a.length && j < b.length && a[i] === b[j]; work++) (i++, j++);
      if (work > workMax) return null;
      rounds[d][n] = i;
      if (i < a.length || j < b.length) continue;
      const edit = { removed: new Set(), added: new Set() };
      for (; d > 0; d--)
        if (endsWithAddition(d, n)) edit.added.add(rounds[d - 1][n] + d - 1 - 2 * n);
        else edit.removed.add(rounds[d - 1][--n]);
      return edit;
    }
  }
  return null;
}

// Rows of { sign, text }, or null.  Elements that only one side has need no search, however many they are.
function align(a, b, editsMax) {
  const [inA, inB] = [new Set(a), new Set(b)],
    rows = [];
  const edit = shortestEdit(
    a.filter(text => inB.has(text)),
    b.filter(text => inA.has(text)),
    editsMax,
  );
  if (!edit) return null;
  // x and y count only the elements that were searched.
  for (let i = 0, j = 0, x = 0, y = 0; i < a.length || j < b.length; ) {
    if (i < a.length && (!inB.has(a[i]) || edit.removed.has(x))) {
      x += inB.has(a[i]);
      rows.push({ sign: "-", text: a[i++] });
    } else if (j < b.length && (!inA.has(b[j]) || edit.added.has(y))) {
      y += inA.has(b[j]);
      rows.push({ sign: "+", text: b[j++] });
    } else {
      rows.push({ sign: " ", text: a[i] });
      (i++, j++, x++, y++);
    }
  }
  return rows;
}

// Rows of { sign, text }, or null.  A line that replaces another shares a `pair` with it.
export function compareLines(a, b) {
  const rows = align(a, b, LINE_EDITS_MAX);
  let removed = [],
    paired = 0;
  for (const row of rows ?? []) {
    if (row.sign === "-") removed.push(row);
    else if (row.sign === " ") [removed, paired] = [[], 0];
    else if (paired < removed.length) row.pair = removed[paired].pair = { texts: [removed[paired++].text, row.text] };
  }
  return rows;
}

// Splits two lines into pieces: { same }, and between those { "-": removed, "+": added }.
function compareWords(texts) {
  const [a, b] = texts.map(text => text.match(/[\p{L}\p{N}_]{1,40}|[^]/gu) ?? []),
    [head, tail] = commonEnds(a, b);
  const middles = [a, b].map(words => words.slice(head, words.length - tail));
  const rows =
    align(...middles, WORD_EDITS_MAX) ?? middles.map((words, i) => ({ sign: "-+"[i], text: words.join("") }));
  const pieces = [{ same: a.slice(0, head).join("") }];
  for (const { sign, text } of rows.concat({ sign: " ", text: a.slice(a.length - tail).join("") })) {
    if ((sign === " ") !== "same" in pieces.at(-1)) pieces.push(sign === " " ? { same: "" } : { "-": "", "+": "" });
    pieces.at(-1)[sign === " " ? "same" : sign] += text;
  }
  return pieces;
}

const omitted = text => h("span.faint", {}, ` … ${text} not shown … `);
const cut = text =>
  text.length > CHANGED_CHARACTERS
    ? [text.slice(0, CHANGED_CHARACTERS), omitted(counted(text.length - CHANGED_CHARACTERS, "more character"))]
    : text;

function markedWords(sign, pair) {
  const pieces = (pair.pieces ??= compareWords(pair.texts)),
    hidden = (pieces.length - 1) / 2 - MARKS_MAX;
  const shown = pieces.slice(0, 2 * MARKS_MAX + 1).map(({ same, [sign]: changed }, i) => {
    if (same === undefined) return h("mark", {}, cut(changed.replaceAll("\r", "␍")));
    if (same.length <= 2 * CONTEXT_CHARACTERS) return same;
    return [
      i > 0 && same.slice(0, CONTEXT_CHARACTERS),
      h("span.faint", {}, " […] "),
      i < pieces.length - 1 && same.slice(-CONTEXT_CHARACTERS),
    ];
  });
  return [shown, hidden > 0 && omitted(counted(hidden, "more change"))];
}

function line({ sign, text, pair }) {
  const content = pair ? markedWords(sign, pair) : cut(text);
  if (sign === " ") return h("div", {}, content);
  return sign === "+"
    ? h("div.added", {}, unseen("added: "), content)
    : h("div.removed", {}, unseen("removed: "), content);
}

// `skipped` and `after` count the unchanged lines around the rows.
function lines(rows, skipped = 0, after = 0) {
  const shown = [],
    gap = text => h("div.gap", {}, text);
  const isNearChange = i =>
    rows.slice(Math.max(0, i - CONTEXT_LINES), i + CONTEXT_LINES + 1).some(row => row.sign !== " ");
  for (let i = 0; i < rows.length; i++) {
    if (shown.length >= ROWS_MAX) {
      const changed = rows.slice(i).filter(row => row.sign !== " ").length;
      return [shown, gap(`${counted(rows.length - i, "more line")} not shown, with ${counted(changed, "change")}`)];
    }
    if (!isNearChange(i)) {
      skipped++;
      continue;
    }
    shown.push([skipped > 0 && gap(counted(skipped, "unchanged line")), line(rows[i])]);
    skipped = 0;
  }
  skipped += after;
  return [shown, skipped > 0 && gap(counted(skipped, "unchanged line"))];
}

const frame = (...rows) => h("div.diff", { tabindex: 0, role: "group", "aria-label": "Differences" }, rows);

// An absent value is null.
export function difference(before, after) {
  if (before === after || (!before && !after))
    return h("p.faint", {}, before === after ? "The value is the same as before." : "The value is empty.");
  const values = [before ?? "", after ?? ""],
    texts = values.map(toText);
  if (!texts.includes(null)) {
    const sides = texts.map(text => (text ? text.split("\n") : []));
    const [head, tail] = commonEnds(...sides).map(n => Math.max(0, n - CONTEXT_LINES));
    const rows = compareLines(...sides.map(side => side.slice(head, side.length - tail)));
    return rows
      ? frame(lines(rows, head, tail))
      : h("p.faint", {}, "Too many lines have moved to show the differences. Download both versions to compare them.");
  }
  const [head] = commonEnds(...values),
    from = Math.max(0, head - (head % 8) - 8);
  return frame(
    lines(compareLines(...values.map(value => hexLines(value, from, HEX_BYTES, 8)))),
    values.some(value => value.length > from + HEX_BYTES) && h("div.gap", {}, "later bytes are not compared"),
  );
}
