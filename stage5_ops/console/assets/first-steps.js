// Hides the start page's next steps in this browser. The class is on <html>, which updates of the page don't replace.
"use strict";

(() => {
  const HIDDEN = "next-steps-hidden";
  document.addEventListener("click", ({ target }) => {
    if (target.id !== "hide-next-steps") return;
    document.documentElement.classList.add(HIDDEN);
    localStorage.setItem(HIDDEN, "1");
  });
  if (localStorage.getItem(HIDDEN)) document.documentElement.classList.add(HIDDEN);
})();
