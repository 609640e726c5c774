// Moves tasks along the way that their history tells. Each step is shown, however quickly it happened.
import { centre } from "./layout.js";
import { draw, STILL } from "./svg.js";
import { frames } from "./wires.js";

const FINAL = ["SUCCESS", "FAILED", "CANCELLED", "SKIPPED"];
const STEP = 420, APART = 140, PILL = 28, DOT = 16, GAP = 6, BY = 74;
/** How many tasks are shown on their way at once. More would hide the picture, so the others only change places. */
const CROWD = 10;
const pause = (milliseconds) => new Promise((done) => setTimeout(done, milliseconds));

export class Tasks {
  constructor(picture) {
    Object.assign(this, { picture, all: new Map(), widths: new Map(), due: 0 });
  }

  show(tasks, instant) {
    const lengths = new Map(tasks.map((one) => [one.id, one.trail.length]));
    for (const [id, task] of this.all) {
      // After a jump in time, a task is drawn again if it is on its way, or further than it was then.
      if (!lengths.has(id) || (instant && (task.busy || task.known > lengths.get(id)))) this.remove(id, task);
    }
    for (const one of tasks) {
      const task = this.all.get(one.id) ?? this.add(one);
      const steps = one.trail.slice(task.known);
      task.known = one.trail.length;
      if (instant || (!task.busy && this.moving() >= CROWD)) {
        for (const step of steps) this.enter(task, step);
      } else if (steps.length) {
        task.steps.push(...steps);
        this.run(task);
      }
    }
    this.arrange();
  }

  clear() {
    for (const [id, task] of this.all) this.remove(id, task);
  }

  moving() {
    return [...this.all.values()].filter((one) => one.busy).length;
  }

  add(one) {
    const element = draw(this.picture.layers.tasks, "g", { class: "task" });
    const rect = draw(element, "rect"), label = draw(element, "text"), by = draw(element, "text", { class: "by" });
    const task = { wide: 0, name: one.name, element, rect, label, by, known: 0, steps: [], place: "redis", shelf: "waiting", busy: false };
    this.all.set(one.id, task);
    // Until its first move, so that new tasks don't pile up on "you".
    element.style.visibility = "hidden";
    this.jump(task, centre(this.picture.places.you));
    this.name(task, 1);
    this.size(task, false);
    return task;
  }

  remove(id, task) {
    this.all.delete(id);
    task.gone = true;
    task.element.style.opacity = 0;
    setTimeout(() => task.element.remove(), 400);
  }

  name(task, attempt) {
    const name = task.name.length > 13 ? `${task.name.slice(0, 12)}…` : task.name;
    const text = attempt > 1 ? `${name} · ${attempt}` : name;
    if (text === task.label.textContent) return;
    task.label.textContent = text;
    // To measure a text, the browser lays out the whole picture. All digits are equally wide.
    const shape = text.replace(/\d/g, "0");
    if (!this.widths.has(shape)) this.widths.set(shape, task.label.getComputedTextLength());
    task.wide = 22 + this.widths.get(shape);
  }

  async run(task) {
    if (task.busy) return;
    task.busy = true;
    // Tasks that come together follow each other, so that each can be seen.
    const others = [...this.all.values()].filter((one) => one.busy && one.place === task.place).length - 1;
    await pause(Math.min(others * APART, 1500));
    while (task.steps.length && !task.gone) {
      const step = task.steps.shift(), pace = STEP / (1 + task.steps.length / 4);
      const way = this.way(task, step).filter((name) => this.picture.places[name]);
      task.flies = way.length > 1;
      // On its way, a task is a dot, which covers no label.
      if (task.flies) this.size(task, true);
      for (let index = 1; index < way.length; index += 1) {
        const points = this.picture.wires.travel(way[index - 1], way[index], pace);
        if (!STILL) task.element.animate(frames(points), { duration: pace, easing: "ease-in-out" });
        this.move(task, points.at(-1), 0);
        await pause(pace);
      }
      task.flies = false;
      this.enter(task, step);
      this.arrange();
      await pause(pace);
    }
    task.busy = false;
    this.arrange();
  }

