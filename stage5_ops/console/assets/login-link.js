"use strict";
// Copies the secret of a login link from the address into the form. It never sends the form: mail scanners run scripts.
{
  // With a fragment, a browser loads the page again only if the rest of the address changes.
  const load = () => location.replace(location.pathname + (location.search ? "" : "?again") + location.hash);
  const field = document.getElementById("link"), name = /^#([\w.@-]{1,64})\.\w+$/.exec(location.hash)?.[1];
  addEventListener("hashchange", () => location.hash.includes(".") && load());
  if ("again" in document.currentScript.dataset) load();
  else if (field && name) {
    const title = document.querySelector("h1");
    title.textContent = title.dataset.named.replace("%", name);
    field.value = location.hash;
    document.getElementById("paste").hidden = true;
    document.getElementById("enter").focus();
    for (const link of document.querySelectorAll(".languages a")) link.hash = location.hash;
  }
}
