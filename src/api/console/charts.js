// Charts of this node's requests and latency in the last minute, from the counters of /stats.
import { $, h, number, render, svg } from "./dom.js";

const SPAN_MS = 60e3,
  GAP_MS = 4000, // counters that were read further apart do not say when the requests came
  WIDTH = 600,
  HEIGHT = 100;
const SERIES = { Reads: ["read", "list"], Writes: ["write", "batch"] };

let samples = [],
  before = null;

const recentSamples = () => samples.filter(({ at }) => at >= Date.now() - SPAN_MS);

// The rates and latencies between two readings of the counters, or null if these do not tell.
function measure(old, { at, stats }) {
  const elapsed = stats.uptime_ms - old.stats.uptime_ms,
    hasRestarted = elapsed <= 0 || stats.uptime_ms <= at - old.at;
  if (hasRestarted || at - old.at > GAP_MS) return null;
  const growth = (classes, read) => classes.reduce((sum, kind) => sum + read(stats, kind) - read(old.stats, kind), 0);
  const rate = { Failed: 0 },
    latency = {};
  for (const [name, classes] of Object.entries(SERIES)) {
    const count = growth(classes, (from, kind) => from.latency_us[kind].count),
      failed = growth(classes, (from, kind) => from.requests.failed?.[kind] ?? 0); // 0.2.0 does not count them
    rate[name] = ((count - failed) * 1000) / elapsed;
    rate.Failed += (failed * 1000) / elapsed;
    latency[name] = count > 0 ? growth(classes, (from, kind) => from.latency_us[kind].total) / count / 1000 : null;
  }
  // Behind a load balancer, the two readings may come from different nodes.
  return Object.values(rate).some(value => value < 0) ? null : { rate, latency };
}

export function addSample(stats) {
  const reading = { at: Date.now(), stats };
  samples = [...recentSamples(), { at: reading.at, ...(before && measure(before, reading)) }];
  before = reading;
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
      const x = WIDTH * (1 - (Date.now() - samples[i].at) / SPAN_MS),
        y = HEIGHT * (1 - value / top);
      return value === null ? "" : `${values[i - 1] == null ? "M" : "L"}${x.toFixed(1)} ${y.toFixed(1)}h0`;
    })
    .join("");
}

function chart(title, kind, names, format) {
  const series = names.map(name => ({ name, values: samples.map(sample => sample[kind]?.[name] ?? null) }));
  const isCurrent = Date.now() - before.at <= GAP_MS;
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
            h("dd", {}, !isCurrent || values.at(-1) == null ? "–" : format(values.at(-1))),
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
  samples = recentSamples();
  render(
    $("rate"),
    chart("Requests", "rate", [...Object.keys(SERIES), "Failed"], rate => `${number(Math.round(rate))}/s`),
  );
  render(
    $("latency"),
    chart("Mean latency", "latency", Object.keys(SERIES), ms => `${number(Number(ms.toPrecision(2)))} ms`),
  );
}