  /** The boxes through which a step leads. */
  way(task, [status, by, agent]) {
    const { picture } = this, here = task.place, role = picture.member(by)?.role;
    if (!task.element.classList.contains("known")) {
      task.element.classList.add("known");
      // The leader creates the runs of a schedule.
      return { api: ["you", by, "managers", "redis"], scheduler: [by, "redis"] }[role] ?? ["you", "redis"];
    }
    if (status === "SCHEDULED") return by === agent ? ["redis", agent] : ["redis", by, "redis"];
    const toAgent = picture.stage > 2 ? [task.leader, `orders ${agent}`, agent] : ["redis", agent];
    if (status === "DISPATCHED") return toAgent;
    if (status === "RUNNING") {
      if (picture.stage > 2) picture.wires.spark(picture.stage > 3 ? [agent, "managers", "redis"] : [agent, "status", by, "redis"]);
      return here === agent ? [] : toAgent;
    }
    if (here === "redis") return [];
    return role === "manager" ? [here, "status", by, "redis"] : role === "agent" ? [here, "redis"] : [];
  }

  enter(task, [status, by, agent, attempt]) {
    if (status === "SCHEDULED") task.leader = by;
    const withAgent = ["DISPATCHED", "RUNNING"].includes(status) || (status === "SCHEDULED" && this.picture.stage === 1);
    task.place = withAgent ? agent : "redis";
    task.shelf = FINAL.includes(status) ? "done" : "waiting";
    task.element.setAttribute("class", `task known ${status} ${task.small ? "small" : ""}`);
    this.name(task, attempt);
    this.size(task, task.small);
    task.by.textContent = task.shelf === "done" && this.picture.stage > 1 && agent ? agent : "";
  }

  /** Gives each task that is not on its way a slot in its box: soon, and once for all changes until then. */
  arrange() {
    this.due ||= setTimeout(() => {
      this.due = 0;
      this.place();
    }, 30);
  }

  place() {
    const boxes = new Map();
    const settled = [...this.all.values()].filter((task) => !task.flies && task.element.classList.contains("known"));
    for (const task of settled) {
      const id = task.place === "redis" ? `redis ${task.shelf}` : task.place;
      boxes.set(id, [...(boxes.get(id) ?? []), task]);
    }
    for (const [id, tasks] of boxes) {
      const space = this.space(id);
      if (!space) continue;
      // A row for each task, or rows of several, or dots without names: the first of these that fits.
      const forms = [[false, true], [false, false], [true, false]].map(([small, listed]) => ({ small, listed }));
      const form = forms.find((one) => this.slots(tasks, space, one).at(-1)[1] < space.y + space.height) ?? forms.at(-1);
      this.slots(tasks, space, form).forEach((at, index) => {
        const task = tasks[index];
        this.size(task, form.small);
        task.by.style.display = form.listed && task.wide + BY <= space.width ? "" : "none";
        task.element.classList.toggle("held", !this.picture.runs(task.place));
        this.move(task, at, 300);
      });
    }
  }

  /** The centres of tasks in a space, row by row. */
  slots(tasks, space, { small, listed }) {
    const high = small ? DOT : PILL;
    let x = 0, y = 0;
    return tasks.map((task) => {
      const wide = small ? DOT : task.wide;
      if (x && (listed || x + wide > space.width)) [x, y] = [0, y + high + GAP];
      x += wide + GAP;
      return [space.x + x - GAP - wide / 2, space.y + y + high / 2];
    });
  }

  /** Where the centres of tasks may be: in a box, or on one of the two shelves of Redis. */
  space(id) {
    const [name, shelf] = id.split(" "), box = this.picture.places[name];
    if (!box) return null;
    const line = box.height * 0.4;
    const [top, end] = { waiting: [74, line - 18], done: [line + 38, box.height - 48] }[shelf] ?? [44, box.height - 28];
    return { x: box.x + 14, y: box.y + top, width: box.width - 28, height: end - top };
  }

  size(task, small) {
    const wide = small ? DOT : task.wide, high = small ? DOT : PILL;
    if (wide === task.drawn) return;
    Object.assign(task, { small, drawn: wide });
    task.element.classList.toggle("small", small);
    task.by.setAttribute("x", wide / 2 + 8);
    for (const [name, value] of Object.entries({ x: -wide / 2, y: -high / 2, width: wide, height: high, rx: high / 2 })) {
      task.rect.setAttribute(name, value);
    }
  }

  jump(task, [x, y]) {
    task.element.style.transform = `translate(${x}px,${y}px)`;
  }

  move(task, at, milliseconds) {
    task.element.style.visibility = "";
    task.element.style.transition = `transform ${milliseconds}ms ease-in-out, opacity .4s`;
    this.jump(task, at);
  }
}
