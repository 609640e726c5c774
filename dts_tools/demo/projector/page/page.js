// The page: shows each document that the demo sends, repeats a step, and passes on keys and faults.
// If it contains a recording, it plays that and needs no server.
import { Partitions } from "./partitions.js";
import { Picture } from "./picture.js";
import { Playback } from "./playback.js";

const at = (id) => document.getElementById(id);
const recording = at("recording") && JSON.parse(at("recording").textContent);
const about = recording?.about ?? await (await fetch("texts")).json();
const playback = recording && new Playback(recording.changes, at("time"), showRecorded, showTime);
const LONGEST = 1200, SLOWER = 2;
/** The number of the last step that this profile can play. Steps have the same numbers in all profiles. */
const LAST = about.steps.findLastIndex((id) => !about.skipped.includes(id)) + 1;
const FAULTS = { running: ["kill", "freeze", "stop"], frozen: ["thaw", "kill"], dead: ["start"], stopped: ["start"] };

let language = Object.keys(about.texts).find((name) => name === new URLSearchParams(location.search).get("lang")) ?? about.language;
let frames = [], latest = null, shown = null, repeating = 0, explains = false;

/** A text in the chosen language, with its values. */
function say(id, values = {}) {
  return (about.texts[language][id] ?? "").replace(/\{(\w+)\}/g, (all, name) => values[name] ?? "…");
}

const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

function make(tag, text = "", kind = "") {
  const element = document.createElement(tag);
  element.textContent = text;
  if (kind) element.className = kind;
  return element;
}

const picture = new Picture(at("picture"), about.stage, say, playback ? null : menu);
const partitions = new Partitions(at("kafka"), say, make);

function command(text, kind = "") {
  const element = make("code", text, kind);
  // Browsers have no clipboard for a site without HTTPS.
  if (!navigator.clipboard) return element;
  element.title = say("page.copy");
  element.addEventListener("click", async () => {
    await navigator.clipboard.writeText(text);
    at("hint").textContent = say("page.copied");
  });
  return element;
}

function show(next, instant = false) {
  const words = (one) => JSON.stringify([one.step, one.waits, one.told, one.lines]);
  const same = !instant && shown && words(shown) === words(next);
  shown = next;
  // First, because a hidden picture can't measure its texts.
  document.querySelector("main").classList.toggle("over", summarised(next));
  picture.show(next, instant);
  partitions.show(next);
  // Several pictures come each second. They must not replace a command that somebody is about to click.
  if (same) return;
  head(next);
  lines(next);
  controls();
}

/** Whether the demo has ended at a false claim. Then the page keeps that step, and has no summary. */
const failed = (now) => now.waits === "over" && now.lines.at(-1)?.verdict === "false";
const summarised = (now) => now.waits === "over" && !failed(now);

/** The claims for the headline of a pause. The list beside the picture may have no room for them. */
function claimsOfPause(all) {
  // A claim often continues the one before it: "The task was assigned. It has not started."
  const newest = all.slice(-2).filter((one) => one.text);
  const gaps = all.slice(0, -2).filter((one) => one.verdict === "gap");
  return [...gaps, ...newest];
}

function headline(now, title) {
  if (now.waits === "over") return say(failed(now) ? "page.failed" : "page.over");
  if (now.waits === "guess") return say("page.guess", { title });
  if (now.waits === "fault") return say("page.interrupted");
  if (now.waits === "pause") return claimsOfPause(now.lines).map((one) => say(one.text, one.about)).join(language === "en" ? " " : "");
  return !now.step ? capital(say("title")) : now.told ? say(`key.${now.beat}`) : title;
}

