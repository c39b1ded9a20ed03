// Builds and updates the page.  Strings always become text nodes: nothing is ever parsed as HTML.
import { display, folderOf, toQuery } from "./bytes.js";

export const $ = id => document.getElementById(id);

const nodes = children =>
  children
    .flat(Infinity)
    .filter(child => child != null && child !== false)
    .map(child => (child instanceof Node ? child : new Text(child)));

function fill(made, { onclick = null, ...attributes }, children) {
  for (const [name, value] of Object.entries(attributes))
    if (value != null && value !== false) made.setAttribute(name, value);
  made.onclick = onclick;
  made.append(...nodes(children));
  return made;
}

// h("td.number", { title }, children); null and false are left out.
export function h(selector, attributes = {}, ...children) {
  const [name, ...classes] = selector.split(".");
  const made = fill(document.createElement(name), attributes, children);
  if (classes.length > 0) made.classList.add(...classes);
  return made;
}

export const svg = (name, attributes, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);

function patch(old, fresh) {
  if (old instanceof Text) {
    if (old.data !== fresh.data) old.data = fresh.data;
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  old.onclick = fresh.onclick;
  render(old, [...fresh.childNodes]);
}

// Gives `parent` these children, but keeps the elements that it has, and with them the focus, the
// selection and the scroll position.  Elements with a data-id are matched by it, others by position.
export function render(parent, ...children) {
  const fresh = nodes(children),
    idOf = node => node.dataset?.id;
  const wanted = new Set(fresh.map(idOf)),
    known = new Map();
  for (const old of [...parent.children].filter(old => idOf(old) !== undefined)) {
    if (wanted.has(idOf(old))) known.set(idOf(old), old);
    else old.remove();
  }
  fresh.forEach((node, i) => {
    const here = parent.childNodes[i] ?? null,
      old = known.get(idOf(node)) ?? here;
    const reused = old?.nodeName === node.nodeName && idOf(old) === idOf(node);
    if (reused) patch(old, node);
    if (!reused && here && idOf(here) === undefined && idOf(node) === undefined) here.replaceWith(node);
    else if (!reused || old !== here) parent.insertBefore(reused ? old : node, here);
  });
  while (parent.childNodes.length > fresh.length) parent.lastChild.remove();
}

// ---- parts that several views use

const ICONS = {
  folder: "M2 4.5a1 1 0 0 1 1-1h3l1.5 1.5H13a1 1 0 0 1 1 1v6a1 1 0 0 1-1 1H3a1 1 0 0 1-1-1z",
  key: "M4.5 2H9l3.5 3.5V13a1 1 0 0 1-1 1h-7a1 1 0 0 1-1-1V3a1 1 0 0 1 1-1zM9 2v3.5h3.5",
  lock: "M4 7h8a.5.5 0 0 1 .5.5V13.5h-9V7.5A.5.5 0 0 1 4 7zM5.5 7V5a2.5 2.5 0 0 1 5 0v2",
  clock: "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2zM8 5v3l2 1.5",
  history: "M2.5 8a5.5 5.5 0 1 0 1.7-4L2.5 5.7M2.5 2.7v3h3M8 5.5V8l2 1.2",
  chevron: "m6 4 4 4-4 4",
  close: "m4 4 8 8m0-8-8 8",
};

export const icon = name =>
  svg("svg", { class: `icon ${name}`, viewBox: "0 0 16 16", "aria-hidden": "true" }, svg("path", { d: ICONS[name] }));

export const address = (view, parameters = {}) => `#/${view}${toQuery(parameters)}`;
export const keyAddress = key => address("keys", { prefix: folderOf(key) || null, key });
export const keyLink = (key, text = display(key)) => h("a.mono", { href: keyAddress(key) }, text);
export const leaseLink = lease => h("a.mono", { href: address("leases", { lease }) }, lease);
export const usageLink = onclick => h("a.underlined", { href: address("usage"), onclick }, "See what takes the space");
export const badge = (kind, ...children) => h(`span.badge.${kind}`, {}, children);
export const unseen = text => h("span.unseen", {}, text);

// The pages that do what a hint's command does.
const PAGES = {
  usage: "Usage",
  quota: "Usage",
  member: "Cluster",
  lease: "Leases",
  role: "Access",
  token: "Access",
};
const COMMAND = /(with |: )?holdfast (usage|quota \w+|(?:member|lease|role|token) list|member remove \w+)/g;
// Parts of a hint that are meant for those who write HTTP requests.  A restart does not end an outage.
const OTHERS_ADVICE =
  /\b(GET|PUT|POST|DELETE) \/|curl |[ ?]\w+=|\{"|Idempotency-|If-Match|holdfast-api|restart this node/i;

// A failure's message, with a hint that suits the console.
export function explain({ message, status }) {
  const [reason, hint] = message.split("\n");
  if (!status || !hint) return message;
  const advice = hint
    .split("; ")
    .filter(part => !OTHERS_ADVICE.test(part))
    .join("; ")
    .replace(COMMAND, (_, before, command, at) => {
      const lead = { "with ": "on the", ": ": ": use the" }[before] ?? (at > 0 ? "the" : "The");
      return `${lead} ${PAGES[command.split(" ")[0]]} page`;
    });
  return [reason, advice].join("\n").trim();
}

export const failureNote = failure => h("p.note.faint", { role: "alert" }, explain(failure));

const FOLDER_LINKS_MAX = 32;

// Links to the last folders of a prefix.  A folder without a name, as in "/config", is shown as its slash.
export const folderPath = (view, top, prefix) => [
  h("a", { href: address(view) }, top),
  Array.from(folderOf(prefix).matchAll(/([^/]*)\//g))
    .slice(-FOLDER_LINKS_MAX)
    .map(({ 1: name, index }) => [
      icon("chevron"),
      h("a", { href: address(view, { prefix: prefix.slice(0, index + name.length + 1) }) }, display(name) || "/"),
    ]),
];

export const empty = (symbol, title, ...text) =>
  h("div.empty", {}, icon(symbol), h("p", {}, h("strong", {}, title)), h("p", {}, text));

// A column is "Title" or "Title.class"; with the class "actions", only screen readers get the title.
// `order` is for a table that the user can sort: { by, isDescending, choose(title) }.
export const table = (columns, rows, order) =>
  h(
    "table",
    {},
    h(
      "thead",
      {},
      h(
        "tr",
        {},
        columns.map(column => heading(column, order)),
      ),
    ),
    h("tbody", {}, rows),
  );

function heading(column, order) {
  const [title, ...classes] = column.split(".");
  return h(
    ["th", ...classes].join("."),
    { scope: "col", "aria-sort": order?.by === title && (order.isDescending ? "descending" : "ascending") },
    classes.includes("actions") ? unseen(title) : order ? button(".sort", title, () => order.choose(title)) : title,
  );
}

export const facts = entries =>
  Object.entries(entries)
    .filter(([, value]) => value != null)
    .map(([name, value]) => h("div", { "data-id": name }, h("dt", {}, name), h("dd", {}, value)));

// ---- numbers and times

export const number = n => n.toLocaleString("en");
export const counted = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;

export function size(n) {
  const step = n < 1024 ? 0 : Math.min(4, Math.floor(Math.log2(n) / 10));
  return `${(n / 1024 ** step).toFixed(step ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][step]}`;
}

const UNITS = [
  [86400, "d"],
  [3600, "h"],
  [60, "min"],
  [1, "s"],
];

// In its two largest units.
export function duration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000)),
    at = UNITS.findIndex(([unit]) => seconds >= unit);
  if (at < 0) return "0 s";
  const [unit, name] = UNITS[at],
    rest = at < 3 && Math.floor((seconds % unit) / UNITS[at + 1][0]);
  return `${Math.floor(seconds / unit)} ${name}${rest ? ` ${rest} ${UNITS[at + 1][1]}` : ""}`;
}

export function time(text) {
  const date = new Date(text),
    today = date.toDateString() === new Date().toDateString();
  return h(
    "time",
    { datetime: text, title: text },
    date.toLocaleString("en-GB", { dateStyle: today ? undefined : "medium", timeStyle: "medium" }),
  );
}

// Counts down to a value of Date.now().
export const countdown = end => h("span", { "data-end": end }, duration(end - Date.now()));

setInterval(() => {
  for (const element of document.querySelectorAll("body:not(.outdated) [data-end]"))
    render(element, duration(element.dataset.end - Date.now()));
}, 500);

// ---- questions and outcomes

// The close event comes a frame late, and must not answer the next question.  So they take turns.
let lastAnswer = Promise.resolve();
export const ask = (...question) => (lastAnswer = lastAnswer.then(() => showQuestion(...question)));

// Resolves to true for the button `yes`, and to "other" for the button `other`.  Without `yes`, the dialog only informs.
function showQuestion(title, text, { yes, other, danger = false } = {}) {
  const dialog = $("question");
  render($("question-title"), title);
  render($("question-text"), text);
  render($("question-no"), yes ? "Cancel" : "Close");
  Object.assign($("question-yes"), {
    textContent: yes ?? "",
    hidden: !yes,
    className: danger ? "destructive" : "primary",
  });
  Object.assign($("question-other"), { textContent: other || "", hidden: !other });
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise(resolve =>
    dialog.addEventListener("close", () => resolve({ yes: true, other: "other" }[dialog.returnValue] ?? false), {
      once: true,
    }),
  );
}

let toastTimer = 0;

export function toast(text) {
  render($("toast"), h("p", {}, text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => render($("toast")), 5000);
}

// A button that runs an action, once at a time, and shows why it failed.
export const button = (selector, text, action, label) =>
  h(
    `button${selector}`,
    {
      type: "button",
      "data-id": `${text}: ${label}`, // so that render() never gives a focused button another meaning
      "aria-label": label && `${text}: ${label}`,
      async onclick() {
        if (this.busy) return;
        this.busy = true;
        try {
          await action();
        } catch (failure) {
          ask(
            "That did not work",
            failure.code === "condition_failed"
              ? "Another client made a change meanwhile, so nothing was done. Look at it, then try again."
              : explain(failure),
          );
        }
        this.busy = false;
      },
    },
    text,
  );

export function download(blob, name) {
  const link = h("a", { href: URL.createObjectURL(blob), download: name });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60e3);
}
