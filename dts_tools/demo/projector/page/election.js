// The numbered nodes of the election in ZooKeeper, with an arrow from each to the nodes that it watches.
import { draw } from "./svg.js";

const WIDE = 266, NARROW = 212, HEIGHT = 58, GAP = 92, TOP = 36;

/** Draws the nodes in a row, lowest number first. The row shrinks if it is wider than `room`. */
export function drawElection(picture, parent, nodes, room) {
  const crowded = nodes.length > 2, width = crowded ? NARROW : WIDE;
  const scale = Math.min(1, room / (nodes.length * (width + GAP) - GAP));
  const row = draw(parent, "g", { transform: `translate(0 ${TOP}) scale(${scale})` });
  // A scheduler that has restarted has a second node until its old session expires.
  const live = nodes.filter((node) => picture.runs(node.owner) && node === nodes.findLast(({ owner }) => owner === node.owner));
  const rankOf = (node) => {
    if (!live.includes(node)) return "expires";
    if (node === nodes[0]) return "leads";
    return node === live.find((other) => other !== nodes[0]) ? "next" : "waits";
  };
  nodes.forEach((node, place) => {
    const x = place * (width + GAP), rank = rankOf(node);
    const number = crowded ? `…${node.number.slice(-3)}` : node.number;
    const entry = draw(row, "g", { class: `entry candidate ${{ leads: "election", expires: "stale" }[rank] ?? rank}` });
    draw(entry, "rect", { x, width, height: HEIGHT, rx: 8 });
    draw(entry, "text", { x: x + width / 2, y: 16 }, `${number} ${node.owner}`);
    draw(entry, "text", { class: "rank", x: x + width / 2, y: 43 }, picture.say(`election.${rank}`));
    for (const watched of node.watches) drawWatch(picture, row, place, watched, width);
  });
}

/** The arrow to a neighbour is straight. Others pass below the nodes between them. */
function drawWatch({ say }, row, from, to, width) {
  const group = draw(row, "g", { class: "watch" }), x = from * (width + GAP), end = to * (width + GAP) + width;
  if (from - to > 1) {
    draw(group, "path", { d: `M${x + 40} ${HEIGHT} v24 H${end - 40} v-22 m-8 12 l8 -12 l8 12` });
    return;
  }
  draw(group, "path", { d: `M${x} 38 H${end + 3} m12 -8 l-12 8 l12 8` });
  draw(group, "text", { x: x - GAP / 2, y: 22 }, say("election.watches"));
}
