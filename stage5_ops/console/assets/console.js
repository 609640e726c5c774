"use strict";
// Gets the page's content again after each change, and changes only the nodes that differ. It inserts only HTML that the
// server has escaped, or plain text.

// In milliseconds: the shortest time between two requests, the same after an error, and how long the server may be silent.
const [EVERY, SLOW, SILENT] = [700, 3000, 8000];
// In milliseconds: for how long old data is shown in its usual colours.
const SLIGHTLY_OLD = 60000;
// Change `old` to match `fresh`, but keep existing nodes, so that focus, checkboxes and selections are not lost.
const morph = (old, fresh) => {
  const isOtherTick = old.type === "checkbox" && old.value !== fresh.value;
  if (old.nodeType !== fresh.nodeType || old.nodeName !== fresh.nodeName || isOtherTick) {
    old.replaceWith(fresh);
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  if (old.hasAttribute("data-keep")) return;
  for (const { name } of [...old.attributes])
    if (!fresh.hasAttribute(name) && !(name === "open" && old.nodeName === "DETAILS")) old.removeAttribute(name);
  for (const { name, value } of [...fresh.attributes]) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  morphChildren(old, fresh);
};

const morphChildren = (old, fresh) => {
  const keyed = new Map([...old.children].filter((child) => child.dataset.key).map((child) => [child.dataset.key, child]));
  let at = old.firstChild;
  for (const next of [...fresh.childNodes]) {
    const key = next.nodeType === Node.ELEMENT_NODE && next.dataset.key;
    const known = key ? keyed.get(key) : at && !(at.dataset && at.dataset.key) ? at : null;
    if (!known) {
      old.insertBefore(next, at);
      continue;
    }
    if (known !== at) old.insertBefore(known, at);
    at = known.nextSibling;
    morph(known, next);
  }
  while (at) {
    const gone = at;
    at = at.nextSibling;
    gone.remove();
  }
};

// A browser can show the answer to a form again only by sending the form again. So in the history, the page of the form
// takes its place: Back and Reload open that page.
const formPage = document.querySelector("link[rel=canonical]");
if (formPage) {
  history.replaceState(null, "", formPage.href);
  // An answer can have a secret, so a copy that the browser has kept in memory must not come back.
  addEventListener("pagehide", ({ persisted }) => persisted && document.body.replaceChildren());
  addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
}

const units = JSON.parse(document.body.dataset.units);
const put = (text, value) => text.replace(/{\w+}/, value);
const span = (seconds) => {
  const steps = [[86400, "d", 3600, "h"], [3600, "h", 60, "min"], [60, "min", 1, "s"]];
  const [size, unit, part, partUnit] = steps.find(([least]) => seconds >= least) || [1, "s", 1, ""];
  const rest = partUnit && Math.floor((seconds % size) / part);
  return put(units[unit], Math.floor(seconds / size)) + (rest ? ` ${put(units[partUnit], rest)}` : "");
};

// Times pass while a page stays the same. They are counted by the server's clock.
// This script may run seconds after the page has arrived.
const arrived = Date.now() - performance.now() + (performance.getEntriesByType("navigation")[0]?.responseStart ?? performance.now());
const ahead = arrived - 1000 * (document.getElementById("main").dataset.at || arrived / 1000);
const passed = (time) => (Date.now() - ahead - Date.parse(time.dateTime)) / 1000;
const formats = {
  dated: (time) => wallClock(time.dateTime).replace(/:00$/, ""),
  hour: (time) => wallClock(time.dateTime).slice(11, 16),
  lasts: (time) => span(Math.max(0, passed(time))),
  moment: (time) => {
    const seconds = passed(time);
    if (seconds < 1) return seconds > -1 ? units.now : put(units.in, span(-seconds));
    if (seconds >= 86400) return wallClock(time.dateTime).slice(0, 16);
    const unit = [3600, 60, 1].find((size) => seconds >= size);
    return put(units.ago.replace("{clock}", formats.hour(time)), span(seconds - (seconds % unit)));
  },
};
const localize = (page) => {
  applyZone(page);
  for (const time of page.querySelectorAll("time[class]")) {
    const text = formats[time.className](time);
    // Text that stays the same can stay selected.
    if (time.textContent !== text) time.textContent = text;
  }
};

const pulse = document.getElementById("pulse");
const say = (how) => {
  if (!pulse || pulse.dataset.how === how) return;
  pulse.dataset.how = how;
  pulse.textContent = pulse.dataset[how];
};

// Until the answer to a form arrives, the old page is still open. If the live update changed its address or reloaded it,
// the browser would drop that answer.
const submissions = [];
// After a download the page stays, and no event reports that the file has arrived. So it is awaited only briefly.
const isDownloaded = ({ submitter, timeStamp }) => submitter?.hasAttribute("data-download") && performance.now() - timeStamp > SLOW;
const awaitsAnswer = () => submissions.some((event) => !event.defaultPrevented && !isDownloaded(event));
const reloadPage = () => {
  if (!awaitsAnswer()) location.reload();
};
addEventListener("submit", (event) => submissions.push(event), { capture: true });
addEventListener("pageshow", ({ persisted }) => {
  if (persisted) submissions.length = 0;
});

// A workflow's page must not move on from a step whose output somebody reads. Returns whether it has changed its address
// to that of the step.
const stayAtStep = (page, address) => {
  const step = output?.log.isConnected && output.view.isReading() && output.log.dataset.page;
  const next = page.getElementById("log")?.dataset.page;
  if (!step || !next || next === step || address === new URL(step, location).href) return false;
  if (address === location.href && !awaitsAnswer()) history.replaceState(null, "", step);
  return true;
};

const show = (page) => {
  const [main, shown] = [page, document].map((one) => one.getElementById("main"));
  // The error page is replaced by the page that was wanted.
  if (shown.dataset.fresh === "again") reloadPage();
  localize(page);
  morph(shown, main);
  morph(document.getElementById("alarms"), page.getElementById("alarms"));
  document.dispatchEvent(new Event("fresh"));
};

// While there is no new page, show the age of this one.
let answered = new Date();
const away = document.getElementById("away");
const setAway = (isAway) => {
  if (isAway === !away.hidden) return;
  away.hidden = !isAway;
  const age = away.querySelector("time");
  age.dateTime = new Date(answered - ahead).toISOString();
  age.className = "lasts";
  age.textContent = formats.lasts(age);
};

// An answer that is only slow gets no banner while the page is slightly old.
const noteFailure = (isSlow) => {
  const isOld = Date.now() - answered >= SLIGHTLY_OLD;
  say("late");
  if (isOld || !isSlow) setAway(true);
  if (isOld) document.getElementById("main").classList.add("stale");
};

// An error page has the banner with the cause, like a full disk. It may lack the known problems, which then stay.
const showOutage = (page) => {
  const [fresh, shown] = [page, document].map((one) => one.getElementById("alarms"));
  if (!fresh?.children.length) return;
  const known = fresh.querySelector("[data-known]") ? [] : shown.querySelectorAll("[data-known]");
  shown.replaceChildren(...known, ...fresh.children);
};

// The server answers with the page, and keeps the answer open: a line follows after each change, and an empty one while
// nothing changes.
const listen = async (closing) => {
  let silent = setTimeout(() => closing.abort(), SILENT);
  const headers = { "X-Live": "1", "X-Live-Since": document.getElementById("main").dataset.at };
  const address = location.href;
  const answer = await fetch(address, { headers, cache: "no-store", signal: closing.signal });
  if (answer.status === 401 || answer.status === 404) reloadPage();
  if (answer.status === 503) showOutage(new DOMParser().parseFromString(await answer.text(), "text/html"));
  if (!answer.ok) throw new Error(answer.status);
  const pieces = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let { done, value } = await pieces.read(); !done; { done, value } = await pieces.read()) {
    clearTimeout(silent);
    silent = setTimeout(() => closing.abort(), SILENT);
    const lines = (text + value).split("\n");
    text = lines.pop();
    // Only the newest one counts.
    const newest = lines.filter(Boolean).pop();
    answered = new Date();
    setAway(false);
    const page = newest && new DOMParser().parseFromString(JSON.parse(newest), "text/html");
    if (page && stayAtStep(page, address)) return closing.abort();
    if (page) show(page);
    say(document.querySelector("#alarms [data-outage]") ? "late" : "live");
  }
  clearTimeout(silent);
};

