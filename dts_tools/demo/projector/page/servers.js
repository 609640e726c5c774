// The contents of the bus and of the registry, as they were last observed.
import { drawElection } from "./election.js";
import { draw } from "./svg.js";

const MESSAGE = 9, GAP = 3;
/** The groups of the registry: the path of each, and the stage that adds it. */
const GROUPS = { schedulers: ["live-schedulers", 2], agents: ["live-agents", 2], providers: ["dts/task-manager/providers", 4] };
const ELECTION = 172, MEMBERS = 822;

export function drawTopics(picture, parent, topics) {
  const { say, places } = picture, answers = picture.runs("bus");
  for (const topic of topics) {
    const box = places[topic.kind === "orders" ? `orders ${topic.readers[0]}` : topic.kind];
    // An agent that somebody has added by hand is not in the picture.
    if (!box) continue;
    const transform = `translate(${box.x - places.bus.x} ${box.y - places.bus.y})`, backlog = answers && topic.waiting;
    const group = draw(parent, "g", { class: `topic ${topic.kind} ${backlog ? "backlog" : ""}`, transform });
    draw(group, "rect", { rx: 8, width: box.width, height: box.height });
    draw(group, "text", { class: "key", x: 12, y: 25 }, topic.name);
    const large = topic.kind === "status", y = large ? 58 : 51, end = box.width - 12;
    draw(group, "text", { class: "note count", x: 12, y }, answers ? count(picture, topic) : say("bus.unknown"));
    if (!answers) continue;
    // The bus lists a dead reader until its session ends.
    const readers = topic.readers.filter((name) => picture.runs(name));
    const unread = ["status", "logs"].includes(topic.kind) && !readers.length;
    const aside = unread ? say("bus.unread") : topic.dead_letters ? say("page.letters", { count: topic.dead_letters })
      : topic.sent !== null && topic.waiting !== null ? say("bus.sent", { count: topic.sent }) : "";
    draw(group, "text", { class: `note end ${unread || topic.dead_letters ? "alarm" : ""}`, x: end, y }, aside);
    if (!large) continue;
    if (!unread && !topic.waiting) {
      draw(group, "text", { class: "note", x: 12, y: 96 }, say("bus.read_by", { names: readers.join(", ") }));
    }
    const inRow = Math.floor((box.width - 24 + GAP) / (MESSAGE + GAP));
    for (let index = 0; index < Math.min(topic.waiting, 2 * inRow); index += 1) {
      const at = { x: 12 + (index % inRow) * (MESSAGE + GAP), y: 70 + Math.floor(index / inRow) * 21 };
      draw(group, "rect", { class: "message", rx: 2, width: MESSAGE, height: 18, ...at });
    }
  }
}

function count({ say, members }, topic) {
  if (topic.kind === "heartbeats") {
    const agents = members.filter((one) => one.role === "agent");
    return say("bus.beating", { count: agents.filter((one) => one.beat !== undefined).length, agents: agents.length });
  }
  if (topic.kind === "orders" && topic.partitions.length) return say("kafka.only_partition", topic.partitions[0]);
  return topic.waiting === null ? say("bus.sent", { count: topic.sent }) : say("bus.waiting", { count: topic.waiting });
}

export function drawRegistry(picture, parent, registry) {
  const { say } = picture, root = picture.server("registry").role === "zookeeper" ? "/" : "";
  const known = picture.runs("registry") && registry;
  const groups = Object.entries(GROUPS).filter(([, [, stage]]) => stage <= picture.stage), pitch = 96 / groups.length;
  groups.forEach(([id, [path]], row) => {
    const group = draw(parent, "g", { class: id }), y = 4 + pitch * (row + 0.5);
    const key = draw(group, "text", { class: "key", x: MEMBERS, y: y + 6 }, root + path);
    drawEntries(picture, group, id, known && known[id], [MEMBERS + Math.max(180, key.getComputedTextLength() + 12), y]);
  });
  const group = draw(parent, "g", { class: "election", transform: `translate(${ELECTION} 0)` });
  const width = MEMBERS - ELECTION - 26;
  draw(group, "text", { class: "key", y: 24 }, `${root}scheduler/election`);
  if (!known || !known.nodes.length) return drawEntries(picture, group, "election", known && known.election, [0, 60]);
  draw(group, "text", { class: "note end", x: width, y: 24 }, say("election.rule"));
  drawElection(picture, group, known.nodes, width);
}

/** Draws names in a row. There are no `names` while the registry does not answer. */
function drawEntries(picture, group, id, names, [x, y]) {
  const { say } = picture;
  if (!names?.length) draw(group, "text", { class: "note", x, y: y + 6 }, say(names ? "registry.empty" : "bus.unknown"));
  for (const name of names || []) {
    // An entry outlives its process until the session ends.
    const entry = draw(group, "g", { class: `entry ${id} ${picture.runs(name) ? "" : "stale"}` });
    const rect = draw(entry, "rect", { x, y: y - 14, height: 28, rx: 8 });
    const text = id === "election" ? say("registry.term", { name, term: picture.member(name)?.term }) : name;
    const label = draw(entry, "text", { y }, text), width = label.getComputedTextLength() + 16;
    rect.setAttribute("width", width);
    label.setAttribute("x", x + width / 2);
    x += width + 8;
  }
}
