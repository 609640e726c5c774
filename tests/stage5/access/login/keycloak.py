"""A real Keycloak with the example realm, a real `dts server`, and a browser in which people log in."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from selenium.common import WebDriverException
from selenium.webdriver import Chrome

from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from tests.conftest import started
from tests.stage5.console.chromium import chromium
from tests.stage5.console.page import Page
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.processes import PROGRAM
from tests.support.needs import skip_or_fail

EXAMPLE = Path(__file__).parents[4] / "examples" / "keycloak_realm.py"
PATIENCE = 240.0
"""Seconds for each step. Keycloak loads its code for a page at the first request, also on a busy machine."""
TOO_SLOW = "has not answered within|has expired or was used"
"""dts waits only seconds for the provider. If Keycloak takes longer, people try again, and so do the steps here."""
NEXT_STEP = """
const [name, password] = arguments, find = selector => document.querySelector(selector);
if (window.acted || document.readyState !== "complete") return "";
if (find(".who .name, #groups") || (find("#kc-page-title") && !find("form"))) return "done";
if (find("#password")) {
    if (find("[aria-invalid=true]")) return "";
    find("#username").value = name;
    find("#password").value = password;
}
const button = find("#kc-login") || find("#sso") || (/^503/.test(find(".code")?.innerText) && find("#retry"));
if (button) { window.acted = true; setTimeout(() => button.click()); }
return "";
"""
"""Does what the open page asks of a person who logs in, once for each page. Returns `done` on the last one."""


class Site:
    """For the browser, dts at localhost and Keycloak at 127.0.0.1 are two sites, as in production."""

    def __init__(self, keycloak: Cluster, server: ServerProcess, url: str, chrome: Chrome) -> None:
        self.keycloak, self.server, self.url, self.chrome = keycloak, server, url, chrome
        served: Any = SimpleNamespace(serve=lambda: url, token="")
        self.page = Page(chrome, served)
        lines = (server.home / "dts-login" / "passwords").read_text().splitlines()
        self.passwords = dict(line.split()[:2] for line in lines)

    def new_person(self) -> None:
        """Forget who has used the browser, at dts and at Keycloak."""
        self.chrome.get("about:blank")
        self.chrome.execute_cdp_cmd("Network.clearBrowserCookies", {})

    def log_in(self, name: str, path: str = "/") -> None:
        self.new_person()
        self.page.open(path)
        self.follow_the_login(name)

    def follow_the_login(self, name: str) -> None:
        def done() -> bool:
            try:
                assert self.page.run(NEXT_STEP, name, self.passwords[name]), self.page.text("body")
            except WebDriverException as error:
                raise AssertionError(f"the browser is loading another page: {error.msg}") from error
            return True

        until(done, PATIENCE, 0.2, what=f"the login of {name}")

    def sees(self, path: str, selector: str, text: str) -> None:
        """Load a page until it has this text. On a busy machine, the console may first report a slow server."""

        def has_it() -> bool:
            self.page.open(path)
            assert text in self.page.text(selector), self.page.text("body")
            return True

        until(has_it, PATIENCE, 1, what=f"{text!r} in {selector} of {path}")

    def log_in_on_the_command_line(self, name: str) -> tuple[int, str]:
        """Run `dts login --sso`, and confirm its code in the browser. Returns its exit code and output."""
        for _ in range(5):
            code, output = self._device_flow(name)
            if not (code and re.search(TOO_SLOW, output)):
                break
        return code, output

    def _device_flow(self, name: str) -> tuple[int, str]:
        output, command = self.server.home / "login-output", [PROGRAM, "login", self.server.url, "--sso"]
        with output.open("wb") as file, subprocess.Popen(command, env=self.server.env, stdout=file, stderr=file) as dts:
            try:
                until(lambda: "enter this code" in output.read_text() or dts.poll() is not None, PATIENCE)
                if link := re.search(r"^  (http\S+)$", output.read_text(), re.MULTILINE):
                    self.new_person()
                    self.chrome.get(link[1])
                    self.follow_the_login(name)
                return dts.wait(PATIENCE), output.read_text()
            finally:
                dts.kill()


@contextmanager
def running(home: Path, language: str = "en", **settings: str) -> Iterator[Site]:
    """Start everything as docs/login.md does."""
    with ExitStack() as cleanup:
        keycloak = cleanup.enter_context(started(("keycloak",)))
        port = next(free_ports())
        url, environment = f"http://localhost:{port}", os.environ | keycloak.environment | {"no_proxy": LOOPBACK}
        subprocess.run([sys.executable, EXAMPLE, "--url", url], env=environment, cwd=home, check=True)
        settings["DTS_OIDC_CLIENT_SECRET_FILE"] = "dts-login/client-secret"
        server = cleanup.enter_context(ServerProcess(home, env=settings))
        server.start("--listen", f"{LOOPBACK}:{port}", "--oidc-config", "dts-login/login.yaml")
        try:
            chrome = cleanup.enter_context(chromium(language=language))
        except MissingServer as error:
            skip_or_fail(error)
        yield Site(keycloak, server, url, chrome)
