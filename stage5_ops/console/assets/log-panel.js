"use strict";
// The output on a run's page, with its tools, links and keys. It replaces the last lines that the server has rendered.

// In milliseconds: how long new output, and typing in the search field, are collected.
const REDRAW_AFTER = 100;
const SEARCH_AFTER = 150;

const formatSize = (bytes) => {
  const power = Math.min(3, Math.floor(Math.log2(bytes) / 10));
  return `${(bytes / 1024 ** power).toFixed(power && 1)} ${["B", "KiB", "MiB", "GiB"][power]}`;
};

class LogPanel {
  #closing = new AbortController();
  #redrawing = 0;
  #searching = 0;
  // The place of the row that the address links to.
  #linked = null;

  constructor(log) {
    const { signal } = this.#closing;
    this.log = log;
    this.card = log.closest("section");
    this.tools = this.card.querySelector("#tools");
    this.field = this.tools.querySelector("input");
    this.note = this.card.querySelector("#log-note");
    this.words = JSON.parse(log.dataset.words);
    this.headSize = Number(log.dataset.head);
    this.view = new LogView(log, this, signal);
    this.search = new LogSearch(this.view);
    this.buffer = new LogBuffer(Number(log.dataset.attempt), this.headSize, (block) => this.view.isRead(block));
    this.#listen(signal);
    this.tools.hidden = false;
    this.card.querySelector(".log-tools").hidden = false;
    log.scrollTop = log.scrollHeight;
    log.ariaBusy = "true";
    this.#showMatches();
    new LogReader(this.card.dataset, this.buffer, this, signal).run();
  }

  close() {
    this.#closing.abort();
  }

  loaded() {
    this.log.ariaBusy = "false";
    this.view.show(this.buffer.blocks());
    this.#find();
    this.#openLink(new URLSearchParams(location.search));
  }

