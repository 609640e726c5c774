"use strict";
// Draws a line of output as a terminal would, with colours and carriage returns. It follows the rules of
// common/text/terminal.py and output_html.py, which are too slow for a whole log. A test compares them.

const INVISIBLE = /[\x00-\x08\x0b-\x1f\x7f-\x9f\xad\u061c\u180e\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ufff9-\uffff]/;
const CONTROL_SEQUENCE = /(?:\x1b\[|\x9b)([0-?]*)([ -/]*)/.source;
const COMMAND_STRING = /(?:\x1b[\]PX^_]|[\x90\x98\x9d-\x9f])[^\x07\x1b\x80-\x9f\n]*/.source;
const SHORT_SEQUENCE = /\x1b[ -/]*/.source;
const CONTROL = new RegExp(
  `${CONTROL_SEQUENCE}([@-~])|${COMMAND_STRING}(?:\x07|\x1b\\\\|\x9c)|${SHORT_SEQUENCE}[0-Z\\\\\`-~]|${INVISIBLE.source}`, "g");
const UNFINISHED_CONTROL = new RegExp(`(?:${CONTROL_SEQUENCE}|${COMMAND_STRING}\x1b?|${SHORT_SEQUENCE})$`);
const LONGEST_SEQUENCE = 4096;
// A longer line is split into rows, so that the browser never lays out megabytes at once.
const LONGEST_ROW = 4096;

const EFFECTS = {
  1: { bold: true }, 2: { dim: true }, 3: { italic: true }, 4: { underline: true }, 7: { inverse: true },
  9: { strike: true }, 21: { underline: true }, 22: { bold: false, dim: false }, 23: { italic: false },
  24: { underline: false }, 27: { inverse: false }, 29: { strike: false }, 39: { ink: null }, 49: { paper: null },
};
const PALETTE = [
  [0, 0, 0], [205, 49, 49], [13, 188, 121], [229, 229, 16], [36, 114, 200], [188, 63, 188], [17, 168, 205], [229, 229, 229],
  [102, 102, 102], [241, 76, 76], [35, 209, 139], [245, 245, 67], [59, 142, 234], [214, 112, 214], [41, 184, 219], [255, 255, 255],
];

const visibleSymbol = (character) => {
  const code = character.charCodeAt(0);
  if (code < 0x20) return String.fromCharCode(0x2400 + code);
  return `⟨U+${code.toString(16).toUpperCase().padStart(4, "0")}⟩`;
};

const nearestColour = ([red, green, blue]) => {
  const distances = PALETTE.map((colour) => (colour[0] - red) ** 2 + (colour[1] - green) ** 2 + (colour[2] - blue) ** 2);
  return distances.indexOf(Math.min(...distances));
};

// Takes the codes after a 38 or 48, and returns one of the 16 colours.
const takeColour = (codes) => {
  const take = () => Math.min(codes.shift() ?? 0, 255);
  const kind = take();
  if (kind === 2) return nearestColour([take(), take(), take()]);
  if (kind !== 5) return null;
  const number = take();
  if (number < 16) return number;
  if (number >= 232) return nearestColour(Array(3).fill(8 + 10 * (number - 232)));
  const levels = [36, 6, 1].map((step) => Math.floor((number - 16) / step) % 6);
  return nearestColour(levels.map((level) => level && 55 + 40 * level));
};

// There is one object for each style, and it remembers its changes, because a log repeats a few of them very often.
class TextStyle {
  static #known = new Map();
  static PLAIN = TextStyle.#of({ ink: null, paper: null });
  #changes = new Map();

  static #of(values) {
    const style = new TextStyle(values);
    const key = [style.classes, Boolean(values.inverse), values.ink, values.paper].join();
    if (!TextStyle.#known.has(key)) TextStyle.#known.set(key, style);
    return TextStyle.#known.get(key);
  }

  constructor(values) {
    const ink = values.inverse ? values.paper ?? 0 : values.ink;
    const paper = values.inverse ? values.ink ?? 7 : values.paper;
    const names = ["bold", "dim", "italic", "underline", "strike"].filter((name) => values[name]);
    if (ink !== null) names.push(`ink-${ink}`);
    if (paper !== null) names.push(`paper-${paper}`);
    this.values = values;
    this.classes = names.join(" ");
  }

