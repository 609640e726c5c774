"use strict";
// Restores forms after Back, where a browser would get it wrong. It restores fields by their position, and never the hidden
// ones. So a tick could move to another row, and old fields could be saved with a new revision.
// Here a form comes back as it was left, by the names of its fields and with its hidden ones, or not at all.
(() => {
  const LIST_TICK = ":is(li, tr, .tick) [type=checkbox], [type=checkbox][name=schedule]";
  const findLists = () => new Set([...document.querySelectorAll(LIST_TICK)].map((box) => box.form).filter(Boolean));
  const ticksOf = (form) => [...form.elements].filter((field) => field.type === "checkbox");
  const keepBrowserOut = () => {
    for (const box of [...findLists()].flatMap(ticksOf)) box.autocomplete = "off";
  };
  keepBrowserOut();
  document.addEventListener("fresh", keepBrowserOut);

  // The rows of a live page come and go, and begin without ticks. So it remembers none.
  const lists = document.querySelector("main[data-fresh]") ? [] : [...findLists()];
  const editors = [...document.querySelectorAll("[data-seen]")].map((field) => field.form);

  // A field with its own `autocomplete` has a secret. The key of a form belongs to the session.
  const isKept = (field) => field.matches("input, select, textarea") && !field.matches("[autocomplete], [name=form_key]");
  const fieldsOf = (form) => (lists.includes(form) ? ticksOf(form) : [...form.elements].filter(isKept)).filter(({ name }) => name);
  const isTick = (field) => field.type === "checkbox" || field.type === "radio";
  const tickOf = (field) => `${field.name}=${field.value}`;

  const read = (form) => {
    const fields = fieldsOf(form);
    return {
      ticks: fields.filter((field) => field.checked).map(tickOf),
      texts: Object.fromEntries(fields.filter((field) => !isTick(field)).map(({ name, value }) => [name, value])),
    };
  };

  // Somebody else's change may have given the form other fields or options.
  const fits = (form, { ticks, texts }) => {
    const fields = fieldsOf(form);
    const offered = fields.filter(isTick).map(tickOf);
    const typed = fields.filter((field) => !isTick(field));
    const accepts = ({ name, options }) => name in texts && (!options || [...options].some(({ value }) => value === texts[name]));
    return typed.length === Object.keys(texts).length && typed.every(accepts) && ticks.every((tick) => offered.includes(tick));
  };

  // A row that is new in a list gets no tick, because the user has not chosen it.
  const write = (form, { ticks, texts }) => {
    const ticked = new Set(ticks);
    for (const field of fieldsOf(form)) {
      if (isTick(field)) field.checked = ticked.has(tickOf(field));
      else field.value = texts[field.name];
    }
  };

  // Each entry of the history has its own drafts. The answer to a form shares them, because Back opens that form's page.
  const navigation = performance.getEntriesByType("navigation")[0];
  const sent = JSON.parse(sessionStorage.getItem("sent"));
  sessionStorage.removeItem("sent");
  // Whoever logs in after a logout must not find the drafts with Back. They outlast a session that only expires.
  if (sent?.isLogout) sessionStorage.clear();
  const isAnswer = Boolean(document.querySelector("link[rel=canonical]"));
  // So does the same page in another language.
  const isTranslation = sent?.translates === location.pathname && navigation?.redirectCount > 0;
  const entry = history.state?.entry ?? ((isAnswer || isTranslation) && sent ? sent.entry : String(Math.random()));
  const keyOf = (form) => `draft ${entry} ${form.getAttribute("action")}`;
  const markEntry = () => history.replaceState({ ...history.state, entry }, "");
  if (isAnswer || lists.length || editors.length) {
    markEntry();
    addEventListener("hashchange", markEntry);
  }

  // Only a form that was saved leads to another page. Back then shows what is stored.
  if (sent?.draft && navigation?.redirectCount) sessionStorage.removeItem(sent.draft);
  document.addEventListener("submit", ({ target, defaultPrevented }) => {
    if (defaultPrevented) return;
    const isLogout = target.getAttribute("action") === "/logout";
    sessionStorage.setItem("sent", JSON.stringify({ entry, isLogout, draft: editors.includes(target) && keyOf(target) }));
  });
  document.addEventListener("click", ({ target }) => {
    if (target.closest(".languages a")) sessionStorage.setItem("sent", JSON.stringify({ entry, translates: location.pathname }));
  });

  const isBack = navigation?.type === "back_forward";
  const isReload = navigation?.type === "reload";
  const touched = new Set();
  for (const form of [...lists, ...editors]) {
    // Reload is the way to start over with what is stored, but it never ticks a row again.
    if (isReload && editors.includes(form)) sessionStorage.removeItem(keyOf(form));
    const draft = (isBack || isReload || isTranslation) && JSON.parse(sessionStorage.getItem(keyOf(form)));
    if (draft && lists.includes(form)) write(form, draft);
    else if (draft && fits(form, draft)) {
      write(form, draft);
      form.closest("details")?.setAttribute("open", "");
      // The preview and the question before leaving follow the input.
      fieldsOf(form)[0].dispatchEvent(new Event("input", { bubbles: true }));
    }
  }

  for (const kind of ["input", "change"]) document.addEventListener(kind, ({ target }) => touched.add(target.form));
  addEventListener("pagehide", () => {
    for (const form of [...lists, ...editors].filter((one) => touched.has(one))) {
      try {
        sessionStorage.setItem(keyOf(form), JSON.stringify(read(form)));
      } catch {
        // The storage is full of older drafts.
        sessionStorage.clear();
        sessionStorage.setItem(keyOf(form), JSON.stringify(read(form)));
      }
    }
  });
})();