function head(now) {
  const over = summarised(now), title = say(`${now.beat}.title`);
  const step = over ? [say("page.summary")] : [now.step && say("page.step", { step: now.step, steps: LAST }), title];
  at("where").textContent = [say("page.stage", { number: about.stage }), ...step].filter(Boolean).join(" · ");
  at("steps").replaceChildren(...about.steps.slice(0, LAST).map((id, index) => make("li", "",
    about.skipped.includes(id) ? "skipped" : index + 1 === now.step && !over ? "now" : index < now.step ? "past" : "")));
  at("key").className = ["guess", "pause", "fault"].includes(now.waits) ? "guess" : "";
  at("key").textContent = headline(now, title);
  const text = now.step ? say(`${now.beat}.say`) : say("intro");
  // The explanation says what a fault does, so it waits until the last "What will happen?" has its answer.
  const asks = now.waits === "guess" || now.lines.filter((one) => one.kind === "hurt").length < now.faults;
  at("say").hidden = over || asks || !(explains || !now.step);
  const paragraphs = text.split("\n\n").map((one) => make("p", one.replace(/([\u2e80-\uffef])\n/g, "$1").replaceAll("\n", " ").replaceAll("`", "")));
  if (at("say").textContent !== paragraphs.map((one) => one.textContent).join("")) at("say").replaceChildren(...paragraphs);
}

function lines(now) {
  const over = summarised(now), found = over ? ledger() : grouped(now.lines).map(line);
  const list = at("lines"), before = list.textContent;
  list.replaceChildren(...found);
  if (over) list.classList.remove("scrolled");
  else if (list.textContent !== before) scrollToNewest();
}

function scrollToNewest() {
  const list = at("lines");
  list.scrollTop = list.scrollHeight;
  list.classList.toggle("scrolled", list.scrollTop > 0);
}

function line(one) {
  const item = make("li", "", one.verdict ?? one.kind);
  if (one.command && one.kind !== "claim") item.append(command(one.command));
  if (one.more) item.append(make("small", say("page.more", { count: one.more })));
  if (one.kind === "mended") item.textContent = say("page.mended", one);
  if (one.kind === "claim") {
    if (one.verdict === "excused") item.append(say("page.excused"));
    item.append(say(one.text, one.about), one.stage ? say("page.closed_by", one) : "");
    if (one.command) item.append(command(one.command, "ask"));
  }
  return item;
}

/** Of more than three commands in a row that begin alike, only the first is shown. */
function grouped(all) {
  const start = (one) => one?.kind === "do" && one.command.split("'")[0], found = [];
  for (let index = 0; index < all.length; index += 1) {
    let end = index + 1;
    while (start(all[index]) && start(all[end]) === start(all[index])) end += 1;
    const more = end - index - 1;
    found.push(more > 2 ? { ...all[index], more } : all[index]);
    if (more > 2) index = end - 1;
  }
  return found;
}

function ledger() {
  const number = about.stage, lacks = Object.entries(about.lacks);
  return [make("li", say("page.holds", { number }), "head"), ...about.holds.map((id) => make("li", say(`ledger.${id}`), "held")),
    ...(lacks.length ? [make("li", say("page.lacks"), "head")] : []),
    ...lacks.map(([id, stage]) => make("li", say(`ledger.${id}`) + say("page.closed_by", { stage }), "gap")),
    ...about.skipped.map((id) =>
      make("li", say("page.skipped", { step: about.steps.indexOf(id) + 1, title: say(`${id}.title`) }), "skipped"))];
}

function controls() {
  const waits = latest?.waits;
  at("next").disabled = waits === "over" || !(waits || playback);
  const after = !latest?.step ? "page.begin" : latest.step === LAST ? "page.summary" : "page.next";
  at("next").textContent = say({ guess: "page.show", pause: "page.continue", fault: "page.repair", "": playback && "page.continue" }[waits] ?? after);
  at("next").hidden = at("again").hidden = waits === "over" && !playback;
  at("again").disabled = !latest?.step || (waits !== "next" && !playback);
  at("again").textContent = say(playback ? "page.back" : "page.again");
  at("notes").textContent = say("page.notes");
  at("language").textContent = say("page.language");
  at("theme").title = say("page.theme");
  at("hint").textContent = playback ? say("page.recorded") : repeating ? say("page.repeating")
    : waits === "pause" ? say("page.paused") : waits === "over" ? "" : say("page.hint");
  at("terminal").replaceChildren(say("page.terminal"), command(`export DTS_HOME=${about.home}; eval "$(dts env)"`));
  at("terminal").hidden = !about.home || waits === "over";
  at("magnify").textContent = say("page.magnify");
  document.documentElement.lang = language;
  document.title = `dts demo ${about.stage}`;
}

