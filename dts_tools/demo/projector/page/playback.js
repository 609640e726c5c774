// Plays a recorded demo. Most steps take less than a second, so the run's clock stands still while people read.
/** Seconds for reading a new line, and at a stop: a moment at which a live demo waits for a key. */
const LINE = 0.9, STOP = 3.5;
const TICK = 0.05;

/** Returns the whole documents. `at` is their time in the run, `due` in the playback, and `hold` the time for reading. */
function unpack(changes) {
  const frames = [], renewed = {};
  for (const change of changes) {
    const before = frames.at(-1), frame = { ...before, ...change };
    const [previous, last] = [frame.lines.at(-2), frame.lines.at(-1)];
    // A fault has its own stop, and nobody reads each command of a batch.
    const brief = last?.kind === "hurt" || (last?.kind === "do" && previous?.kind === "do");
    frame.hold = frame.waits ? STOP : change.lines && !brief ? LINE : 0;
    // The difference comes first. Otherwise rounding could make a stop due before the frame that precedes it.
    frame.due = before ? before.due + before.hold + (frame.at - before.at) : 0;
    frame.renewed = {};
    for (const { name, lease } of frame.members) frame.renewed[name] = renewed[`${name} ${lease}`] ??= frame.at;
    frames.push(frame);
  }
  return frames;
}

export class Playback {
  /** `show` gets each document, and whether it was reached by a jump. `tick` gets the seconds since the run began. */
  constructor(changes, slider, show, tick) {
    Object.assign(this, { frames: unpack(changes), slider, show, tick, index: 0, position: 0, timer: 0 });
    this.stops = this.frames.filter((frame) => frame.waits).map((frame) => frame.due);
    this.end = this.frames.at(-1);
    slider.max = Math.ceil(this.end.due);
    slider.addEventListener("input", () => this.seek(slider.valueAsNumber));
  }

  seek(position) {
    this.position = Math.max(position, this.stops[0]);
    this.index = this.frames.findLastIndex((frame) => frame.due <= this.position);
    this.show(this.frames[this.index], true);
    this.pause();
  }

  back() {
    this.seek(this.stops.findLast((due) => due < this.frames[this.index].due) ?? 0);
  }

  /** Plays up to the next stop. */
  next() {
    this.play(this.stops.find((due) => due > this.position));
  }

  /** Pauses, or plays to the end. */
  toggle() {
    if (this.timer) return this.pause();
    if (this.position >= this.end.due) this.seek(0);
    this.play(this.end.due);
  }

  play(until) {
    const { due, hold } = this.frames[this.index];
    const begun = performance.now() / 1000 - Math.max(this.position, due + hold);
    clearInterval(this.timer);
    this.timer = setInterval(() => {
      this.position = Math.min(performance.now() / 1000 - begun, until);
      while (this.frames[this.index + 1]?.due <= this.position) this.show(this.frames[++this.index], false);
      if (this.position === until) this.pause();
      else this.report();
    }, TICK * 1000);
  }

  pause() {
    clearInterval(this.timer);
    this.timer = 0;
    this.report();
  }

  report() {
    const { at, due, hold } = this.frames[this.index];
    this.slider.value = this.position;
    this.tick(at + Math.max(0, this.position - due - hold));
  }
}
