"use strict";
// Shows the blocks near the visible part of a log. Two empty elements stand for those above and below.

// In pixels. Browsers limit the height of an element, so the empty elements of a longer log are scaled down.
const TALLEST = 4_000_000;
// How far rows are drawn beyond the visible ones, in pixels.
const OVERSCAN = 400;

const newSpan = (className, textContent = "") => Object.assign(document.createElement("span"), { className, textContent });
const rowKey = (place) => `${place.attempt}:${place.position}`;

class LogView {
  blocks = [];
  // The indexes of the first and the last block that are drawn.
  first = 0;
  last = -1;
  // Whether new output scrolls the log.
  following = true;
  #above = newSpan("spacer");
  #body = newSpan("lines");
  #below = newSpan("spacer");
  // The drawn elements by their keys. A row keeps its element, so that it stays selected.
  #elements = new Map();
  #drawn = [];
  // The estimated top of each block, and the bottom of the last one.
  #tops = [0];
  #scale = 1;
  #scrollTop = 0;

  // `parts.link(row)` makes a row's number, `parts.divider(before, block)` returns the text between two blocks or "",
  // and `parts.drawn()` is called after each change.
  constructor(element, parts, signal) {
    this.element = element;
    this.parts = parts;
    element.addEventListener("scroll", () => this.#scrolled());
    const observer = new ResizeObserver(() => this.show(this.blocks));
    observer.observe(element);
    signal.addEventListener("abort", () => observer.disconnect());
  }

  // Shows these blocks, and keeps the reader's row in its place. `change` may change the layout meanwhile.
  show(blocks, change = () => {}) {
    this.#scrolled();
    const anchor = this.#readersRow();
    const y = anchor && this.#yOf(anchor);
    const stays = anchor && this.isReading();
    change();
    if (!blocks.length) return;
    if (!this.blocks.length) this.element.replaceChildren(this.#above, this.#body, this.#below);
    this.blocks = blocks;
    this.#estimate();
    if (stays) this.#put(anchor.row, y);
    else this.toEnd();
    this.following &&= this.isAtEnd();
  }

  toStart() {
    this.reveal(this.blocks[0]);
    this.#scrollTo(0);
    this.following = this.isAtEnd();
  }

  toEnd() {
    this.following = true;
    if (this.blocks.length) this.#put(this.blocks.at(-1), 0);
    this.#scrollTo(this.element.scrollHeight);
  }

  // Scrolls a place to the middle.
  reveal(place) {
    const { clientHeight, clientWidth } = this.element;
    this.following = false;
    this.#put(place, clientHeight / 2);
    const point = this.pointAt(place);
    if (!point?.[0].length) return;
    const range = new Range();
    range.setStart(...point);
    const x = range.getBoundingClientRect().left - this.element.getBoundingClientRect().left;
    if (x < 0 || x > 0.8 * clientWidth) this.element.scrollLeft += x - clientWidth / 2;
    this.#scrollTo(this.element.scrollTop + this.#yOf(range) - clientHeight / 2);
  }

  isAtEnd() {
    return this.element.scrollHeight - this.element.scrollTop - this.element.clientHeight < 3;
  }

  isReading() {
    return !this.following || Boolean(this.selection());
  }

  isRead(block) {
    if (this.following || !this.#drawn.length) return false;
    return comparePlaces(this.#drawn[0], block) <= 0 && comparePlaces(block, this.#drawn.at(-1)) <= 0;
  }

  rowElements() {
    return [...this.#body.querySelectorAll(".log-row:not(.unseen)")];
  }

  // Returns the element of the row that is `y` pixels below the top edge.
  rowAt(y) {
    const rows = this.rowElements();
    return rows[bisect(rows, (row) => this.#yOf(row) <= y)];
  }

  elementAt(place) {
    return this.#elements.get(rowKey(place));
  }

  // Returns the node and the offset of a place, if its row is drawn.
  pointAt(place) {
    const content = this.elementAt(place)?.lastChild;
    if (!content) return null;
    let column = place.column ?? 0;
    for (const child of content.childNodes) {
      const node = child.firstChild ?? child;
      if (column <= node.length) return [node, column];
      column -= node.length;
    }
    return [content, content.childNodes.length];
  }

  // Returns the selected range, if it is within the log.
  selection() {
    const selection = getSelection();
    const range = !selection.isCollapsed && selection.getRangeAt(0);
    return range && this.element.contains(range.commonAncestorContainer) ? range : null;
  }

  // Returns the text of a range, including the rows between its ends that are not drawn.
  textOf(range) {
    const from = this.#placeOf(range.startContainer, range.startOffset);
    const to = this.#placeOf(range.endContainer, range.endOffset);
    const blocks = this.blocks.slice(blockIndexAt(this.blocks, from), blockIndexAt(this.blocks, to) + 1);
    const texts = blocks.map((block, index) => {
      const text = block.text.slice(block.offsetOf(from), block.offsetOf(to));
      const divider = index && this.parts.divider(blocks[index - 1], block);
      return divider ? `\n... ${divider} ...\n${text}` : text;
    });
    return texts.join("");
  }

  // When a gap on the screen is filled, only one of its sides can stay: that with a linked row, or else the larger one.
  #readersRow() {
    const height = this.element.clientHeight;
    const linked = this.#body.querySelector(".linked:not(.unseen)");
    if (linked && this.#yOf(linked) >= 0 && this.#yOf(linked) < height) return linked;
    return this.rowAt(height / 2);
  }

  #placeOf(node, offset) {
    const before = new Range();
    before.setStart(this.element, 0);
    before.setEnd(node, offset);
    if (!this.#body.contains(node)) return { attempt: before.intersectsNode(this.#body) ? Infinity : 0, position: 0 };
    const rows = [...this.#body.querySelectorAll(".log-row")];
    const element = rows.findLast((row) => before.intersectsNode(row)) ?? rows[0];
    before.setStart(element, 0);
    return { ...element.row, column: Math.min(before.toString().length, element.row.text.length) };
  }

  #yOf(element) {
    return element.getBoundingClientRect().top - this.element.getBoundingClientRect().top;
  }

  #scrollTo(top) {
    // Setting it interrupts a smooth scroll, even if the value is the same.
    if (Math.abs(top - this.element.scrollTop) >= 1) this.element.scrollTop = top;
    this.#scrollTop = this.element.scrollTop;
  }

  #scrolled() {
    const { scrollTop, clientHeight } = this.element;
    if (!this.blocks.length || scrollTop === this.#scrollTop) return;
    this.following = false;
    const top = this.#yOf(this.#body);
    if (this.isAtEnd()) this.toEnd();
    else if (scrollTop <= 0) this.toStart();
    else if (top < clientHeight && top + this.#body.offsetHeight > 0) {
      const anchor = this.rowAt(0);
      this.#put(anchor.row, this.#yOf(anchor));
    } else {
      const index = bisect(this.#tops, (estimate) => estimate * this.#scale <= scrollTop);
      this.#put(this.blocks[index] ?? this.blocks.at(-1), 0);
    }
  }

  #estimate() {
    const numbered = this.blocks.findLast((block) => block.number);
    this.element.style.setProperty("--digits", String((numbered?.number ?? 0) + ROWS_IN_BLOCK).length);
    const style = getComputedStyle(this.element);
    const lineHeight = parseFloat(style.lineHeight);
    const wraps = style.whiteSpace !== "pre";
    const columns = Math.max(1, this.element.clientWidth / (0.6 * parseFloat(style.fontSize)));
    let height = 0;
    this.#tops = [0];
    for (const block of this.blocks) {
      height += lineHeight * Math.max(block.offsets.length, wraps ? block.text.length / columns : 0);
      this.#tops.push(height);
    }
    this.#scale = Math.min(1, TALLEST / height);
  }

  // Draws the blocks around a place, with its row `y` pixels below the top edge.
  #put(place, y) {
    const { scrollTop } = this.element;
    const index = blockIndexAt(this.blocks, place);
    const block = this.blocks[index];
    const reach = Math.max(this.element.clientHeight, innerHeight / 2) + OVERSCAN;
    this.first = bisect(this.#tops, (top) => top <= this.#tops[index] - reach);
    this.last = Math.min(bisect(this.#tops, (top) => top <= this.#tops[index + 1] + reach), this.blocks.length - 1);
    this.#draw();
    this.#below.style.height = `${Math.round((this.#tops.at(-1) - this.#tops[this.last + 1]) * this.#scale)}px`;
    const anchor = this.elementAt(place) ?? this.elementAt(block.placeAt(block.offsetOf(place)));
    // The space above absorbs the error of the estimates, so that the scroll position rarely has to change.
    const estimated = this.#tops[this.first] * this.#scale;
    const needed = this.#above.offsetHeight + y - this.#yOf(anchor) + scrollTop - this.element.scrollTop;
    const tolerance = Math.min(estimated / 2, (this.#tops.at(-1) * this.#scale) / 20);
    this.#above.style.height = `${Math.round(Math.abs(needed - estimated) < tolerance ? needed : estimated)}px`;
    this.#scrollTo(this.element.scrollTop + this.#yOf(anchor) - y);
  }

  #draw() {
    const blocks = this.blocks.slice(this.first, this.last + 1);
    if (blocks.length === this.#drawn.length && blocks.every((block, index) => block === this.#drawn[index])) return;
    this.#drawn = blocks;
    const wanted = new Map();
    blocks.forEach((block, index) => {
      const divider = this.parts.divider(this.blocks[this.first + index - 1], block);
      const key = `${rowKey(block)} ${divider}`;
      if (divider) wanted.set(key, this.#elements.get(key) ?? this.#newDivider(block, divider));
      for (const row of block.rows()) wanted.set(rowKey(row), this.#rowElement(row));
    });
    // The rows at the ends of a selection stay, hidden, so that it can span any distance.
    const { anchorNode, focusNode } = getSelection();
    for (const [key, element] of this.#elements) {
      element.classList.toggle("unseen", !wanted.has(key));
      if (wanted.has(key)) continue;
      if (element.contains(document.activeElement)) this.element.focus({ preventScroll: true });
      if (element.contains(anchorNode) || element.contains(focusNode)) wanted.set(key, element);
      else element.remove();
    }
    let next = this.#body.firstChild;
    for (const element of [...wanted.values()].sort((a, b) => comparePlaces(a.row, b.row))) {
      if (element === next) next = next.nextSibling;
      else this.#body.insertBefore(element, next);
    }
    this.#elements = wanted;
    this.parts.drawn();
  }

  #newDivider({ attempt, position }, text) {
    return Object.assign(newSpan("divider", text), { row: { attempt, position, column: -1 } });
  }

  #rowElement(row) {
    let element = this.elementAt(row);
    if (!element) {
      element = newSpan("log-row");
      element.append(newSpan(""), newSpan(""));
    }
    const old = element.row;
    element.row = row;
    if (old?.number !== row.number) element.firstChild.replaceWith(this.parts.link(row));
    if (old?.text === row.text && JSON.stringify(old.spans) === JSON.stringify(row.spans)) return element;
    const parts = [];
    let at = 0;
    for (const { from, to, classes } of row.spans) {
      parts.push(row.text.slice(at, from), newSpan(classes, row.text.slice(from, to)));
      at = to;
    }
    parts.push(row.text.slice(at).replace("\n", ""));
    element.lastChild.replaceChildren(...parts.filter(Boolean));
    return element;
  }
}
