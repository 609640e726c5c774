"""How long it takes to import a long crontab and to list its schedules, on a `dts server` with its defaults.

python -m benchmarks.many_schedules [--lines 1000]
"""

import argparse
import re
import tempfile
import time
from collections.abc import Callable
from http.cookiejar import CookieJar
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, OpenerDirector, ProxyHandler, build_opener

import click

from tests.stage5.hosting.server.running import ServerProcess

DAYS = ("* * *", "* * 1-5", "* * 0", "15 * *")
"""Daily, on weekdays, weekly and monthly. The times of day all differ, so that no two lines share an expression."""
WITH_CALENDAR = (
    "---\n{{scheduleId: c{}, cron: {} {} * * *, timezone: Europe/Berlin, calendar: office, workday: {}, "
    "task: {{content: report}}}}\n"
)


def logged_in(server: ServerProcess) -> OpenerDirector:
    """Return a browser with a session in the console, and with the token for the API."""
    browser = build_opener(ProxyHandler({}), HTTPCookieProcessor(CookieJar()))
    browser.addheaders = [("Origin", server.url)]
    (key,) = set(re.findall(r'name="form_key" value="([^"]+)"', browser.open(f"{server.url}/login").read().decode()))
    browser.open(f"{server.url}/login", urlencode({"form_key": key, "token": server.token}).encode()).read()
    browser.addheaders = [("Authorization", f"Bearer {server.token}")]
    return browser


def measure(what: str, act: Callable[[], str], expected: str, count: int) -> None:
    """Print the seconds that `act` takes. Its output must have the `expected` text `count` times."""
    start = time.monotonic()
    output = act()
    click.echo(f"{what:<28}{time.monotonic() - start:6.2f} s")
    if output.count(expected) != count:
        raise SystemExit(f"expected {expected!r} {count} times in: {output[:500]}")


def main() -> None:
    """Print the seconds of each step."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lines", type=int, default=1000)
    count = parser.parse_args().lines
    lines = [f"{n % 60} {n // 60 % 24} {DAYS[n % len(DAYS)]} /opt/report{n} --all\n" for n in range(count)]
    with tempfile.TemporaryDirectory() as home, ServerProcess(Path(home)) as server:
        server.start()
        server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
        browser = logged_in(server)

        def dts(*words: str, given: str = "") -> str:
            done = server.run("schedule", *words, given=given)
            return done.stderr if done.returncode else done.stdout

        def imported(some: list[str], *options: str) -> str:
            return dts("import", "-", "--user", "--timezone=Europe/Berlin", "--source=a", *options, given="".join(some))

        def get(path: str) -> str:
            return str(browser.open(server.url + path).read().decode())

        measure("import", lambda: imported(lines), "\tcreated\t", count)
        measure("dts schedule list, first", lambda: dts("list"), "\n", count)
        measure("dts schedule list", lambda: dts("list"), "\n", count)
        measure("API, a page of 1,000", lambda: get("/api/v1/schedules?limit=1000"), '"revision"', min(count, 1000))
        measure("console, a page of 250", lambda: get("/jobs"), "<tr data-key", min(count, 250))
        measure("import again", lambda: imported(lines), "\tunchanged\t", count)
        measure("prune all but one", lambda: imported(lines[:1], "--prune"), "\tdeleted\t", count - 1)

        def calendar(*options: str) -> str:
            return server.run("calendar", "set", "office", "--valid-until=2199-12-31", *options).stdout

        calendar()
        file = "".join(WITH_CALENDAR.format(n, n % 60, n // 60 % 24, ("~", 1, -1)[n % 3]) for n in range(count))
        measure("apply, with a calendar", lambda: dts("apply", "-", given=file), "\tcreated\t", count)
        measure("their list, first", lambda: dts("list"), "\n", count + 1)
        measure("their list", lambda: dts("list"), "\n", count + 1)
        measure("change their calendar", lambda: calendar("--weekend=SUN"), "\tchanged\t", 1)


if __name__ == "__main__":
    main()
