"""The `dts server`, the browser and the earlier releases that tests share. `conftest.py` gives them to all."""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.errors import MissingServer
from tests.stage5.agents.joined.servers import Site
from tests.support.needs import require, skip_or_fail
from tests.upgrade.releases import unpack

__all__ = ["chrome", "own_site", "shared_browser", "shared_site", "site", "source_of", "still_pages"]

NO_UPDATES = """{
  const usual = fetch;
  const isUpdate = (options) => options?.headers?.["X-Live-Since"];
  const signOfLife = () => new ReadableStream({ start: (stream) => stream.enqueue(new TextEncoder().encode("\\n")) });
  fetch = async (url, options) => (isUpdate(options) ? new Response(signOfLife()) : usual(url, options));
}"""


class SharedSite:
    """Keeps a site while the next test uses it too, because twenty idle seconds cost as much as a start."""

    site: Site | None = None

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_teardown(self, nextitem: pytest.Item | None) -> None:
        if self.site and "shared_site" not in getattr(nextitem, "fixturenames", ()):
            self.site.__exit__()
            self.site = None


@pytest.fixture(scope="session")
def shared_site(pytestconfig: pytest.Config) -> SharedSite:
    pytestconfig.pluginmanager.register(shared := SharedSite())
    return shared


@pytest.fixture
def site(shared_site: SharedSite, tmp_path_factory: pytest.TempPathFactory) -> Site:
    """A server that may notify 127.0.0.1, with the agent `worker` (role=db). Use your own names, and stop nothing."""
    if not shared_site.site:
        shared_site.site = Site(tmp_path_factory.mktemp("site"), {"DTS_NOTIFY_NETWORKS": "127.0.0.1"})
        shared_site.site.start().join("worker", "role=db")
    return shared_site.site


@pytest.fixture
def own_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A server without agents, only for this test."""
    with Site(tmp_path_factory.mktemp("site"), {"DTS_NOTIFY_NETWORKS": "127.0.0.1"}) as started:
        yield started.start()


@pytest.fixture(scope="session")
def source_of(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    """Returns the folder with an earlier release. All workers share it, so that Python compiles it once."""
    own = tmp_path_factory.getbasetemp()
    shared = own.parent if "PYTEST_XDIST_WORKER" in os.environ else own

    def find(release: str) -> Path:
        require("git history")
        if not (shared / release).exists():
            unpacked = unpack(release, tmp_path_factory.mktemp("release"))
            # Another worker may have been quicker.
            with suppress(OSError):
                unpacked.rename(shared / release)
        return shared / release

    return find


@pytest.fixture(scope="session")
def shared_browser() -> Iterator[Any]:
    # Only now, because Selenium loads slowly, and conftest.py imports this module.
    from tests.stage5.console.chromium import chromium

    try:
        with chromium() as browser:
            browser.set_script_timeout(120)
            yield browser
    except MissingServer as error:
        skip_or_fail(error)


@pytest.fixture
def chrome(shared_browser: Any) -> Iterator[Any]:
    """A browser without cookies, with a screen of 1280 by 900 in light colours."""
    yield shared_browser
    shared_browser.get("about:blank")
    shared_browser.execute_cdp_cmd("Network.clearBrowserCookies", {})
    shared_browser.execute_cdp_cmd("Emulation.clearDeviceMetricsOverride", {})
    shared_browser.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": []})


@pytest.fixture
def still_pages(chrome: Any) -> Iterator[None]:
    """Pages ask for no updates, for tests that only look at them. Otherwise each is rendered several times."""
    script = chrome.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": NO_UPDATES})
    yield
    chrome.execute_cdp_cmd("Page.removeScriptToEvaluateOnNewDocument", script)
