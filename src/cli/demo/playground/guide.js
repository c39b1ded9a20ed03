// Plays the scene that the address names, one step for each click.
import { $, h, render } from "./ui/dom.js";
import { demo, nodes, refreshed } from "./nodes.js";
import { scenes } from "./scenes.js";

class Abandoned extends Error {}

let playing;

const faults = () => JSON.stringify(nodes.map(node => [node.name, node.state, node.cut]));

function begin() {
  const script = scenes.find(scene => `#${scene.id}` === location.hash) ?? scenes[0];
  playing = { script, done: 0, story: script.intro, waitsFor: null, until };
}

// No deadline: the user may have broken the cluster on purpose, and can repair it or start over.
async function until(what, condition) {
  this.waitsFor = what;
  for (;;) {
    await refreshed();
    if (this !== playing) throw new Abandoned();
    const result = condition();
    if (result) return result;
  }
}

async function playStep() {
  const scene = playing,
    steps = Object.values(scene.script.steps);
  // The first and the last step repair the cluster.  The others rely on the step before them.
  if (scene.done > 0 && scene.done < steps.length - 1 && scene.faults !== faults()) {
    Object.assign(scene, {
      done: 0,
      story: [
        "Nodes or links have changed since the last step, so the scene starts over.",
        "Its first step repairs the cluster.",
      ],
    });
    return drawGuide();
  }
  scene.waitsFor = "the nodes";
  drawGuide();
  try {
    const story = await steps[scene.done](scene);
    await scene.until("the nodes", () => true); // so the rest of the page matches the story
    scene.story = story;
    scene.faults = faults();
    scene.done++;
  } catch (failure) {
    if (!(failure instanceof Abandoned)) throw failure;
  } finally {
    scene.waitsFor = null;
    drawGuide();
  }
}

function restart() {
  begin();
  drawGuide();
  $("next")?.focus({ preventScroll: true });
}

function nextButton({ script, done, waitsFor }) {
  const step = Object.keys(script.steps)[done],
    following = scenes[scenes.indexOf(script) + 1];
  const button = (text, onclick) => h("button.primary", { id: "next", "aria-disabled": !onclick, onclick }, text);
  if (waitsFor) return button(`Waiting for ${waitsFor} …`);
  if (step) return button(step, playStep);
  return button(following ? "Next scene" : "First scene", () => {
    location.hash = (following ?? scenes[0]).id;
  });
}

export function drawGuide() {
  const { script, done, story, waitsFor } = playing,
    canPlay = nodes.length >= 3 && !demo.hasOtherVoters;
  render(
    $("tabs"),
    scenes.map(scene =>
      h(
        "a",
        { href: `#${scene.id}`, "aria-current": scene === script, onclick: scene === script ? restart : null },
        scene.title,
      ),
    ),
  );
  render(
    $("steps"),
    Object.keys(script.steps).map((step, i) =>
      h(i < done ? "li.done" : "li", { "aria-current": i === done && "step" }, step),
    ),
  );
  render(
    $("story"),
    (canPlay
      ? story
      : [
          "The scenes need at least three members, all started by the demo.",
          "For a new cluster, stop the demo and run holdfast demo --nodes=3.",
        ]
    ).map(text => h("p", {}, text)),
  );
  render(
    $("guide-buttons"),
    canPlay && [
      nextButton(playing),
      (done > 0 || waitsFor) && h("button", { id: "restart", onclick: restart }, "Start over"),
    ],
  );
}

addEventListener("hashchange", restart);
begin();
