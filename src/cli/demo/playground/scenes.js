// The guided scenes.  A step acts on the cluster, waits until the nodes report the effect, and
// returns what happened and why.  `scene.until` waits; the steps also keep their own notes in `scene`.
import {
  act,
  entries,
  firstConflict,
  followersOf,
  isUp,
  leader,
  leads,
  majority,
  nodes,
  repair,
  termAt,
  write,
} from "./nodes.js";

// Returns a condition: the leader, once it and its followers have committed the log that it had
// when the condition first saw it lead.  Under a steady load they never have its whole log.
function settledLeader() {
  let goal;
  return () => {
    const node = leader();
    if (!node) return false;
    if (goal?.term !== node.status.term) goal = node.status;
    const hasReached = ({ witness, status }) =>
      (witness ? status.log_last_index : status.commit_index) >= goal.log_last_index;
    return followersOf(node).every(hasReached) && node;
  };
}

function allAgree(scene) {
  const settled = settledLeader();
  return scene.until("all logs to agree", () => {
    const node = settled();
    return node && followersOf(node).length === nodes.length && node.status.fewer_copies_ms === null && node;
  });
}

function successor(scene) {
  const settled = settledLeader();
  return scene.until("an election", () => !leads(scene.node) && settled());
}

async function reset(scene) {
  await repair();
  const node = await allAgree(scene);
  for (const each of nodes) each.overwritten = undefined;
  return node;
}

async function commit(scene, count) {
  while (count > 0) if ((await write(await scene.until("the writes", leader))) === "applied") count--;
  return scene.until("the writes", settledLeader());
}

// A cut-off leader accepts writes only until it steps down, so one step does both.  If the browser
// was too slow even so, it tries again.  The writes must time out before the links are healed, or
// the node would pass them on to its successor.
async function strandEntries(scene) {
  for (;;) {
    const node = (scene.node = await reset(scene));
    await act(node, "cut");
    const [next] = await Promise.all([successor(scene), write(node), write(node), write(node)]);
    const first = firstConflict(node.status, next.status);
    if (first) return { node, next, first };
  }
}

const leaderDies = {
  id: "leader-dies",
  title: "The leader dies",
  intro: [
    "One node, the leader, puts all writes in order in a log. The others copy that log.",
    "What becomes of your data when the leader dies? Write something first, and watch the logs below.",
  ],
  steps: {
    async "Write three keys"(scene) {
      await reset(scene);
      const node = await commit(scene, 3);
      return [
        `${node.name} appended three entries to its log, and sent them to its followers.`,
        `An entry is committed once a majority, ${majority()} of ${nodes.length}, has stored it. Only then is the write acknowledged. The earlier entries include the cluster's own records, such as its members.`,
      ];
    },
    async "Kill the leader"(scene) {
      scene.node = await allAgree(scene);
      await act(scene.node, "kill");
      const next = await successor(scene);
      return [
        `${scene.node.name} died by kill -9, and the others elected ${next.name}. An election begins a new term, and the new leader opens term ${next.status.term} with an empty entry.`,
        "No committed entry is lost. A candidate needs the votes of a majority, and no node votes for a log that is behind its own.",
      ];
    },
    async "Start it again"(scene) {
      await repair();
      const next = await allAgree(scene);
      return [
        `${scene.node.name} read its log from its disk, learned of term ${next.status.term}, and received the entries that it had missed.`,
        "A leader is elected for one term only. It returns as a follower, so its return does not interrupt the cluster.",
      ];
    },
  },
};

const minorityIsCutOff = {
  id: "minority",
  title: "A minority is cut off",
  intro: [
    "A leader that loses its network does not notice at once. For a moment it still accepts writes.",
    "Can it commit them? The first step cuts the leader's links and immediately sends it three writes. Watch its log below.",
  ],
  steps: {
    async "Cut off the leader"(scene) {
      const { node, next, first } = await strandEntries(scene);
      Object.assign(scene, {
        first,
        stranded: entries(first, node.status.log_last_index),
        term: termAt(node.status, first),
      });
      return [
        `${node.name} appended ${scene.stranded}, but cannot commit: that takes ${majority()} of ${nodes.length} nodes, and it reaches only itself.`,
        `So the entries stay hollow, and no write was acknowledged. Without answers, ${node.name} stepped down. The others are a majority, and elected ${next.name} in term ${next.status.term}.`,
      ];
    },
    async "Write to the majority"(scene) {
      const next = await commit(scene, 3);
      return [
        `The logs now disagree from index ${scene.first} on: ${scene.node.name} has entries of term ${scene.term} there, and ${next.name} has entries of term ${termAt(next.status, scene.first)}.`,
        `Only those of ${next.name} are committed. Two sides can never both have a majority, so the cut-off leader could not commit a second history.`,
      ];
    },
    async "Heal the links"(scene) {
      await repair();
      const next = await allAgree(scene);
      return [
        `${scene.node.name} saw the higher term, and has overwritten its ${scene.stranded} with those of ${next.name}. All logs agree again.`,
        "The small red numbers show the term that was there. Those entries were never committed, so no client has read them, and no acknowledged write is lost.",
      ];
    },
  },
};

const nodeCatchesUp = {
  id: "catch-up",
  title: "A node catches up",
  intro: [
    "The leader waits for a majority, not for every node. So a follower can be away while writes continue.",
    "How does it get what it has missed?",
  ],
  steps: {
    async "Kill a follower"(scene) {
      const node = await reset(scene);
      scene.node = nodes.findLast(other => other !== node && !other.witness);
      await act(scene.node, "kill");
      await scene.until(`${scene.node.name} to stop`, () => !isUp(scene.node));
      scene.last = scene.node.status.log_last_index;
      return [
        `${scene.node.name} is down. Its log ended at entry ${scene.last} when it last reported.`,
        `No election is needed, because ${node.name} still has a majority.`,
      ];
    },
    async "Write five keys"(scene) {
      const node = await commit(scene, 5);
      return [
        `${node.name} has committed ${entries(scene.last + 1, node.status.commit_index)} without ${scene.node.name}.`,
        node.status.fewer_copies_ms === null
          ? `${scene.node.name} could not win an election with its shorter log, so these entries are safe.`
          : `The witness stores no entries, only a mark: the last entry that it has vouched for. It will not vote for ${scene.node.name} until that node has the entry.`,
      ];
    },
    async "Start it again"(scene) {
      await repair();
      const node = await allAgree(scene);
      return [
        `${scene.node.name} has caught up. ${node.name} found the last entry that both logs share, and sent everything after it.`,
        "Now try your own: kill nodes until the quorum is lost, pause the leader, or cut a single link while you keep writing.",
      ];
    },
  },
};

export const scenes = [leaderDies, minorityIsCutOff, nodeCatchesUp];
