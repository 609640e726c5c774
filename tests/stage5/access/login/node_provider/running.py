"""npm's oidc-provider, a real OpenID provider that starts in a second. Run this module to install it."""

import fcntl
import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urljoin
from urllib.request import HTTPCookieProcessor, HTTPHandler, OpenerDirector

from dts_tools.lab.errors import MissingServer

HERE, INSTALLED = Path(__file__).parent, Path(sys.prefix) / "oidc-provider"


def install() -> None:
    """Install the locked packages into the virtual environment, unless they are there."""
    if not shutil.which("npm"):
        raise MissingServer("oidc-provider needs Node.js 26 or newer, with npm")
    INSTALLED.mkdir(exist_ok=True)
    ready = INSTALLED / "ready"
    with (HERE / "package-lock.json").open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        locked = file.read()
        if not ready.exists() or ready.read_text() != locked:
            for name in ("package.json", "package-lock.json"):
                shutil.copy(HERE / name, INSTALLED)
            options = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--loglevel=error"]
            subprocess.run(["npm", "ci", *options], cwd=INSTALLED, check=True)
            ready.write_text(locked)


@contextmanager
def running(clients: list[dict[str, Any]]) -> Iterator[str]:
    """Start the installed provider, and yield its issuer."""
    command = ["node", "--input-type=module", "--eval", (HERE / "server.mjs").read_text(), json.dumps(clients)]
    with subprocess.Popen(command, cwd=INSTALLED, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as node:
        assert node.stdout
        yield next(line.strip() for line in node.stdout if line.startswith("http://"))


def log_in(url: str, name: str) -> str:
    """Send each form of the provider as this person. Returns the last address, or the one that leads back to dts."""
    browser, site, form = OpenerDirector(), urljoin(url, "/"), None
    browser.add_handler(HTTPHandler())
    browser.add_handler(HTTPCookieProcessor())
    while url.startswith(site):
        with browser.open(url, form, timeout=120) as answer:
            page = answer.read().decode()
        assert answer.status < 400, page
        if "Location" in answer.headers:
            url, form = urljoin(url, answer.headers["Location"]), None
        elif action := re.search(r'<form[^>]* action="([^"]+)"', page):
            hidden = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page)
            url, form = urljoin(url, action[1]), urlencode([*hidden, ("login", name), ("password", "any")]).encode()
        else:
            break
    return url


if __name__ == "__main__":
    install()
