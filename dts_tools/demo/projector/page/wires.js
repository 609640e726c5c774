// Draws the wires that wiring.js lists, and lets messages run along them.
import { centre } from "./layout.js";
import { draw, STILL } from "./svg.js";

const HEAD = 14;

export class Wires {
  constructor(picture) {
    Object.assign(this, { picture, all: [], known: "" });
  }

  show(wires) {
    const { layers, say } = this.picture, known = JSON.stringify([wires, say("page.you")]);
    if (known === this.known) return;
    this.known = known;
    layers.wires.replaceChildren();
    this.all = wires.map((wire) => ({ ...wire, element: this.wire(wire) }));
  }

  wire({ from, to, points, kind = "", broken, label }) {
    const attributes = { class: `wire ${kind} ${broken ? "broken" : ""}`, "data-from": from, "data-to": to };
    const group = draw(this.picture.layers.wires, "g", attributes);
    const [[x1, y1], [x2, y2]] = points.slice(-2), angle = Math.atan2(y2 - y1, x2 - x1);
    const neck = [x2 - HEAD * Math.cos(angle), y2 - HEAD * Math.sin(angle)];
    draw(group, "polyline", { points: [...points.slice(0, -1), neck].join(" ") });
    const transform = `translate(${x2} ${y2}) rotate(${(angle * 180) / Math.PI})`;
    draw(group, "polygon", { points: `0,0 ${-HEAD},-7 ${-HEAD},7`, transform });
    if (label) draw(group, "text", { x: label[1], y: label[2], "text-anchor": label[3] }, this.picture.say(`wire.${label[0]}`));
    return group;
  }

  /** The wire between two boxes, or between the groups that they are in. */
  between(from, to) {
    const ends = (name) => [name, `${this.picture.member(name)?.role}s`];
    const find = (a, b) => this.all.find((wire) => ends(a).includes(wire.from) && ends(b).includes(wire.to));
    return find(from, to) ?? find(to, from);
  }

  /** Lights the wire between two boxes, and returns the points of the way from one to the other. */
  travel(from, to, milliseconds) {
    const wire = this.between(from, to), { places } = this.picture;
    if (!wire) return [centre(places[from]), centre(places[to])];
    wire.element.classList.add("lit");
    clearTimeout(wire.timer);
    wire.timer = setTimeout(() => wire.element.classList.remove("lit"), milliseconds);
    const forwards = [to, `${this.picture.member(to)?.role}s`].includes(wire.to);
    return forwards ? wire.points : wire.points.toReversed();
  }

  /** A message that is no task: a dot runs along the wires, as far as they are whole. */
  async spark(way, milliseconds = 350) {
    for (let index = 1; index < way.length; index += 1) {
      const wire = this.between(way[index - 1], way[index]);
      if (STILL || !wire || wire.broken) return;
      const dot = draw(this.picture.layers.sparks, "circle", { class: "spark", r: 6 });
      await dot.animate(frames(wire.points), { duration: milliseconds, fill: "forwards" }).finished;
      dot.remove();
    }
  }
}

/** Key frames for a move along points at an even speed. */
export function frames(points) {
  let length = 0;
  const passed = points.map(([x, y], index) => (length += index && Math.hypot(x - points[index - 1][0], y - points[index - 1][1])));
  return points.map(([x, y], index) => ({ transform: `translate(${x}px,${y}px)`, offset: length ? passed[index] / length : null }));
}
