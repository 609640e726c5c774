"use strict";
// The table of days. A cell is a link to the page of its day, and this script shows that page's content beside it.
// The panel is outside `main`, so live updates leave it alone. `morphChildren` and `localize` are those of console.js.
{
  const GAP = 8;
  const panel = document.getElementById("day-panel-template").content.firstElementChild.cloneNode(true);
  const [title, content] = panel.querySelectorAll("h2 a, [data-content]");
  const selectButton = panel.querySelector("[data-select]");
  document.body.append(panel);

  // The address of the open cell. Its element may be replaced by an update.
  let address = "";
  let requests = 0;
  const allCells = () => [...document.querySelectorAll("a.day-cell")];
  const openCell = () => allCells().find((cell) => cell.href === address);

  // On a phone, the style sheet ignores this position.
  const place = () => {
    const cell = openCell();
    if (!cell || panel.hidden) return;
    cell.setAttribute("aria-expanded", "true");
    const box = cell.getBoundingClientRect();
    const centered = box.left + box.width / 2 - panel.offsetWidth / 2;
    const left = Math.max(GAP, Math.min(centered, document.documentElement.clientWidth - panel.offsetWidth - GAP));
    panel.style.setProperty("--left", `${left + scrollX}px`);
    panel.style.setProperty("--top", `${box.bottom + GAP + scrollY}px`);
  };

  // Returns whether the panel has the content of the open cell.
  const load = async () => {
    const number = ++requests;
    const answer = await fetch(address, { headers: { "X-Live": "1" }, cache: "no-store" });
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (number !== requests) return false;
    const work = page.getElementById("day-work");
    if (!work) throw new Error(answer.status);
    localize(page);
    morphChildren(title, page.querySelector("h1"));
    morphChildren(content, work);
    title.href = address;
    return true;
  };

  const close = () => {
    const cell = openCell();
    if (panel.contains(document.activeElement)) cell?.focus();
    cell?.removeAttribute("aria-expanded");
    panel.hidden = true;
    address = "";
    requests++;
  };

  const open = async (cell) => {
    close();
    address = cell.href;
    try {
      if (!(await load())) return;
    } catch {
      // The page says what is wrong, or asks for a login.
      location.assign(cell.href);
      return;
    }
    selectButton.hidden = !cell.closest("[data-period]");
    panel.hidden = false;
    place();
    panel.scrollTop = 0;
    for (const output of panel.querySelectorAll("pre")) output.scrollTop = output.scrollHeight;
    panel.focus({ preventScroll: true });
    panel.scrollIntoView({ block: "nearest" });
  };

  document.addEventListener("click", (event) => {
    const cell = event.target.closest("a.day-cell");
    if (cell && (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey)) return;
    if (cell) event.preventDefault();
    if (cell && cell.href !== address) open(cell);
    else if (!panel.contains(event.target) || event.target.closest("[data-hide]")) close();
  });

  // day-range.js selects days. The panel would cover them.
  selectButton.addEventListener("click", () => openCell()?.dispatchEvent(new Event("select-day", { bubbles: true })));
  document.addEventListener("days-selected", close);

  // Tab stops only at some cells, and the arrow keys lead to the others. A cell's key is the last day that it covers.
  const neighbour = (cell, key) => {
    const cells = allCells();
    const sideways = { ArrowLeft: -1, ArrowRight: 1 }[key];
    if (sideways) return cells[cells.indexOf(cell) + sideways];
    const rows = [...new Set(cells.map((each) => each.closest("tr")))];
    const row = rows[rows.indexOf(cell.closest("tr")) + { ArrowUp: -1, ArrowDown: 1 }[key]];
    const day = cell.parentElement.dataset.key;
    return cells.find((each) => each.closest("tr") === row && each.parentElement.dataset.key >= day);
  };

  // The panel is at the end of the document, but for the keyboard it lies at its cell.
  const leavesPanel = ({ key, shiftKey, target }) => {
    if (key !== "Tab" || !panel.contains(target)) return false;
    const stops = [...panel.querySelectorAll("a, button:not([hidden]), [tabindex]")];
    return shiftKey ? target === panel || target === stops[0] : target === stops.at(-1);
  };

  document.addEventListener("keydown", (event) => {
    const next = !event.altKey && event.target.matches("a.day-cell") && neighbour(event.target, event.key);
    if (next) {
      event.preventDefault();
      next.focus();
    } else if (address && (event.key === "Escape" || leavesPanel(event))) {
      event.preventDefault();
      close();
    }
  });

  document.addEventListener("fresh", () => {
    if (panel.hidden) return;
    place();
    // After an error the old content stays, like that of the page.
    load().then(place, () => {});
  });
  addEventListener("resize", place);

  // The dates stay just below the menu, whose height depends on the screen and the language.
  const menu = document.querySelector(".top");
  new ResizeObserver(() => {
    const height = getComputedStyle(menu).position === "sticky" ? menu.getBoundingClientRect().height : 0;
    document.documentElement.style.setProperty("--menu-height", `${Math.floor(height)}px`);
  }).observe(menu);
}
