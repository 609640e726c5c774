"use strict";
// The editor of jobs, and the form for a new one. The server finds all errors and renders the previews.
// The text area stays the input, so undo, input methods and screen readers work. A coloured copy lies behind it.
(() => {
  const form = document.querySelector("form[data-check]");
  const area = form.elements.text;
  const backdrop = document.createElement("div");
  // Milliseconds without typing before a check; the most characters that get colours in a text, and in a line.
  const [PAUSE, LONGEST_TEXT, LONGEST_LINE] = [400, 200000, 2000];

  const VARIABLE = /(?<variable>\$\{?\w+\}?)/g;
  const TOKEN = new RegExp([
    /(?<comment>(?<!\S)#.*)/,
    /(?<key>(?<=^[ -]*|[{,] *)\w[\w./-]*(?=:(?: |$)))/,
    /(?<string>(?<![^\s[{,])(?:"(?:\\.|[^"\\])*"|'(?:''|[^'])*'))/,
    /(?<literal>(?<=[:-] +|[[,] *)(?:-?\d[\d.]*|true|false|null)(?= *(?:$|[,\]}#])))/,
    VARIABLE,
  ].map((pattern) => pattern.source).join("|"), "g");
  // The line before a script, like `content: |`.
  const BLOCK = /^([ -]*)(?:[\w.-]+: +)?[|>][-+\d]* *(?:#.*)?$/;

  const coloured = (text, pattern) => {
    const nodes = [];
    let end = 0;
    for (const match of text.length > LONGEST_LINE ? [] : text.matchAll(pattern)) {
      const token = document.createElement("span");
      token.className = `y-${Object.keys(match.groups).find((kind) => match.groups[kind])}`;
      token.append(...(match.groups.string ? coloured(match[0], VARIABLE) : [match[0]]));
      nodes.push(text.slice(end, match.index), token);
      end = match.index + match[0].length;
    }
    return [...nodes, text.slice(end)];
  };

  const paint = () => {
    const fits = area.parentElement.classList.toggle("coloured", area.value.length <= LONGEST_TEXT);
    const [lines, rows] = [fits ? area.value.split("\n") : [], [...backdrop.children]];
    let blockIndent = Infinity;
    lines.forEach((line, index) => {
      const inScript = !line.trim() || line.search(/\S/) > blockIndent;
      if (!inScript) blockIndent = line.match(BLOCK)?.[1].length ?? Infinity;
      const row = rows[index] ?? backdrop.appendChild(document.createElement("div"));
      if (row.textContent === line && row.classList.contains("y-string") === inScript) return;
      row.className = inScript ? "y-string" : "";
      row.replaceChildren(...coloured(line, inScript ? VARIABLE : TOKEN));
    });
    for (const row of rows.slice(lines.length)) row.remove();
    area.scrollTop = fits ? 0 : area.scrollTop;
  };

  const markLines = () => {
    for (const row of backdrop.querySelectorAll(".marked")) row.classList.remove("marked");
    for (const button of form.querySelectorAll("[data-line]")) {
      const row = backdrop.children[button.dataset.line - 1];
      if (!row) continue;
      row.classList.add("marked");
      row.classList.toggle("warning", button.parentElement.matches(".warning"));
      row.dataset.message = button.nextElementSibling.textContent;
    }
    area?.setAttribute("aria-invalid", Boolean(firstError()));
  };

  const firstError = () => form.querySelector(".finding:not(.warning) .text")?.parentElement;

  const selectLine = (number) => {
    const lines = area.value.split("\n");
    const start = lines.slice(0, number - 1).reduce((sum, line) => sum + line.length + 1, 0);
    area.setSelectionRange(start, start + (lines[number - 1] ?? "").length);
    area.focus();
    backdrop.children[number - 1]?.scrollIntoView({ block: "center" });
  };

  // Enter keeps the indentation. Tab is left alone, so that the keyboard can leave the editor.
  const indent = (event) => {
    if (event.key !== "Enter" || event.isComposing) return;
    const line = area.value.slice(0, area.selectionStart).split("\n").pop();
    const spaces = line.match(/^ */)[0] + (/:( [|>][-+]?)?$/.test(line) ? "  " : "");
    // Unlike setting the value, this can be undone.
    if (document.execCommand("insertText", false, `\n${spaces}`)) event.preventDefault();
  };

  const renewParts = (page) => {
    localize(page);
    form.querySelector(".at-field")?.remove();
    for (const fresh of page.querySelectorAll("[data-part]")) {
      const part = document.getElementById(fresh.id);
      // While there is an error, the last preview stays, in grey.
      const outdated = part.toggleAttribute("data-outdated", "outdated" in fresh.dataset);
      if (!outdated && part.innerHTML !== fresh.innerHTML) part.replaceChildren(...fresh.childNodes);
    }
    // An empty id means the one that the server proposes.
    if (!area) form.elements.name.placeholder = page.querySelector(".new-job [name=name]").placeholder;
    markLines();
  };

  let [edits, timer] = [0, 0];
  const check = async () => {
    const sent = edits;
    const body = new URLSearchParams(new FormData(form));
    const options = { method: "POST", body, headers: { "X-Live": "1" }, redirect: "error", signal: AbortSignal.timeout(20000) };
    const html = await fetch(form.dataset.check, options).then((answer) => answer.ok && answer.text()).catch(() => "");
    if (sent !== edits) return;
    document.getElementById("unchecked").hidden = Boolean(html);
    if (html) return renewParts(new DOMParser().parseFromString(html, "text/html"));
    form.querySelector(".fine")?.remove();
    document.getElementById("preview").toggleAttribute("data-outdated", true);
  };

  form.addEventListener("input", () => {
    edits += 1;
    clearTimeout(timer);
    timer = setTimeout(check, PAUSE);
  });
  const refused = "refused" in form.dataset;
  // A stored job with dates would get other days from a new zone.
  const keepsZone = form.elements.name?.readOnly && form.querySelector(".parameter [value=date]:checked");
  if (area) {
    backdrop.setAttribute("aria-hidden", "true");
    area.before(backdrop);
    area.addEventListener("input", paint);
    area.addEventListener("keydown", indent);
    form.addEventListener("click", ({ target }) => target.dataset.line && selectLine(target.dataset.line));
    paint();
    markLines();
    if (refused) form.querySelector("[data-line]")?.click();
  } else if (!refused && !form.elements.timezone.value && !keepsZone) {
    form.elements.timezone.defaultValue = Intl.DateTimeFormat().resolvedOptions().timeZone;
    // A link has filled in the times, and their preview is still in UTC.
    if (form.elements.repeat.value) check();
  }

  // After Back, the browser restores what was typed, without an input event.
  const isChanged = (field) => {
    if (field.options) return field.selectedIndex !== Math.max(0, [...field.options].findIndex((option) => option.defaultSelected));
    if (field.type === "checkbox") return field.checked !== field.defaultChecked;
    return field.value !== field.defaultValue;
  };
  const announceRestored = () => {
    const changed = [...form.querySelectorAll("input, select, textarea")].find(isChanged);
    changed?.dispatchEvent(new Event("input", { bubbles: true }));
  };
  addEventListener("pageshow", () => setTimeout(announceRestored));
})();
