// The difference between two values: by lines for text, and as a hex dump otherwise.  The work and
// the output are bounded, whatever the size of the values.
import { hexLines, toText } from "./bytes.js";
import { counted, h, unseen } from "./dom.js";

const CONTEXT_LINES = 2,
  ROWS_MAX = 300,
  CELLS_MAX = 4e6;
const CONTEXT_CHARACTERS = 120,
  CHANGED_CHARACTERS = 1000,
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

const marked = (sign, lines) => lines.map(text => ({ sign, text }));

// By the longest common subsequence.  Above CELLS_MAX, all lines count as replaced.
function align(a, b) {
  const width = b.length + 1,
    rows = [];
  if ((a.length + 1) * width > CELLS_MAX) return marked("-", a).concat(marked("+", b));
  const common = new Uint16Array((a.length + 1) * width);
  for (let i = a.length - 1; i >= 0; i--)
    for (let j = b.length - 1, at = i * width + j; j >= 0; j--, at--)
      common[at] = a[i] === b[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
  for (let i = 0, j = 0; i < a.length || j < b.length; ) {
    const at = i * width + j;
    if (a[i] === b[j]) (rows.push({ sign: " ", text: a[i++] }), j++);
    else if (i < a.length && (j === b.length || common[at + width] >= common[at + 1]))
      rows.push({ sign: "-", text: a[i++] });
    else rows.push({ sign: "+", text: b[j++] });
  }
  return rows;
}

// Rows of { sign, text }.  A line that replaces another has that one as its `other`, and vice versa.
export function compareLines(a, b) {
  const [head, tail] = commonEnds(a, b);
  const rows = marked(" ", a.slice(0, head)).concat(
    align(a.slice(head, a.length - tail), b.slice(head, b.length - tail)),
    marked(" ", a.slice(a.length - tail)),
  );
  let removed = [],
    paired = 0;
  for (const row of rows) {
    if (row.sign === "-") removed.push(row);
    else if (row.sign === " ") [removed, paired] = [[], 0];
    else if (paired < removed.length)
      (([row.other, removed[paired].other] = [removed[paired].text, row.text]), paired++);
  }
  return rows;
}

const cut = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

function line({ sign, text, other }) {
  let content = cut(text, CHANGED_CHARACTERS);
  if (other !== undefined) {
    let [head, tail] = commonEnds(text, other);
    const inWord = at => /[\w\ud800-\udfff]/.test(text[at] ?? "");
    for (let n = 0; n < 20 && head > 0 && inWord(head - 1); n++) head--;
    for (let n = 0; n < 20 && tail > 0 && inWord(text.length - tail); n++) tail--;
    content = [
      head > CONTEXT_CHARACTERS && "…",
      text.slice(Math.max(0, head - CONTEXT_CHARACTERS), head),
      h("mark", {}, cut(text.slice(head, text.length - tail), CHANGED_CHARACTERS).replaceAll("\r", "␍")),
      cut(text.slice(text.length - tail), CONTEXT_CHARACTERS),
    ];
  }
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
    if (shown.length >= ROWS_MAX) return [shown, gap(`${counted(rows.length - i, "more line")} not shown`)];
    if (!isNearChange(i)) {
      skipped++;
      continue;
    }
    shown.push(skipped > 0 && gap(counted(skipped, "unchanged line")), line(rows[i]));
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
    return frame(lines(compareLines(...sides.map(side => side.slice(head, side.length - tail))), head, tail));
  }
  const [head] = commonEnds(...values),
    from = Math.max(0, head - (head % 8) - 8);
  return frame(
    lines(compareLines(...values.map(value => hexLines(value, from, HEX_BYTES, 8)))),
    values.some(value => value.length > from + HEX_BYTES) && h("div.gap", {}, "later bytes are not compared"),
  );
}
