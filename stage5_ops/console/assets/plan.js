"use strict";
// The plan of a repair: the tick of a group stands for those of its rows, and the button counts the runs.
{
  const form = document.getElementById("plan");
  const rowsIn = (element) => [...element.querySelectorAll("input[data-followers]")];
  const groups = form ? [...form.querySelectorAll("input[data-group]")] : [];
  // Thousands are separated as the server does it.
  const withCount = (text, count) => text.replace("{n}", count.toLocaleString("en").replaceAll(",", "\u202f"));

  const update = () => {
    for (const group of groups) {
      const rows = rowsIn(group.parentElement);
      group.checked = rows.every((row) => row.checked);
      group.indeterminate = !group.checked && rows.some((row) => row.checked);
    }
    const ticked = rowsIn(form).filter((row) => row.checked);
    const start = document.getElementById("start");
    start.textContent = withCount(ticked.length === 1 ? start.dataset.one : start.dataset.many, ticked.length);
    start.disabled = ticked.length === 0;
    document.getElementById("close").disabled = ticked.length === 0;
    const unticked = document.getElementById("unticked");
    const left = rowsIn(form).length - ticked.length;
    unticked.textContent = left ? withCount(unticked.dataset.text, left) : "";
    // Many rows can lead to one run of a follower, so only the jobs are counted.
    const followers = new Set(ticked.flatMap((row) => row.dataset.followers.split(" ")).filter(Boolean)).size;
    const then = document.getElementById("then");
    then.textContent = followers && !form.elements.followers.checked ? withCount(then.dataset.text, followers) : "";
  };

  if (document.getElementById("start")) {
    // Only the rows are sent. The fields of the groups are for browsers without scripts.
    for (const field of [...groups, ...form.querySelectorAll("[name=ticked-group]")]) field.removeAttribute("name");
    form.addEventListener("change", ({ target }) => {
      if (groups.includes(target)) {
        for (const row of rowsIn(target.parentElement)) row.checked = target.checked;
      }
      update();
    });
    update();
  }
}
