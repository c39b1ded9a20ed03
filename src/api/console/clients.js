// Who does what in the whole cluster: each client's last minute, and the slowest recent requests.
import { live, request } from "./api.js";
import { display, displayName, fromText, member, toText } from "./bytes.js";
import { missingLines } from "./charts.js";
import { $, address, duration, failureNote, h, number, render, size, table, time } from "./dom.js";

const ROWS_MAX = 100;

const micros = us =>
  us < 1e6 ? `${Number((us / 1e3).toPrecision(3))} ms` : `${number(Number((us / 1e6).toPrecision(3)))} s`;
const cell = (label, ...children) => h("td", { "data-label": label }, children);
const figure = (label, text) => h("td.number", { "data-label": label }, text);
const note = text => h("p.note.faint", {}, text);
const clientLink = name => h("a.mono", { href: address("clients", { client: fromText(name) }) }, displayName(name));

const clientRow = row =>
  h(
    "tr",
    { "data-id": `${row.kind} ${row.client}` },
    h("th", { scope: "row" }, row.kind === "others" ? "All others" : clientLink(row.client)),
    figure("Time", micros(row.time_us)),
    figure("Requests", number(row.requests)),
    figure("Writes", number(row.writes)),
    figure("In", size(row.bytes_in)),
    figure("Out", size(row.bytes_out)),
    figure("Watches", number(row.watches)),
    figure("Connections", number(row.connections)),
    figure("Refused", row.refused > 0 ? h("span.bad", {}, number(row.refused)) : "0"),
    cell("Limit", row.limit ?? "–"),
  );

const PHASES = {
  work_us: "the node's own work",
  catch_up_us: "making sure that the node is up to date",
  disk_us: "reading from the disk",
  turn_us: "waiting for its turn",
  forward_us: "waiting for the leader",
  queue_us: "in the leader's queue",
  replicate_us: "copying to a majority",
  log_us: "writing the leader's log",
};

const phases = row =>
  Object.entries(PHASES)
    .filter(([name]) => row[name] > 0)
    .map(([name, text]) => h("div", {}, micros(row[name]), " ", h("span.faint", {}, text)));

function slowRow(row) {
  const kind = ["key", "prefix", "start"].find(name => member(row, name) != null),
    lines = (first, second) => h("div", {}, h("div", {}, first), h("div.faint", {}, second));
  return h(
    "tr",
    {},
    h("th", { scope: "row" }, micros(row.took_us)),
    cell("Client", lines(clientLink(row.client), row.address)),
    cell(
      "Request",
      lines(
        `${row.route}, status ${row.status}`,
        kind && [`${kind} `, h("span.mono", {}, display(member(row, kind)) || '""', row.cut && "…")],
      ),
    ),
    cell("Size", lines(`${size(row.bytes_in)} in`, `${size(row.bytes_out)} out`)),
    cell("When", lines(time(row.time), `on ${row.member}`)),
    cell("Time spent", h("div", {}, phases(row))),
  );
}

// `columns` has what each column is sorted by.  Figures begin with the largest, and names with the first.
function sortedTable(columns, by, makeRow) {
  const valueOf = Object.fromEntries(Object.entries(columns).map(([column, value]) => [column.split(".")[0], value]));
  let isReversed = false;
  return (rows, redraw) => {
    const isText = typeof valueOf[by](rows[0]) === "string",
      isDescending = isText === isReversed;
    const compare = (a, b) => (isText ? a.localeCompare(b, "en", { numeric: true }) : a - b) * (isDescending ? -1 : 1);
    const sorted = rows.toSorted((a, b) => compare(valueOf[by](a), valueOf[by](b)));
    function choose(title) {
      [by, isReversed] = [title, title === by && !isReversed];
      redraw();
    }
    return [
      table(Object.keys(columns), sorted.slice(0, ROWS_MAX).map(makeRow), { by, isDescending, choose }),
      rows.length > ROWS_MAX &&
        note(`And ${number(rows.length - ROWS_MAX)} more. Sort by another column to see others.`),
    ];
  };
}

const clientsTable = sortedTable(
  {
    Client: row => row.client,
    "Time.number": row => row.time_us,
    "Requests.number": row => row.requests,
    "Writes.number": row => row.writes,
    "In.number": row => row.bytes_in,
    "Out.number": row => row.bytes_out,
    "Watches.number": row => row.watches,
    "Connections.number": row => row.connections,
    "Refused.number": row => row.refused,
    Limit: row => row.limit ?? "",
  },
  "Time",
  clientRow,
);

const slowTable = sortedTable(
  {
    Took: row => row.took_us,
    Client: row => row.client,
    Request: row => row.route,
    Size: row => row.bytes_in + row.bytes_out,
    When: row => Date.parse(row.time),
    "Time spent": row => row.work_us,
  },
  "Took",
  slowRow,
);

// A node keeps its figures in memory.
const youngLines = ({ members, seconds }) =>
  members
    .filter(member => member.seconds < seconds)
    .map(
      ({ name, seconds }) => `${name} started ${duration(1000 * seconds)} ago; its earlier requests are not counted.`,
    );

let chosen; // the client whose requests were shown last

// With a `client`, the style sheet puts its requests first, and the table of clients has only its row.
export function showClients(_, { client }, signal) {
  let closed = !client && chosen;
  chosen = client;
  render($("slow-title"), "Slowest recent requests", client && [" of ", h("span.mono", {}, display(client))]);
  render($("slow-actions"), client && h("a.button", { href: address("clients") }, "Show all clients"));
  for (const [id, parameters, rowsOf, makeTable] of [
    ["clients", {}, ({ clients }) => clients.filter(row => !client || fromText(row.client) === client), clientsTable],
    ["slow", { client }, ({ requests }) => requests, slowTable],
  ]) {
    function draw(answer) {
      const rows = rowsOf(answer),
        content = rows.length > 0 ? makeTable(rows, () => draw(answer)) : note("No recent requests.");
      render(
        $(id),
        missingLines(answer).map(line => h("p.note.bad", {}, line)),
        youngLines(answer).map(note),
        h("div", { "data-id": "table" }, content),
      );
    }
    render($(id), note("Loading …"));
    live(
      signal,
      async () => {
        const answer = await (await request("GET", `cluster/stats/${id}`, parameters, { signal })).json();
        signal.throwIfAborted();
        draw(answer);
        if (id !== "clients" || !closed) return;
        const { hash } = clientLink(toText(closed) ?? "");
        if (document.activeElement === document.body)
          [...$(id).querySelectorAll("a")].find(a => a.hash === hash)?.focus();
        closed = null;
      },
      failure => render($(id), failureNote(failure)),
    );
  }
  if (client) $("slow-title").focus({ preventScroll: true });
  document.documentElement.scrollTop = 0;
}
