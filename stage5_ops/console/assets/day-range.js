"use strict";
// Selects a range of one job's days in the table, and links to the plan that backfills or recomputes them.
// Its listeners capture events, so that days.js gets only those that don't belong to a selection.
{
  const bar = document.getElementById("day-range-template").content.firstElementChild.cloneNode(true);
  document.body.append(bar);

  // The job, and the days at which the selection begins and ends. Elements may be replaced by an update.
  let range = null;
  // The cell on which the mouse button was pressed.
  let pressed = null;

  const cellOf = (target) => target.closest("[data-period] td");
  const jobOf = (cell) => cell.closest("tbody").dataset.key;
  const firstDay = (cell) => cell.dataset.first ?? cell.dataset.key;
  const lastDay = (cell) => cell.dataset.key;
  const jobRows = () => [...document.querySelectorAll("tbody[data-period]")].find((rows) => rows.dataset.key === range?.job);

  const describe = (rows, first, last) => {
    const [from, until] = [first, last].map((day) => (rows.dataset.period === "month" ? day.slice(0, 7) : day));
    bar.querySelector("[data-job]").textContent = rows.querySelector("th .text").textContent;
    bar.querySelector("[data-days]").textContent = from === until ? from : `${from} – ${until}`;
    for (const link of bar.querySelectorAll("[data-plan]")) {
      const query = new URLSearchParams({ from, until });
      if ("again" in link.dataset) query.set("again", "on");
      link.href = `/jobs/${range.job}/backfill?${query}#missing`;
    }
  };

  // A backfill takes all schedules of a job, so the days are marked in each of its rows.
  const show = () => {
    for (const cell of document.querySelectorAll("td.selected")) cell.classList.remove("selected");
    const rows = jobRows();
    bar.hidden = !rows;
    if (!rows) return;
    const [first, last] = [range.start, range.end].sort();
    for (const cell of rows.querySelectorAll("td")) {
      if (lastDay(cell) >= first && firstDay(cell) <= last) cell.classList.add("selected");
    }
    describe(rows, first, last);
  };

  // The selection ends at `cell`. Unless this job has one already, it begins at `start`.
  const select = (cell, start = cell) => {
    if (range?.job !== jobOf(cell)) range = { job: jobOf(cell), start: lastDay(start) };
    range.end = lastDay(cell);
    document.dispatchEvent(new Event("days-selected"));
    show();
  };

  const clear = () => {
    if (bar.contains(document.activeElement)) jobRows()?.querySelector(".selected a")?.focus();
    range = null;
    show();
  };

  const consume = (event) => {
    event.preventDefault();
    event.stopPropagation();
  };

  const onClick = (event) => {
    const cell = cellOf(event.target);
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (cell && (event.shiftKey || range?.job === jobOf(cell))) {
      consume(event);
      const opened = cell.closest("tbody").querySelector("[aria-expanded]");
      select(cell, opened ? cellOf(opened) : cell);
      // Enter causes a click without a count. For the keyboard, the bar comes next.
      if (event.detail === 0) bar.querySelector("[data-plan]").focus();
    } else if (event.target.closest("a.day-cell, [data-clear]")) {
      clear();
    }
  };

  const onKey = (event) => {
    const cell = cellOf(event.target);
    const next = cell && { ArrowLeft: cell.previousElementSibling, ArrowRight: cell.nextElementSibling }[event.key];
    if (range && event.key === "Escape") {
      clear();
    } else if (event.shiftKey && next?.matches("td")) {
      consume(event);
      select(next, cell);
      next.querySelector("a").focus();
    }
  };

  document.addEventListener("click", onClick, { capture: true });
  document.addEventListener("keydown", onKey, { capture: true });
  document.addEventListener("select-day", ({ target }) => select(cellOf(target)));
  document.addEventListener("fresh", show);

  // A finger scrolls the page, so only a mouse selects by dragging.
  document.addEventListener("pointerdown", (event) => {
    pressed = event.pointerType === "mouse" ? cellOf(event.target) : null;
  });
  document.addEventListener("pointerover", (event) => {
    const cell = event.buttons === 1 && pressed?.isConnected && cellOf(event.target);
    if (!cell || cell === pressed || jobOf(cell) !== jobOf(pressed)) return;
    range = null;
    select(cell, pressed);
  });
  document.addEventListener("dragstart", (event) => {
    if (pressed) event.preventDefault();
  });
}
