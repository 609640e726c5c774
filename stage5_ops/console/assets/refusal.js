"use strict";
// After a form was refused, shows the reason at its field, and goes there.
// A reason names its field in `data-field`, or the field names the reason in `aria-describedby`.
(() => {
  const main = document.getElementById("main");
  const isAnswer = document.querySelector("link[rel=canonical]");
  const general = isAnswer && main.querySelector(".wrong[role=alert]");
  const reason = main.querySelector("[data-field], form .error") ?? general;
  if (!reason) return;

  const form = reason.closest("form") ?? reason.parentElement.querySelector("form") ?? main;
  const controls = [...form.querySelectorAll("input:not([type=hidden]), select, textarea")];
  const unfold = (element) => {
    for (const fold of main.querySelectorAll("details")) fold.open ||= fold.contains(element);
  };
  // The chosen options hide some fields, like the cron expression of "Every day".
  const firstShown = (candidates) => candidates.find((control) => {
    unfold(control);
    return control.getClientRects().length;
  });
  const names = (reason.dataset.field ?? "").split(" ").filter(Boolean);
  const named = firstShown(names.flatMap((name) => controls.filter((control) => control.name === name)));
  const descriptions = (control) => (control.getAttribute("aria-describedby") ?? "").split(" ").filter(Boolean);
  const isDescribed = (control) => descriptions(control).some((id) => [reason.id, reason.parentElement.id].includes(id));
  const field = named ?? firstShown(controls.filter(isDescribed));

  if (named) {
    reason.id ||= "reason";
    reason.classList.add("at-field");
    (named.closest("label") ?? named).after(reason);
    named.setAttribute("aria-describedby", [reason.id, ...descriptions(named)].join(" "));
  }
  field?.setAttribute("aria-invalid", "true");
  form.addEventListener("input", () => field?.removeAttribute("aria-invalid"), { once: true });
  unfold(reason);
  reason.tabIndex = -1;
  (field ?? reason).focus({ preventScroll: true });
  reason.scrollIntoView({ block: "center" });
})();
