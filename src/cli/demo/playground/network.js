// The nodes on a ring, with a link between each two.  Each link is a button.
import { $, render, svg } from "./ui/dom.js";
import { act, followersOf, isCut, isUp, names, nodes, roleOf, termClass } from "./nodes.js";

const RADIUS = 39,
  MARGIN = RADIUS + 14;

function placeOf(node) {
  const n = nodes.length,
    ring = Math.max(108, 24 * n);
  const angle = (2 * Math.PI * (nodes.indexOf(node) - (n % 2 === 0 ? 0.5 : 0))) / n;
  return { x: 1.3 * ring * Math.sin(angle), y: -ring * Math.cos(angle) };
}

const crossesCentre = (a, b) => nodes.length > 2 && 2 * (nodes.indexOf(b) - nodes.indexOf(a)) === nodes.length;

// While a leader replicates over the link, it has the term's colour and points to the follower.
function link(a, b) {
  const [source, target] = followersOf(b).includes(a) ? [b, a] : [a, b];
  const cut = isCut(a, b),
    replicates = followersOf(source).includes(target);
  const from = placeOf(source),
    to = placeOf(target),
    dx = to.x - from.x,
    dy = to.y - from.y,
    length = Math.hypot(dx, dy);
  const handle = length * (crossesCentre(a, b) ? 0.38 : 0.5),
    line = `M${RADIUS + 8} 0H${length - RADIUS - 8}`;
  const degrees = (Math.atan2(dy, dx) * 180) / Math.PI;
  return svg(
    "g",
    {
      id: `link-${a.name}-${b.name}`,
      role: "button",
      tabindex: 0,
      class: `link ${cut ? "cut" : replicates ? `replicates ${termClass(source.status.term)}` : ""}`,
      transform: `translate(${from.x} ${from.y}) rotate(${degrees})`,
      onclick: () => act(a, cut ? "connect" : "cut", b),
    },
    svg("title", {}, `${cut ? "Heal" : "Cut"} the link between ${names([a, b])}`),
    svg("path", { class: "target", d: line, "stroke-width": 78 / nodes.length }),
    svg("path", { class: "wire", d: line }),
    svg(
      "g",
      { transform: `translate(${handle}) rotate(${cut ? -degrees : 0})` },
      svg("circle", { r: cut || replicates ? 10 : 5 }),
      svg("path", { d: cut ? "M-3.5-3.5l7 7m0-7-7 7" : replicates ? "M-4.5 0h9M1-3.5 4.5 0 1 3.5" : null }),
    ),
  );
}

function disc(node) {
  const { x, y } = placeOf(node),
    { term } = node.status;
  const outside = Math.round(y) < 0 ? -RADIUS : RADIUS; // clear of the links
  return svg(
    "g",
    {
      id: node.name,
      class: `node ${roleOf(node)} ${isUp(node) ? termClass(term) : "down"}`,
      transform: `translate(${x} ${y})`,
    },
    svg("circle", { class: "halo", r: RADIUS + 6 }),
    svg("circle", { class: "disc", r: RADIUS }),
    svg("text", { class: "name", y: -1 }, node.name),
    svg("text", { class: "role", y: 14 }, roleOf(node)),
    term !== undefined && [
      svg("rect", { x: -28, y: outside - 9.5, width: 56, height: 19, rx: 9.5 }),
      svg("text", { class: "term", y: outside + 4 }, `term ${term}`),
    ],
  );
}

export function drawNetwork() {
  const places = nodes.map(placeOf),
    ys = places.map(place => place.y);
  const half = Math.max(120, ...places.map(place => place.x)) + MARGIN,
    top = Math.min(...ys) - MARGIN;
  const height = Math.max(...ys) + MARGIN - top;
  // Links through the centre come first, or they would cover the handles of others.
  const pairs = nodes
    .flatMap((a, i) => nodes.slice(i + 1).map(b => [a, b]))
    .sort((p, q) => crossesCentre(...q) - crossesCentre(...p));
  render(
    $("network"),
    svg(
      "svg",
      {
        viewBox: `${-half} ${top} ${2 * half} ${height}`,
        width: 2.1 * half,
        role: "group",
        "aria-label": "Nodes and links",
      },
      pairs.map(pair => link(...pair)),
      nodes.map(disc),
    ),
  );
}

$("network").onkeydown = event => {
  if (event.key !== "Enter" && event.key !== " ") return;
  event.preventDefault();
  event.target.onclick?.();
};