/** Shows all of the current step once more, slower than it was, and then what has happened since. */
async function repeat() {
  if (playback) return playback.back();
  const mine = ++repeating, own = frames;
  picture.clear();
  controls();
  for (let index = 0; index < own.length && mine === repeating && own === frames; index += 1) {
    const before = own[Math.max(0, index - 1)].at;
    await new Promise((done) => setTimeout(done, Math.min((own[index].at - before) * 1000 * SLOWER, LONGEST)));
    if (mine === repeating && own === frames) show(own[index], index === 0);
  }
  if (mine !== repeating) return;
  repeating = 0;
  show(latest);
  controls();
}

async function send(path, body) {
  return fetch(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
}

async function next() {
  if (at("next").disabled) return;
  if (playback) return playback.next();
  at("next").disabled = true;
  repeating = 0;
  await send("press", { key: "next" });
}

function menu(member, element) {
  const box = element.getBoundingClientRect();
  const buttons = FAULTS[member.state].map((kind) => {
    const button = make("button", say(`page.${kind}`));
    button.append(make("code", `dts fault ${kind} ${member.name}`));
    button.addEventListener("click", async () => {
      at("menu").hidePopover();
      const answer = await send("fault", { kind, member: member.name });
      if (!answer.ok) at("hint").textContent = await answer.text();
    });
    return button;
  });
  at("menu").replaceChildren(make("h2", member.name), ...buttons);
  at("menu").showPopover();
  const own = at("menu").getBoundingClientRect();
  at("menu").style.left = `${Math.min(box.left + 20, innerWidth - own.width - 10)}px`;
  at("menu").style.top = `${Math.min(box.top + 50, innerHeight - own.height - 10)}px`;
}

function redraw() {
  if (shown) show(shown, true);
  playback?.report();
}

const tools = {
  notes: () => { explains = !explains; redraw(); },
  language: () => { language = language === "en" ? "zh-CN" : "en"; redraw(); },
  theme: () => { const { dataset } = document.documentElement; dataset.theme = dataset.theme === "dark" ? "light" : "dark"; },
  figure: () => at("figure").classList.toggle("magnified"),
  play: () => playback.toggle(),
  next, again: repeat,
};
for (const [id, action] of Object.entries(tools)) at(id).addEventListener("click", action);
document.documentElement.dataset.theme = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
// A button that kept the focus after a mouse click would take the space bar.
document.addEventListener("click", (event) => event.detail && event.target.closest("button")?.blur());
document.addEventListener("keydown", (event) => {
  const own = event.key === " " ? "button, select" : event.key.startsWith("Arrow") && "input, select";
  if ((own && event.target.closest(own)) || event.ctrlKey || event.metaKey || event.altKey) return;
  // Presenters' remote controls send PageDown and PageUp.
  const action = { " ": next, ArrowRight: next, PageDown: next, ArrowLeft: repeat, PageUp: repeat }[event.key];
  if (!action || (action === repeat && at("again").disabled)) return;
  event.preventDefault();
  action();
});

function followDemo() {
  const events = new EventSource("events");
  events.addEventListener("message", (event) => {
    const document = JSON.parse(event.data), first = !latest;
    if (document.step !== latest?.step) { frames = []; repeating = 0; }
    // Heartbeats go on while the demo waits. A repeat leaves that time out.
    if (!document.waits || document.waits !== latest?.waits) frames.push(document);
    latest = document;
    if (document.waits === "over") events.close();
    if (repeating) controls();
    else show(document, first);
  });
  events.addEventListener("error", () => {
    if (latest?.waits !== "over") at("hint").textContent = say("page.lost");
  });
}

function showRecorded(frame, jumped) {
  latest = frame;
  at("picture").classList.toggle("jumped", jumped);
  show(frame, jumped);
}

function showTime(seconds) {
  const clock = say("page.clock", { seconds: seconds.toFixed(1), total: playback.end.at.toFixed(1) });
  const action = say(playback.timer ? "page.pause" : "page.play");
  at("clock").textContent = at("time").ariaValueText = clock;
  at("time").ariaLabel = say("page.time");
  if (at("play").textContent !== action) at("play").textContent = action;
  picture.holdLeases(seconds, latest.renewed);
}

// The list gets shorter when the partitions above it get more messages. Its newest line must stay in sight.
new ResizeObserver(() => shown && !summarised(shown) && scrollToNewest()).observe(at("lines"));
at("timeline").hidden = !playback;
if (playback) playback.seek(0);
else followDemo();
