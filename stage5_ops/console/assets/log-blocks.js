"use strict";
// Keeps a task's output in memory, as blocks of rows.
//
// A position counts all bytes that an attempt has printed, also those that were not stored. So a row keeps its position
// when the log is cut. A place is {attempt, position}, and may have a `column` in the row at that position.

const ROWS_IN_BLOCK = 32;
// While a page follows a task, it keeps as many characters after the head as the server stores, but at least these.
// It keeps the same amount of earlier attempts.
const KEPT_CHARACTERS = 2 ** 20;

const comparePlaces = (a, b) => a.attempt - b.attempt || a.position - b.position || (a.column ?? 0) - (b.column ?? 0);

// Returns the last index of a sorted list at which `isReached` holds, or 0.
const bisect = (list, isReached) => {
  let low = 0;
  let high = list.length - 1;
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (isReached(list[middle])) low = middle;
    else high = middle - 1;
  }
  return low;
};

// Rows from `position` to `end`, which never change. They share one text, because a million objects would be too large.
class LogBlock {
  constructor(attempt, rows, end) {
    this.attempt = attempt;
    this.position = rows[0].position;
    this.end = end;
    // The line number of the first row. It is 0 after a cut, where nobody has counted the lines.
    this.number = rows[0].number;
    this.continues = rows[0].continues;
    this.text = rows.map((row) => row.text).join("");
    this.positions = rows.map((row) => row.position);
    this.offsets = [];
    this.spans = [];
    let offset = 0;
    for (const row of rows) {
      this.offsets.push(offset);
      for (const { from, to, classes } of row.spans) this.spans.push({ from: from + offset, to: to + offset, classes });
      offset += row.text.length;
    }
  }

  rows() {
    let { number, continues } = this;
    return this.offsets.map((offset, index) => {
      const text = this.text.slice(offset, this.offsets[index + 1]);
      const spans = spansWithin(this.spans, offset, offset + text.length)
        .map(({ from, to, classes }) => ({ from: from - offset, to: to - offset, classes }));
      const row = { attempt: this.attempt, position: this.positions[index], number, continues, text, spans };
      continues = !text.endsWith("\n");
      if (number && !continues) number += 1;
      return row;
    });
  }

  has(place) {
    return place.attempt === this.attempt && this.position <= place.position && place.position < this.end;
  }

  follows(block) {
    return block.attempt === this.attempt && block.end === this.position;
  }

  placeAt(offset) {
    const index = bisect(this.offsets, (start) => start <= offset);
    return { attempt: this.attempt, position: this.positions[index], column: offset - this.offsets[index] };
  }

  // Returns the offset in `text` that is nearest to a place.
  offsetOf(place) {
    if (!this.has(place)) return comparePlaces(place, this) < 0 ? 0 : this.text.length;
    return this.offsets[bisect(this.positions, (position) => position <= place.position)] + (place.column ?? 0);
  }
}

const blockIndexAt = (blocks, place) => bisect(blocks, (block) => comparePlaces(block, place) <= 0);

// Turns the pieces of an attempt's output into blocks. stage5_ops/system/pages/output_pieces.py describes a piece.
class BlockWriter {
  closed = [];
  rows = [];
  characters = 0;
  terminal = new TerminalRow();
  // The beginning of an escape sequence whose rest is in the next piece.
  unfinished = "";
  // These three describe the row in `terminal`.
  position = 0;
  number = 1;
  continues = false;
  end = 0;

  constructor(attempt) {
    this.attempt = attempt;
  }

  blocks() {
    const rows = this.end > this.position ? [...this.rows, this.#row("")] : this.rows;
    return rows.length ? [...this.closed, new LogBlock(this.attempt, rows, this.end)] : this.closed;
  }

  add(piece) {
    if (piece.position > this.end) this.#skipTo(piece.position);
    const lines = piece.text.split("\n");
    const last = lines.pop();
    let position = piece.position;
    for (let index = 0; index < lines.length; index++) {
      this.#draw(this.unfinished + lines[index], position);
      this.unfinished = "";
      position += piece.sizes?.[index] ?? lines[index].length + 1;
      this.#endRow("\n", position);
    }
    const rest = this.unfinished + last;
    this.unfinished = UNFINISHED_CONTROL.exec(rest.slice(-LONGEST_SEQUENCE))?.[0] ?? "";
    this.#draw(rest.slice(0, rest.length - this.unfinished.length), position);
    this.end = piece.end;
  }

  #skipTo(position) {
    Object.assign(this, new BlockWriter(this.attempt), { closed: this.blocks(), position, number: 0 });
  }

  #draw(output, position) {
    let drawn = this.terminal.draw(output, 0);
    while (drawn < output.length) {
      this.#endRow("", position + drawn);
      drawn = this.terminal.draw(output, drawn);
    }
  }

  #row(ending) {
    const { text, spans } = this.terminal;
    return { position: this.position, number: this.number, continues: this.continues, text: text + ending, spans };
  }

  #endRow(ending, end) {
    this.rows.push(this.#row(ending));
    this.characters += this.terminal.text.length;
    this.terminal.clear();
    this.position = end;
    this.continues = !ending;
    if (this.number && ending) this.number += 1;
    if (this.rows.length < ROWS_IN_BLOCK && this.characters < LONGEST_ROW) return;
    this.closed.push(new LogBlock(this.attempt, this.rows, end));
    this.rows = [];
    this.characters = 0;
  }
}

// The output of the attempts that a page has followed. It forgets no block for which `isRead` is true.
class LogBuffer {
  #earlier = [];

  constructor(attempt, headSize, isRead) {
    this.writer = new BlockWriter(attempt);
    this.headSize = headSize;
    this.isRead = isRead;
  }

  blocks() {
    return this.#earlier.concat(this.writer.blocks());
  }

  hasGap() {
    return this.writer.blocks().some((block, index, blocks) => index && !block.follows(blocks[index - 1]));
  }

  add(piece) {
    if (piece.attempt !== this.writer.attempt) {
      this.#earlier = this.#trimmed(this.blocks(), 0);
      this.writer = new BlockWriter(piece.attempt);
    }
    this.writer.add(piece);
    this.writer.closed = this.#trimmed(this.writer.closed, this.headSize);
  }

  // Replaces the newest attempt by its stored log. Rows that somebody reads stay, even if they were not stored.
  replaceAttempt(writer) {
    const stored = writer.blocks();
    for (const block of this.writer.blocks().filter(this.isRead)) {
      const rows = block.rows().filter((row) => !stored[blockIndexAt(stored, row)]?.has(row));
      const next = rows.length && stored[blockIndexAt(stored, rows[0]) + 1];
      if (next) writer.closed.push(new LogBlock(block.attempt, rows, Math.min(block.end, next.position)));
    }
    writer.closed.sort(comparePlaces);
    this.writer = writer;
  }

  #trimmed(blocks, keptHead) {
    let first = blocks.length;
    for (let room = Math.max(this.headSize, KEPT_CHARACTERS); first && room > 0; first--) room -= blocks[first - 1].text.length;
    return blocks.filter((block, index) => index >= first || block.position < keptHead || this.isRead(block));
  }
}
