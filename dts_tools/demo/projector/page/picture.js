// Draws the processes and servers. wiring.js connects them, servers.js fills bus and registry, tasks.js moves the tasks.
import { layout, viewBox } from "./layout.js";
import { drawRegistry, drawTopics } from "./servers.js";
import { draw, STILL } from "./svg.js";
import { Tasks } from "./tasks.js";
import { Wires } from "./wires.js";
import { wiring } from "./wiring.js";

const SIGNS = { dead: "✕", frozen: "❄", stopped: "■" };
/** The server that has each part with the profile `real`. Otherwise Redis has it. */
const SERVERS = { bus: "kafka", registry: "zookeeper" };
const TOPIC = /^(orders .*|heartbeats|status|logs)$/;

export class Picture {
  constructor(svg, stage, say, clicked) {
    Object.assign(this, { stage, say, clicked, places: {}, known: "", members: [] });
    svg.setAttribute("viewBox", viewBox(stage));
    this.layers = Object.fromEntries(["servers", "wires", "sparks", "nodes", "tasks"].map((name) => [name, draw(svg, "g")]));
    this.wires = new Wires(this);
    this.tasks = new Tasks(this);
  }

  /** Shows a document; `instant` without moving anything, for a page that has just been opened. */
  show(shown, instant) {
    if (!shown.members.length) return;
    const before = this.members, names = JSON.stringify([shown.members.map((one) => one.name), this.say("page.you")]);
    this.members = shown.members;
    if (names !== this.known) {
      this.known = names;
      this.build();
    }
    for (const one of shown.members) if (this.nodes[one.name]) this.update(one, shown);
    this.fill("bus", shown.topics, drawTopics);
    this.fill("registry", shown.registry && { ...shown.registry, nodes: shown.election }, drawRegistry);
    this.wires.show(wiring(this, shown));
    for (const one of this.withRole("agent")) this.pulse(one, before.find(({ name }) => name === one.name), instant);
    this.tasks.show(shown.tasks, instant);
  }

  member(name) {
    return this.members.find((one) => one.name === name);
  }

  withRole(role) {
    return this.members.filter((one) => one.role === role);
  }

  /** The member that has the bus or the registry. */
  server(part) {
    return this.withRole(SERVERS[part])[0] ?? this.member("redis");
  }

  /** Whether the process of a box runs; for a group, whether one of them does. */
  runs(name) {
    if (TOPIC.test(name)) return this.runs("bus");
    const group = name in SERVERS ? [this.server(name)] : this.member(name) ? [this.member(name)] : this.withRole(name.slice(0, -1));
    return name === "you" || group.some((one) => one.state === "running");
  }

  /** Begins with an empty picture, to repeat a step. */
  clear() {
    this.tasks.clear();
  }

  build() {
    this.places = layout(this.stage, this.members);
    this.layers.servers.replaceChildren();
    this.layers.nodes.replaceChildren();
    this.tasks.clear();
    this.nodes = {};
    for (const name of this.stage > 1 ? ["schedulers", "managers", "agents"] : []) {
      if (this.places[name]) draw(this.layers.servers, "rect", { class: "group", rx: 20, ...this.places[name] });
    }
    this.node("you", "you running", this.say("page.you"));
    for (const part of Object.keys(SERVERS)) {
      if (!this.places[part]) continue;
      const { name, role } = this.server(part);
      this.node(part, part, role === "redis" ? this.say(`${part}.redis`) : name, name);
    }
    for (const { name, role } of this.members) if (this.places[name]) this.node(name, role, name, name);
  }