const keepFresh = async () => {
  if (document.hidden) {
    say("rests");
    document.addEventListener("visibilitychange", keepFresh, { once: true });
    return;
  }
  const [begun, closing] = [performance.now(), new AbortController()];
  const hide = () => closing.abort();
  document.addEventListener("visibilitychange", hide, { once: true });
  let rest = EVERY;
  try {
    await listen(closing);
  } catch (error) {
    if (!document.hidden) {
      noteFailure(closing.signal.aborted || awaitsAnswer());
      rest = SLOW;
    }
  }
  document.removeEventListener("visibilitychange", hide);
  setTimeout(keepFresh, Math.max(100, rest - (performance.now() - begun)));
};

// The page of a workflow moves on from step to step, so an update can replace the output.
let output = null;
const openOutput = () => {
  const log = document.getElementById("log");
  if (!log || log === output?.log) return;
  const [list, step] = [".step-list > ol", ".step[aria-current]"].map((selector) => document.querySelector(selector));
  if (step && !list.matches(":hover, :focus-within")) list.scrollTop = step.offsetTop - list.clientHeight / 2;
  const cell = document.querySelector(".run-grid [aria-current]")?.parentElement;
  const grid = cell?.closest("div:not(:hover, :focus-within)");
  if (grid) grid.scrollTo(cell.offsetLeft - grid.clientWidth / 2, cell.offsetTop - grid.clientHeight / 2);
  // After a step was chosen, Tab leads to the next one.
  if (step && !output && location.hash === "#step") addEventListener("load", () => step.focus({ preventScroll: true }));
  output?.close();
  output = new LogPanel(log);
};

