"""Measures how fast Chromium opens, searches and scrolls 8 MiB of output: `python -m benchmarks.log_view`.

It starts a `dts server` with one agent. The aim is that each log opens within a second.
"""

import shlex
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

import click
from selenium.webdriver import Chrome

from dts_tools.output.console import print_table
from tests.stage5.agents.joined.servers import Site
from tests.stage5.console.chromium import chromium
from tests.stage5.console.login import log_in

SIZE = 8 * 2**20
ROUNDS = 3
LINES = {
    "ordinary lines": "2026-01-05 03:12:45 INFO copied batch {} of the table orders, without errors\n",
    "a million lines": "{:07}\n",
    "one line": "{:07} ",
    "colours": "\x1b[2m03:12:45\x1b[0m \x1b[1;32mINFO\x1b[0m copied batch \x1b[36m{}\x1b[0m of the table orders\n",
    "Chinese": "03:12:45 正在处理第 {} 批订单，没有错误\n",
    "a progress bar": "\r\x1b[K[=========>          ] {} rows",
}
MEASURE = """
const done = arguments[0];
const frame = () => new Promise(requestAnimationFrame);
(async () => {
  const log = document.getElementById("log");
  while (log.ariaBusy !== "false") await frame();
  await frame();
  const opened = performance.now();
  const field = document.querySelector("#tools input");
  field.value = "77";
  field.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter" }));
  await frame();
  const searched = performance.now();
  for (let count = 0; count < 100; count++) {
    log.scrollTop += 100;
    await frame();
  }
  done([opened, searched - opened, (performance.now() - searched) / 100]);
})();
"""


def _print_log(site: Site, line: str) -> str:
    """Run a task that prints SIZE bytes of such lines, and return its id."""
    file = site.home / "output"
    count = SIZE // len(line.format(0).encode()) + 1
    file.write_bytes("".join(map(line.format, range(count))).encode()[:SIZE])
    with site.client() as client:
        return client.wait(client.submit(f"cat {shlex.quote(str(file))}").task_id).task_id


def _measure(browser: Chrome, address: str) -> list[str]:
    rounds = []
    for _ in range(ROUNDS):
        browser.get("about:blank")
        browser.get(address)
        rounds.append(browser.execute_async_script(MEASURE))
    return [f"{median(times):.0f} ms" for times in zip(*rounds, strict=True)]


@click.command(help=__doc__)
def main() -> None:
    with TemporaryDirectory() as home, Site(Path(home)) as site, chromium() as browser:
        site.start().join("agent-1")
        name, _, value = log_in(site.url.removeprefix("http://"), site.server.token).partition("=")
        browser.execute_cdp_cmd("Network.setCookie", {"name": name, "value": value, "url": site.url})
        tasks = {kind: _print_log(site, line) for kind, line in LINES.items()}
        rows = [(kind, *_measure(browser, f"{site.url}/tasks/{task_id}")) for kind, task_id in tasks.items()]
        print_table(("8 MiB of", "open", "search", "a frame while scrolling"), rows, elastic=[])


if __name__ == "__main__":
    main()
