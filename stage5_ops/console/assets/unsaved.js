"use strict";
// Asks before one leaves a form with a text area, if its input is not saved.
// A form that the server has sent back with such input has `data-unsaved`, or shows an error.
(() => {
  const GUARDED = "form[method=post]:has(textarea)";
  const edited = new Set(document.querySelectorAll(`form[data-unsaved], ${GUARDED}:has(.wrong)`));
  let submission = null;
  document.addEventListener("input", ({ target }) => target.form?.matches(GUARDED) && edited.add(target.form));
  document.addEventListener("submit", (event) => (submission = event));
  addEventListener("beforeunload", (event) => {
    const sent = submission?.defaultPrevented ? null : submission?.target;
    submission = null;
    if ([...edited].some((form) => form.isConnected && form !== sent)) event.preventDefault();
  });
})();
