// Who talks to whom in each stage. The code of a stage decides which wires can exist, and what was observed which do.
import { bottom, centre, right } from "./layout.js";

const middle = (one) => centre(one)[1];

/**
 * Returns the wires of a picture: {from, to, points, kind, broken, label: [text id, x, y, anchor]}.
 * An arrow points the way of the message. A wire is broken if one of its ends does not run.
 */
export function wiring(picture, shown) {
  const { stage, places } = picture, found = [];
  const add = (from, to, points, more = {}) =>
    found.push({ from, to, points, ...more, broken: more.broken || !picture.runs(from) || !picture.runs(to) });
  /** A level wire between two boxes, with its label above. */
  const level = (from, to, y, text, more = {}) => {
    const [a, b] = [places[from], places[to]], [x1, x2] = a.x < b.x ? [right(a), b.x] : [a.x, right(b)];
    add(from, to, [[x1, y], [x2, y]], { label: text && [text, (x1 + x2) / 2, y - 12, "middle"], ...more });
  };
  const tools = { add, level, places, picture, leader: shown.members.find((one) => one.term)?.name };
  if (stage < 3) direct(tools);
  else overBus(tools, shown.topics);
  if (stage > 1) toRegistry(tools);
  if (stage > 3) calls(tools, shown.registry);
  return found;
}

/** Stages 1 and 2: agents take tasks from Redis, and write results into it. */
function direct({ level, places, picture, leader }) {
  level("you", "redis", middle(places.you), "push");
  if (leader) level(leader, "redis", middle(places[leader]), "assigns");
  for (const { name, through } of picture.withRole("agent")) {
    const y = middle(places[name]), cut = through && !picture.runs(through);
    level("redis", name, y - 24, !through && "takes", { broken: cut });
    level(name, "redis", y + 24, !through && "writes", { broken: cut });
  }
}

/** From stage 3 on: the leader and the agents write topics; agents, the leader and task-managers read them. */
function overBus({ add, level, places, picture, leader }, topics) {
  const { agents, redis, you } = places, trunk = agents.x + 60;
  if (picture.stage === 3) {
    const [x] = centre(you);
    add("you", "redis", [[x, bottom(you)], [x, redis.y]], { label: ["push", x + 14, bottom(you) + 38, "start"] });
  }
  const store = (name, y, text) => level(name, "redis", y, "", { label: [text, right(redis) + 38, y - 12, "middle"] });
  if (leader) store(leader, Math.max(middle(places[leader]), redis.y + 30), "assigns");
  store("managers", places.managers.y + 40, "stores");
  const mouth = (name, offset) => [right(places[name]), middle(places[name]) + offset];
  picture.withRole("agent").forEach(({ name }, row) => {
    const id = `orders ${name}`, topic = places[id], y = middle(topic), agent = places[name];
    if (leader) add(leader, id, [mouth(leader, row * 10 - 24), [topic.x, y]]);
    add(id, name, [[right(topic), y], [agent.x, Math.max(y, agent.y + 24)]]);
  });
  level("agents", "heartbeats", middle(places.heartbeats) + 10);
  if (leader) add("heartbeats", leader, [[places.heartbeats.x, middle(places.heartbeats)], mouth(leader, 28)]);
  for (const { kind, readers } of topics.filter((one) => ["status", "logs"].includes(one.kind))) {
    const topic = places[kind], y = middle(topic), logs = kind === "logs";
    add("agents", kind, [[trunk, bottom(agents)], [trunk, y], [right(topic), y]]);
    for (const name of readers.filter((one) => places[one])) {
      add(kind, name, [[topic.x, y], mouth(name, logs ? 18 : -8)], { kind: logs ? "minor" : "" });
    }
  }
  // Agents keep one connection to Redis. It passes below everything else.
  const x = right(agents) - 50, end = right(redis) - 26, y = 820;
  add("agents", "redis", [[x, bottom(agents)], [x, y], [end, y], [end, bottom(redis)]],
    { kind: "minor", label: [picture.stage === 3 ? "reads" : "lease", x - 12, y - 9, "end"] });
}

function toRegistry({ add, places, picture }) {
  const y = bottom(places.registry), kind = "registry";
  const up = (group, x, text, side = 1) =>
    add(group, "registry", [[x, places[group].y], [x, y]], { kind, label: [text, x + 14 * side, y + 30, side > 0 ? "start" : "end"] });
  up("schedulers", right(places.schedulers) - 30, "elects", picture.stage > 2 ? 1 : -1);
  up("agents", centre(places.agents)[0] - 40, "registers");
  if (picture.stage < 4) return;
  const { managers } = places, x = managers.x + 40, lane = 330;
  // Around the schedulers, on the side of Redis.
  add("managers", "registry", [[x, managers.y], [x, 490], [lane, 490], [lane, y]], { kind, label: ["registers", x + 14, 522, "start"] });
  for (const { name } of picture.withRole("api")) {
    const api = places[name];
    add("registry", name, [[60, y], [60, 132], [8, 132], [8, middle(api)], [api.x, middle(api)]], { kind, label: ["finds", 74, 134, "start"] });
  }
}

/** From stage 4 on: task-apis and agents call any task-manager that the registry lists. */
function calls({ add, level, places, picture }, registry) {
  const { agents, managers, you } = places, kind = "rpc";
  // While the registry does not answer, callers use the addresses that they know.
  const broken = registry ? !registry.providers.some((name) => picture.runs(name)) : false;
  for (const { name } of picture.withRole("api")) {
    const api = places[name], [x] = centre(api), y = middle(api);
    add("you", name, [[x, you.y], [x, bottom(api)]], { label: ["http", x + 16, you.y - 14, "start"] });
    level(name, "managers", y, "", { kind, broken, label: ["rpc", managers.x - 52, y - 12, "middle"] });
  }
  const [x] = centre(agents), [end] = centre(managers), y = 788;
  add("agents", "managers", [[x, bottom(agents)], [x, y], [end, y], [end, bottom(managers)]],
    { kind, broken, label: [broken ? "no_provider" : "start", centre(places.bus)[0], y - 11, "middle"] });
}
