// The contents of the bus and of the registry, as they were last observed.
import { draw } from "./svg.js";

const MESSAGE = 9, GAP = 3;
/** For each group of the registry: its name there, and where it is drawn in stages 2, 3 and later. */
const GROUPS = {
  providers: ["dts/task-manager/providers", null, null, 182],
  schedulers: ["live-schedulers", 230, 400, 490],
  election: ["scheduler/election", 600, 730, 790],
  agents: ["live-agents", 1040, 1040, 1040],
};

export function drawTopics(picture, parent, topics) {
  const { say, places } = picture, answers = picture.runs("bus");
  for (const topic of topics) {
    const box = places[topic.kind === "orders" ? `orders ${topic.readers[0]}` : topic.kind];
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
  return topic.waiting === null ? say("bus.sent", { count: topic.sent }) : say("bus.waiting", { count: topic.waiting });
}

export function drawRegistry(picture, parent, registry) {
  const { say } = picture, root = picture.server("registry").role === "zookeeper" ? "/" : "";
  for (const [id, [path, ...starts]] of Object.entries(GROUPS)) {
    let x = starts[Math.min(picture.stage, 4) - 2];
    if (x === null) continue;
    const group = draw(parent, "g", { class: id }), names = picture.runs("registry") && registry?.[id];
    draw(group, "text", { class: "key", x, y: 32 }, root + path);
    if (!names?.length) draw(group, "text", { class: "note", x, y: 70 }, say(names ? "registry.empty" : "bus.unknown"));
    for (const name of names || []) {
      // An entry outlives its process until the session ends.
      const entry = draw(group, "g", { class: `entry ${id} ${picture.runs(name) ? "" : "stale"}` });
      const rect = draw(entry, "rect", { x, y: 46, height: 34, rx: 8 });
      const text = id === "election" ? say("registry.term", { name, term: picture.member(name)?.term }) : name;
      const label = draw(entry, "text", { y: 63 }, text), width = label.getComputedTextLength() + 20;
      rect.setAttribute("width", width);
      label.setAttribute("x", x + width / 2);
      x += width + 8;
    }
  }
}