// The style sheet ends the output of a failed run at the bottom of the first screen.
const fitOutput = () => {
  const log = output?.log;
  if (!log?.isConnected || document.fullscreenElement || !document.querySelector(".has-failed")) return;
  const wasAtEnd = log.scrollHeight - log.scrollTop - log.clientHeight < 3;
  log.style.setProperty("--top", `${Math.round(log.getBoundingClientRect().top + scrollY)}px`);
  if (wasAtEnd) log.scrollTop = log.scrollHeight;
};

// Without TLS, browsers have no navigator.clipboard.
const copy = (element) => {
  getSelection().selectAllChildren(element);
  return document.execCommand("copy");
};

const tickAll = () => {
  const all = document.querySelector("[data-all]");
  if (!all) return;
  all.hidden = false;
  const box = all.querySelector("input");
  box.onchange = () => {
    for (const one of box.form.elements) if (one.matches(".tick input")) one.checked = box.checked;
  };
};

// A double click would send a form twice, and show only the second answer: that nothing was left to do.
const ignoreSecondClick = (event) => {
  if (event.detail > 1 && event.target.closest("form[method=post] button:not([type=button])")) event.preventDefault();
};

// On the closing page, the value of a tick names its piece of work, and then those of its leaders. A follower gets its
// tick with theirs, and can't have one without them.
const tickFollowers = () => {
  const ticked = new Set();
  const boxes = document.querySelectorAll("#closing .tick input");
  for (const box of boxes) {
    const [key, ...leaders] = box.value.split(" ");
    const isFree = leaders.every((leader) => ticked.has(leader));
    if (!isFree || box.disabled) box.checked = isFree;
    box.disabled = !isFree;
    if (box.checked) ticked.add(key);
  }
  const all = document.querySelector("#closing [data-all] input");
  if (all) all.checked = ticked.size === boxes.length;
};

// A status is chosen with one click.
const choose = (event) => {
  if (event.target.matches(".statuses input")) event.target.form.requestSubmit();
};

// The result of a form, like the runs of a backfill, no longer applies once the form is changed.
const dropResult = ({ target }) => document.getElementById(target.form?.dataset.result ?? "")?.remove();

// A period is either a word like "today", or is entered beside the words.
const chooseDay = ({ target }) => {
  const days = target.closest(".days");
  if (!days) return;
  if (target.type !== "radio") days.querySelector("[type=radio][value='']").checked = true;
  else if (target.value) days.querySelector("input:not([type=radio])").value = "";
};