  changed() {
    this.#redrawing ||= setTimeout(() => {
      this.#redrawing = 0;
      if (this.#closing.signal.aborted) return;
      this.view.show(this.buffer.blocks());
      this.#showMatches();
    }, REDRAW_AFTER);
  }

  failing(fails) {
    if (fails) this.note.textContent = this.words.failing;
    else if (this.note.textContent === this.words.failing) this.note.textContent = "";
  }

  drawn() {
    this.search.highlight();
    this.log.querySelector(".linked")?.classList.remove("linked");
    if (this.#linked) this.view.elementAt(this.#linked)?.classList.add("linked");
  }

  divider(before, block) {
    const sameAttempt = before?.attempt === block.attempt;
    const missing = block.position - (sameAttempt ? before.end : 0);
    const texts = [];
    if (before && !sameAttempt) texts.push(this.words.attempt.replace("{n}", block.attempt));
    if (missing > 0) texts.push(this.words.gap.replace("{size}", formatSize(missing)));
    return texts.join(" · ");
  }

  link(row) {
    const link = document.createElement("a");
    const number = row.continues ? 0 : row.number;
    // After the head, a cut can take a line's number away, but not its position.
    const target = number && row.position < this.headSize ? `line=${number}` : `byte=${row.position}`;
    const { page } = this.log.dataset;
    link.href = `${page}${page.includes("?") ? "&" : "?"}attempt=${row.attempt}&${target}`;
    link.tabIndex = -1;
    link.draggable = false;
    link.dataset.number = number || "·";
    link.ariaLabel = number ? this.words.line.replace("{n}", number) : this.words.link;
    return link;
  }

  #listen(signal) {
    const actions = {
      previous: () => this.#step(-1),
      next: () => this.#step(1),
      wrap: (button) => this.view.show(this.view.blocks, () => (button.ariaPressed = !this.log.classList.toggle("long"))),
      follow: () => this.#follow(),
      copy: () => this.#copyAll(),
      full: () => (document.fullscreenElement ? document.exitFullscreen() : this.card.requestFullscreen()),
    };
    this.card.addEventListener("click", ({ target }) => {
      if (!target.dataset.tool) return;
      target.closest(":popover-open")?.hidePopover();
      actions[target.dataset.tool](target);
    }, { signal });
    this.field.addEventListener("input", () => {
      clearTimeout(this.#searching);
      this.#searching = setTimeout(() => this.#find(), SEARCH_AFTER);
    }, { signal });
    this.field.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && !event.isComposing) this.#step(event.shiftKey ? -1 : 1);
    }, { signal });
    this.log.addEventListener("click", (event) => this.#clicked(event));
    this.log.addEventListener("keydown", (event) => this.#pressed(event));
    document.addEventListener("copy", (event) => {
      const range = this.view.blocks.length && this.view.selection();
      if (!range) return;
      event.clipboardData.setData("text/plain", this.view.textOf(range));
      event.preventDefault();
    }, { signal });
  }

  #follow() {
    // A selection would stop it again.
    getSelection().removeAllRanges();
    this.view.toEnd();
  }

  #copyAll() {
    copy(this.log);
    getSelection().removeAllRanges();
  }

  #clicked(event) {
    const link = event.target.closest("a");
    if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    history.replaceState(null, "", link.href);
    this.#linked = link.parentElement.row;
    this.view.following = false;
    this.drawn();
  }

  #pressed(event) {
    const keys = { Home: () => this.view.toStart(), End: () => this.view.toEnd() };
    if (event.ctrlKey || event.metaKey) {
      // The browser's own commands would see only the rows that are drawn.
      keys.a = () => getSelection().selectAllChildren(this.log);
      keys.f = () => this.field.select();
    } else if (event.target === this.log) {
      keys.Enter = () => this.#focus(this.view.elementAt(this.search.current ?? {}) ?? this.view.rowAt(0));
    } else {
      const rows = this.view.rowElements();
      const index = rows.indexOf(event.target.parentElement);
      keys.ArrowUp = () => this.#focus(rows[index - 1]);
      keys.ArrowDown = () => this.#focus(rows[index + 1]);
      keys.Escape = () => this.log.focus();
    }
    if (!keys[event.key] || event.shiftKey || event.altKey || !this.view.blocks.length) return;
    event.preventDefault();
    keys[event.key]();
  }

  #focus(row) {
    this.view.following = false;
    row?.firstChild.focus();
  }

  #find() {
    clearTimeout(this.#searching);
    this.#searching = 0;
    const from = this.search.current;
    this.search.setText(this.field.value);
    if (!this.field.value) this.view.following = this.view.isAtEnd();
    // While the text grows, the search stays at its match.
    this.search.goTo(from ? this.search.countBefore(from) : 0);
    this.#showMatches();
  }

  #step(direction) {
    if (this.#searching || !this.search.current) return this.#find();
    this.search.goTo(this.search.countBefore(this.search.current) + direction);
    this.#showMatches();
  }

  #showMatches() {
    const total = this.search.total();
    const number = this.search.current ? Math.min(total, this.search.countBefore(this.search.current) + 1) : 0;
    const text = this.log.ariaBusy === "true" ? this.words.loading : this.field.value && `${number} / ${total}`;
    const count = this.tools.querySelector("small");
    if (count.textContent !== text) count.textContent = text;
    for (const button of this.tools.querySelectorAll(".arrow")) button.disabled = !total;
    this.search.highlight();
  }

  #openLink(query) {
    if (query.has("find")) {
      this.field.value = query.get("find");
      this.search.setText(this.field.value);
      // The search across runs shows the last match.
      this.search.goTo(-1);
      this.#showMatches();
      if (!this.search.current) this.note.textContent = this.words.overwritten;
    } else if (query.has("line")) this.#openLine(Number(query.get("line")));
    else if (query.has("byte")) this.#openPosition(Number(query.get("byte")));
    else return;
    this.card.scrollIntoView({ block: "nearest" });
  }

  #openLine(number) {
    const block = this.view.blocks.findLast((block) => block.number && block.number + block.continues <= number);
    this.#openPosition(block?.rows().find((row) => row.number === number)?.position ?? Infinity);
  }

  #openPosition(position) {
    const place = { attempt: this.buffer.writer.attempt, position };
    const block = this.view.blocks[blockIndexAt(this.view.blocks, place)];
    if (block?.has(place)) this.#linked = block.placeAt(block.offsetOf(place));
    else this.note.textContent = this.words.missing;
    if (block) this.view.reveal(place);
    this.drawn();
  }
}
