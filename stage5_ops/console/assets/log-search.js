"use strict";
// Searches all blocks of a LogView for plain text, in any case. It keeps only a count for each block, because a log can
// have millions of matches.

const MOST_HIGHLIGHTS_IN_BLOCK = 500;

class LogSearch {
  #pattern = null;
  #length = 0;
  #counts = new WeakMap();
  // The place of the current match.
  current = null;

  constructor(view) {
    this.view = view;
  }

  setText(wanted) {
    const text = wanted.replace(new RegExp(INVISIBLE, "g"), visibleSymbol);
    this.#pattern = text ? new RegExp(text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), "giu") : null;
    this.#length = text.length;
    this.#counts = new WeakMap();
    this.current = null;
  }

  total() {
    return this.#countInFirst(this.view.blocks.length);
  }

  // Returns how many matches are before a place.
  countBefore(place) {
    const index = blockIndexAt(this.view.blocks, place);
    const end = this.view.blocks[index].offsetOf(place);
    return this.#countInFirst(index) + this.#offsets(index).filter((offset) => offset < end).length;
  }

  // Goes to the match with this index. -1 is the last one, and the first one follows it.
  goTo(wanted) {
    const total = this.total();
    if (!total) return;
    let left = (wanted + total) % total;
    let index = 0;
    while (left >= this.#count(index)) left -= this.#count(index++);
    this.current = this.view.blocks[index].placeAt(this.#offsets(index)[left]);
    this.view.reveal(this.current);
  }

  highlight() {
    if (!CSS.highlights) return;
    const { blocks, first, last } = this.view;
    const found = new Highlight();
    const current = new Highlight();
    current.priority = 1;
    for (let index = first; index <= last; index++) {
      const offsets = this.#offsets(index);
      for (const offset of offsets.slice(0, MOST_HIGHLIGHTS_IN_BLOCK)) this.#addRange(found, index, offset);
      const offset = this.current && blocks[index].has(this.current) && blocks[index].offsetOf(this.current);
      if (offsets.includes(offset)) this.#addRange(current, index, offset);
    }
    CSS.highlights.set("found", found).set("current", current);
  }

  #addRange(highlight, index, offset) {
    const [block, next] = this.view.blocks.slice(index, index + 2);
    const overflow = offset + this.#length - block.text.length;
    const from = this.view.pointAt(block.placeAt(offset));
    const to = this.view.pointAt(overflow > 0 ? next.placeAt(overflow) : block.placeAt(offset + this.#length));
    if (to) highlight.add(new StaticRange({ startContainer: from[0], startOffset: from[1], endContainer: to[0], endOffset: to[1] }));
  }

  #countInFirst(blocks) {
    let count = 0;
    for (let index = 0; this.#pattern && index < blocks; index++) count += this.#count(index);
    return count;
  }

  #count(index) {
    const block = this.view.blocks[index];
    const count = this.#counts.get(block) ?? this.#offsets(index).length;
    // The last block still grows, and can complete a match that begins in the one before it.
    if (index < this.view.blocks.length - 2) this.#counts.set(block, count);
    return count;
  }

  // Returns where matches begin in a block's text. In a long line, one may end in the next block.
  #offsets(index) {
    const [block, next] = this.view.blocks.slice(index, index + 2);
    let text = block.text;
    if (next?.continues && next.follows(block)) text += next.text.slice(0, this.#length - 1);
    const offsets = [];
    while (this.#pattern?.test(text)) offsets.push(this.#pattern.lastIndex - this.#length);
    return offsets;
  }
}