// Shows and sends a word like "today" or "last-month" as the period in the browser's time zone.
const useLocalDate = (input) => {
  const now = new Date();
  const { days, months } = input.dataset;
  const start = Date.UTC(now.getFullYear(), now.getMonth() + Number(months ?? 0), days ? now.getDate() + Number(days) : 1);
  input.value = new Date(start).toISOString().slice(0, days ? 10 : 7);
  for (const label of input.form.querySelectorAll(`[data-date="${input.name.slice(5)}"]`)) label.textContent = input.value;
};

// Tab stops only at the newest run of a job, and the arrow keys lead to the others.
const moveInMarks = ({ target, key }) => {
  const next = { ArrowLeft: target.previousElementSibling, ArrowRight: target.nextElementSibling }[key];
  if (next && target.matches(".mark, .lanes .run")) next.focus();
};

// In the list of jobs, Enter on a tick would press Pause.
const ignoreEnter = (event) => {
  if (event.key === "Enter" && event.target.matches(".job-list input")) event.preventDefault();
};

// Shows the server's preview of a form while the user types.
const preview = (form) => {
  const shown = document.getElementById("preview");
  let asked = 0;
  const ask = async () => {
    const number = ++asked;
    const names = form.dataset.fields.split(" ");
    const query = new URLSearchParams([...new FormData(form)].filter(([name]) => names.includes(name)));
    const answer = await fetch(`${form.dataset.preview}?${query}`, { headers: { "X-Live": "1" }, cache: "no-store" });
    if (!answer.ok || number !== asked) return;
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    localize(page);
    shown.replaceChildren(...page.body.childNodes);
  };
  let waits;
  form.addEventListener("input", () => {
    clearTimeout(waits);
    waits = setTimeout(() => ask().catch(() => {}), 200);
  });
  ask().catch(() => {});
};

// A field of one line drops line breaks, so several lines go to the text area that it names.
function keepLines(event) {
  const field = event.target, text = (event.clipboardData || event.dataTransfer).getData("text");
  if (!field.dataset?.lines || !/[\r\n]/.test(text.trim())) return;
  event.preventDefault();
  const area = field.form.elements[field.dataset.lines];
  [field.value, area.value, area.closest("details").open] = ["", text, true];
  area.focus();
}

for (const kind of ["paste", "drop"]) document.addEventListener(kind, keepLines);
document.addEventListener("submit", (event) => {
  const asked = event.submitter && event.submitter.dataset.confirm;
  if (asked && !confirm(asked)) event.preventDefault();
});
document.addEventListener("click", ignoreSecondClick);
document.addEventListener("fresh", tickAll);
document.addEventListener("change", choose);
document.addEventListener("change", tickFollowers);
addEventListener("pageshow", tickFollowers);
document.addEventListener("input", chooseDay);
document.addEventListener("input", dropResult);
document.addEventListener("keydown", moveInMarks);
document.addEventListener("keydown", ignoreEnter);
document.querySelectorAll("input[data-days], input[data-months]").forEach(useLocalDate);
for (const button of document.querySelectorAll("[data-tick]")) {
  button.hidden = false;
  button.addEventListener("click", () => {
    const boxes = [...button.parentElement.querySelectorAll("input")];
    const ticked = boxes.every((box) => box.checked);
    for (const box of boxes) box.checked = !ticked;
  });
}

for (const button of document.querySelectorAll("[data-copy]")) {
  button.hidden = false;
  button.onclick = () => copy(document.getElementById(button.dataset.copy)) && (button.textContent = button.dataset.done);
}
tickAll();
localize(document);
openOutput();
fitOutput();
document.addEventListener("fresh", openOutput);
document.addEventListener("fresh", fitOutput);
for (const field of document.querySelectorAll("[data-local-zone]")) field.value ||= browserZone;
const previewed = document.querySelector("form[data-preview]");
if (previewed) preview(previewed);
if (document.querySelector("main[data-fresh]") && !formPage) {
  keepFresh();
  setInterval(() => document.hidden || localize(document), 1000);
}
