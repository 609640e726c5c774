"""A script for the browser that lists the faults in the layout of a page."""

FAULTS = """
const found = [];
// Columns depend on how wide the times are, and these grow while the test runs.
const widest = document.documentElement.lang === "en" ? "20:48 (48 min ago)" : "20:48（48 分钟前）";
for (const time of document.querySelectorAll("time.moment")) time.textContent = widest;
if (document.documentElement.scrollWidth > innerWidth) found.push("the page is wider than the screen");
for (const table of document.querySelectorAll("table")) {
  if (table.getBoundingClientRect().right > innerWidth) found.push("a table is wider than the screen");
  const cells = table.tBodies[0].rows[0].cells;
  for (const head of table.tHead.checkVisibility() ? table.tHead.rows[0].cells : []) {
    if (!head.checkVisibility() || head.querySelector(".unseen")) continue;
    const [top, cell] = [head, cells[head.cellIndex]].map((one) => one.getBoundingClientRect());
    // A day is a box in the middle of its cell.
    const align = (one) => (one.querySelector(".day-cell") ? "center" : getComputedStyle(one).textAlign);
    const [side, own] = [head, cells[head.cellIndex]].map(align);
    if (top.left !== cell.left || top.bottom > cell.top + 1 || side !== own) found.push(`header ${head.innerText}`);
  }
}
const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT), range = new Range();
while (texts.nextNode()) {
  const text = texts.currentNode.data.trim();
  range.selectNode(texts.currentNode);
  const lines = new Set([...range.getClientRects()].map((box) => box.top)).size;
  if (lines > 1 && range.getBoundingClientRect().width < 70) found.push(`squeezed: ${text}`);
}
return found;
"""
