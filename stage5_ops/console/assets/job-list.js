"use strict";
// Sends a switch of the list of jobs without leaving the page, so that the scroll position, focus and ticks stay.

const sendSwitch = async (button, reason) => {
  const body = new URLSearchParams(new FormData(button.form));
  body.set(button.name, button.value);
  if (reason) body.set("reason", reason);
  const answer = await fetch(button.formAction, { method: "POST", body });
  const page = new DOMParser().parseFromString(await answer.text(), "text/html");
  if (answer.ok && answer.redirected && /^\/(pauses|repairs)\//.test(new URL(answer.url).pathname)) return location.assign(answer.url);
  if (!answer.ok || new URL(answer.url).pathname !== "/jobs") throw new Error(answer.status);
  show(page);
  document.querySelector("body > .messages")?.remove();
  document.getElementById("switched").replaceChildren(...page.querySelectorAll("body > .messages p"));
};

// Enter on a tick would press Pause.
document.addEventListener("keydown", (event) => {
  if (event.key === "Enter" && event.target.matches(".job-list input")) event.preventDefault();
});

document.addEventListener("click", (event) => {
  const button = event.target.closest(".switch");
  if (!event.target.closest("#switched")) document.getElementById("switched")?.replaceChildren();
  if (!button) return;
  event.preventDefault();
  const action = button.formAction;
  const reason = button.dataset.ask ? prompt(button.dataset.ask) : "";
  if (reason === null) return;
  // The ordinary form shows a question, an error or the login. If an update has turned the switch meanwhile, it would undo that.
  sendSwitch(button, reason).catch(() => button.formAction === action && button.form?.requestSubmit(button));
});