  after(parameters) {
    const known = this.#changes.get(parameters);
    if (known) return known;
    const codes = parameters.split(/[;:]/).map((code) => Number(code) || 0);
    let values = { ...this.values };
    while (codes.length) {
      const code = codes.shift();
      if (code === 0) values = { ...TextStyle.PLAIN.values };
      else if (code === 38) values.ink = takeColour(codes);
      else if (code === 48) values.paper = takeColour(codes);
      else if (code >= 30 && code <= 37) values.ink = code - 30;
      else if (code >= 40 && code <= 47) values.paper = code - 40;
      else if (code >= 90 && code <= 97) values.ink = code - 82;
      else if (code >= 100 && code <= 107) values.paper = code - 92;
      else Object.assign(values, EFFECTS[code]);
    }
    const style = TextStyle.#of(values);
    if (this.#changes.size < 256) this.#changes.set(parameters, style);
    return style;
  }
}

// The row that is being written. `spans` are its parts that have a style, as {from, to, classes} in their order.
class TerminalRow {
  text = "";
  spans = [];
  cursor = 0;
  style = TextStyle.PLAIN;

  // Begins the next row, in the same style.
  clear() {
    this.text = "";
    this.spans = [];
    this.cursor = 0;
  }

  // Draws output without line feeds from the index `from` on. Returns where it stopped, which is early if the row is full.
  draw(output, from) {
    // Without this limit, each row of a huge line would search all the rest for a control character.
    const part = output.slice(from, from + LONGEST_ROW + 1);
    if (!INVISIBLE.test(part)) return from + this.#write(part);
    let at = from;
    while (at < output.length) {
      CONTROL.lastIndex = at;
      const control = CONTROL.exec(output);
      at += this.#write(output.slice(at, control?.index));
      if (!control || at < control.index || !this.#obey(control)) break;
      at += control[0].length;
    }
    return at;
  }

  // Returns false if the row has no room for the character's symbol.
  #obey(control) {
    const sequence = control[0];
    const command = control[2] ? "" : control[3];
    if (command === "m") this.style = this.style.after(control[1]);
    else if (command === "K") this.#erase(control[1]);
    else if (sequence === "\r") this.cursor = 0;
    else if (sequence === "\b") this.cursor = Math.max(0, this.cursor - 1);
    else if (sequence.length === 1) {
      const symbol = visibleSymbol(sequence);
      if (this.cursor + symbol.length > LONGEST_ROW) return false;
      this.#write(symbol);
    }
    return true;
  }

  // Returns how many characters had room.
  #write(text) {
    let length = Math.min(text.length, LONGEST_ROW - this.cursor);
    // A surrogate pair stays in one row.
    if (length && text.codePointAt(length - 1) > 0xffff) length -= 1;
    if (length) this.#replace(this.cursor, this.cursor + length, text.slice(0, length), this.style.classes);
    this.cursor += length;
    return length;
  }

  #erase(mode) {
    const upToCursor = Math.min(this.cursor + 1, this.text.length);
    if (mode === "1" || mode === "2") this.#replace(0, upToCursor, " ".repeat(upToCursor), "");
    if (mode === "" || mode === "0" || mode === "2") this.#replace(this.cursor, this.text.length, "", "");
  }

  #replace(from, to, text, classes) {
    if (from === this.text.length) {
      this.text += text;
      if (classes) this.spans.push({ from, to, classes });
      return;
    }
    this.text = this.text.slice(0, from) + text + this.text.slice(to);
    const written = classes ? [{ from, to, classes }] : [];
    this.spans = [...spansWithin(this.spans, 0, from), ...written, ...spansWithin(this.spans, to, this.text.length)];
  }
}

const spansWithin = (spans, from, to) =>
  spans
    .filter((part) => part.to > from && part.from < to)
    .map((part) => ({ from: Math.max(part.from, from), to: Math.min(part.to, to), classes: part.classes }));