  /** Draws a box. A click on it offers the faults of `member`. */
  node(id, role, title, member) {
    const box = this.places[id], layer = id in SERVERS ? this.layers.servers : this.layers.nodes;
    const group = draw(layer, "g", { class: `node ${role}`, transform: `translate(${box.x} ${box.y})` });
    draw(group, "rect", { class: "box", rx: 14, width: box.width, height: box.height });
    const centred = { x: box.width / 2, y: box.height / 2 + 8, "text-anchor": "middle" };
    draw(group, "text", { class: "name", ...(member ? { x: 14, y: 33 } : centred) }, title);
    // Boxes with contents have their state beside the name.
    const beside = ["agent", "redis", "bus"].includes(role);
    group.state = draw(group, "text", beside ? { class: "note state end", x: box.width - 12, y: 32 } : { class: "note state", x: 14, y: 63 });
    group.content = draw(group, "g", { class: "content" });
    if (role === "redis") {
      const middle = box.height * 0.4;
      draw(group.content, "text", { class: "note", x: 14, y: 62 }, this.say("page.waiting"));
      draw(group.content, "line", { x1: 14, x2: box.width - 14, y1: middle, y2: middle });
      draw(group.content, "text", { class: "note", x: 14, y: middle + 26 }, this.say("page.done"));
      group.count = draw(group.content, "text", { class: "note", x: 14, y: box.height - 14 });
    }
    if (role === "agent") {
      group.lease = draw(group, "rect", { class: "lease", x: 10, y: box.height - 12, width: box.width - 20, height: 6, rx: 3 });
    }
    if (member && this.clicked) {
      for (const [name, value] of Object.entries({ tabindex: 0, role: "button", "aria-label": member })) group.setAttribute(name, value);
      group.addEventListener("click", () => this.clicked(this.member(member), group));
      group.addEventListener("keydown", (event) => event.key === "Enter" && this.clicked(this.member(member), group));
    }
    this.nodes[id] = group;
  }

  /** Shows that a box is dead, frozen or stopped; while it runs, it has the `usual` text. */
  state(group, kind, { state }, usual) {
    group.setAttribute("class", `node ${kind} ${state}`);
    group.state.textContent = state === "running" ? usual : `${SIGNS[state]} ${this.say(`page.${state}`)}`;
  }

  update(one, shown) {
    const group = this.nodes[one.name], leads = one.term && one.state === "running";
    // While the registry does not answer, nobody can see who leads.
    const standsBy = one.role === "scheduler" && shown.registry;
    const usual = leads ? `★ ${this.say("page.leads", one)}` : standsBy ? this.say("page.standby") : "";
    this.state(group, `${one.role} ${leads ? "leader" : ""}`, one, usual);
    if (group.count) group.count.textContent = shown.letters ? this.say("page.letters", { count: shown.letters }) : "";
  }

  /** Draws the contents of the bus or the registry again, if they have changed. */
  fill(part, observed, drawContent) {
    const group = this.nodes[part];
    if (!group) return;
    const server = this.server(part);
    const known = JSON.stringify([observed, this.members.map((one) => [one.state, one.term, one.beat !== undefined])]);
    if (known === group.known) return;
    group.known = known;
    this.state(group, part, server, this.say(server.role === "redis" ? "bus.in_redis" : `${part}.${server.role}`));
    group.content.replaceChildren();
    drawContent(this, group.content, observed);
  }

  /** Stops the bars of the leases at a time of a recorded run. `renewed` has the time of each agent's last renewal. */
  holdLeases(seconds, renewed) {
    for (const { name } of this.withRole("agent")) {
      for (const animation of this.nodes[name].lease.getAnimations()) {
        animation.pause();
        animation.currentTime = (seconds - renewed[name]) * 1000;
      }
    }
  }

  /** An agent's bar shrinks until its lease is renewed. Each heartbeat is a dot on its way to the leader. */
  pulse(agent, before, instant) {
    const bar = this.nodes[agent.name].lease, [renewals, seconds] = agent.lease ?? [0, 0];
    if (renewals !== bar.renewals) {
      bar.renewals = renewals;
      bar.getAnimations().forEach((one) => one.cancel());
      const timing = { duration: seconds * 1000, fill: "forwards", easing: STILL ? "steps(2)" : "linear" };
      bar.animate([{ transform: "scaleX(1)" }, { transform: "scaleX(0)" }], timing);
      if (!instant && this.stage < 3) this.wires.spark([agent.name, "redis"]);
    }
    if (instant || agent.beat === undefined || agent.beat === before?.beat) return;
    this.wires.spark([agent.name, "heartbeats", this.members.find((one) => one.term)?.name]);
  }
}
