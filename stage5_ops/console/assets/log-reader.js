"use strict";
// Fills a LogBuffer from the server: first with all stored output of an attempt, then with new output as it comes.

// In milliseconds: the pause after an error, and how long a stream may be silent.
const RETRY_AFTER = 2000;
const LONGEST_SILENCE = 45_000;

const nextEvent = (name, signal) => new Promise((resolve) => document.addEventListener(name, resolve, { once: true, signal }));

// Passes on the pieces of a stream of server-sent events, and fails unless it reaches the event `end`. An EventSource
// would give up after an answer like 503, and would not notice a dead connection.
const readPieces = async (address, signal, onData, onPiece) => {
  const closing = new AbortController();
  const close = () => closing.abort();
  signal.addEventListener("abort", close, { signal: closing.signal });
  // Browsers open only six connections to a server, so hidden pages close theirs.
  document.addEventListener("visibilitychange", close, { signal: closing.signal });
  let silence = setTimeout(close, LONGEST_SILENCE);
  try {
    const answer = await fetch(address, { headers: { "X-Live": "1" }, cache: "no-store", signal: closing.signal });
    if (!answer.ok) throw new Error(answer.status);
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    let rest = "";
    for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      clearTimeout(silence);
      silence = setTimeout(close, LONGEST_SILENCE);
      onData();
      const lines = chunk.value.split("\n");
      lines[0] = rest + lines[0];
      rest = lines.pop();
      for (const line of lines) {
        if (line === "event: end") return;
        if (line.startsWith("data: ")) onPiece(JSON.parse(line.slice(6)));
      }
    }
    throw new Error("the stream was interrupted");
  } finally {
    clearTimeout(silence);
    close();
  }
};

class LogReader {
  #latest;

  // `source` changes with the page. It has the address `text`. For the `latest` attempt it also has the address `stream`,
  // and `running` while output can follow. `listener` has loaded(), changed() and failing(boolean).
  constructor(source, buffer, listener, signal) {
    Object.assign(this, { source, buffer, listener, signal });
    this.#latest = buffer.writer.attempt;
  }

  async run() {
    let stream = this.#wantedStream();
    if (this.buffer.writer.attempt) await this.#load();
    if (this.signal.aborted) return;
    this.listener.loaded();
    while (!this.signal.aborted) {
      if (stream) await this.#follow(stream);
      // Somebody may retry the task.
      await nextEvent("fresh", this.signal);
      stream = this.#wantedStream();
    }
  }

  #wantedStream() {
    const isRetried = Number(this.source.latest) > this.#latest;
    if (isRetried) this.#latest = Number(this.source.latest);
    return (isRetried || "running" in this.source) && this.source.stream;
  }

  async #load() {
    const writer = new BlockWriter(this.buffer.writer.attempt);
    await this.#read(this.source.text, () => writer, (piece) => writer.add(piece));
    this.buffer.replaceAttempt(writer);
  }

  async #follow(stream) {
    await this.#read(stream, () => this.buffer.writer, (piece) => {
      this.buffer.add(piece);
      this.listener.changed();
    });
    // The end of an attempt stores more than its live tail had.
    if (!this.buffer.hasGap()) return;
    await this.#load();
    this.listener.changed();
  }

  // Reads to the end. After an error, it continues where the current writer has stopped.
  async #read(path, currentWriter, onPiece) {
    while (!this.signal.aborted) {
      if (document.hidden) await nextEvent("visibilitychange", this.signal);
      const address = new URL(path, location);
      address.searchParams.set("attempt", currentWriter().attempt);
      address.searchParams.set("position", currentWriter().end);
      try {
        return await readPieces(address, this.signal, () => this.listener.failing(false), onPiece);
      } catch {
        if (document.hidden) continue;
        this.listener.failing(true);
        await new Promise((resolve) => setTimeout(resolve, RETRY_AFTER));
      }
    }
  }
}
