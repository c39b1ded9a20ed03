// Charts of this node's requests and latency in the last minute, from the counters of /stats.
import { $, h, number, render, svg } from "./dom.js";

const SPAN_MS = 60e3,
  WIDTH = 600,
  HEIGHT = 100;
const SERIES = { Reads: ["read", "list"], Writes: ["write", "batch"] };

let samples = [],
  before = null;

export function addSample(stats) {
  const elapsed = before ? stats.uptime_ms - before.uptime_ms : 0;
  if (elapsed < 0) samples = []; // the node has restarted
  if (elapsed > 0) {
    const growth = (classes, name) =>
      classes.reduce((sum, kind) => sum + stats.latency_us[kind][name] - before.latency_us[kind][name], 0);
    const sample = { at: stats.uptime_ms, rate: {}, latency: {} };
    for (const [name, classes] of Object.entries(SERIES)) {
      const count = growth(classes, "count");
      sample.rate[name] = (count * 1000) / elapsed;
      sample.latency[name] = count > 0 ? growth(classes, "total") / count / 1000 : null;
    }
    samples = [...samples.filter(({ at }) => at >= sample.at - SPAN_MS), sample];
  }
  before = stats;
}

// The next of 1, 2, 5, 10, 20 and so on.
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 5, 10].find(factor => factor * power >= value);
}

// A sample without a value interrupts the line; one that stands alone is a dot.
function path(values, top) {
  return values
    .map((value, i) => {
      const x = WIDTH * (1 - (samples.at(-1).at - samples[i].at) / SPAN_MS),
        y = HEIGHT * (1 - value / top);
      return value === null ? "" : `${values[i - 1] == null ? "M" : "L"}${x.toFixed(1)} ${y.toFixed(1)}h0`;
    })
    .join("");
}

function chart(title, measure, format) {
  const series = Object.keys(SERIES).map(name => ({ name, values: samples.map(sample => sample[measure][name]) }));
  const highest = Math.max(0, ...series.flatMap(({ values }) => values)),
    top = roundUp(Math.max(1, highest));
  return [
    h(
      "div.bar",
      {},
      h("h2", {}, title),
      h(
        "dl.legend",
        {},
        series.map(({ name, values }) =>
          h(
            `div.${name.toLowerCase()}`,
            {},
            h("dt", {}, name),
            h("dd", {}, values.at(-1) == null ? "–" : format(values.at(-1))),
          ),
        ),
      ),
    ),
    h(
      "div.plot",
      { role: "img", "aria-label": `${title} in the last minute: at most ${format(highest)}` },
      h("span.top", {}, format(top)),
      h("span.zero", {}, "0"),
      svg(
        "svg",
        { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" },
        svg("path", { class: "grid", d: [0, HEIGHT / 2, HEIGHT].map(y => `M0 ${y}H${WIDTH}`).join("") }),
        series.map(({ name, values }) => svg("path", { class: name.toLowerCase(), d: path(values, top) })),
      ),
      h("span.then", {}, "1 min ago"),
      h("span.now", {}, "now"),
    ),
  ];
}

export function showCharts() {
  render(
    $("rate"),
    chart("Requests", "rate", rate => `${number(Math.round(rate))}/s`),
  );
  render(
    $("latency"),
    chart("Mean latency", "latency", ms => `${number(Number(ms.toPrecision(2)))} ms`),
  );
}
