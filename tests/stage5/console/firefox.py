"""A second real browser: headless Firefox with a new profile. It needs "firefox-esr" and "geckodriver"."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from selenium.webdriver import Firefox, FirefoxOptions, FirefoxService

from tests.support.needs import GECKODRIVER

PREFERENCES: dict[str, bool | int | str] = {
    # Firefox looks up no name, so it reaches only the addresses that a test opens.
    "network.dns.disabled": True,
    "network.trr.mode": 5,
    "network.proxy.type": 0,
    # Nor does it try.
    "app.normandy.enabled": False,
    "app.update.disabledForTesting": True,
    "browser.region.network.url": "",
    "browser.safebrowsing.downloads.enabled": False,
    "browser.safebrowsing.malware.enabled": False,
    "browser.safebrowsing.phishing.enabled": False,
    "datareporting.healthreport.uploadEnabled": False,
    "datareporting.policy.dataSubmissionEnabled": False,
    "datareporting.usage.uploadEnabled": False,
    "dom.push.connection.enabled": False,
    "extensions.systemAddon.update.enabled": False,
    "extensions.update.enabled": False,
    "media.gmp-manager.updateEnabled": False,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
    "services.settings.server": "data:,#remote-settings-dummy/v1",
    "toolkit.telemetry.enabled": False,
    # Each further process takes processor time.
    "dom.ipc.processPrelaunch.enabled": False,
    "fission.autostart": False,
}
ENVIRONMENT = {"MOZ_CRASHREPORTER_DISABLE": "1", "MOZ_DISABLE_NONLOCAL_CONNECTIONS": "1"}


class _Driver(FirefoxService):
    def send_remote_shutdown_command(self) -> None:
        """Send nothing. geckodriver refuses that request, and Selenium leaves the answer open. A signal follows."""


@contextmanager
def firefox() -> Iterator[Firefox]:
    """Start a browser. Both programs are named, so Selenium Manager does not run, and downloads nothing."""
    options = FirefoxOptions()
    options.binary_location = shutil.which("firefox-esr") or ""
    options.add_argument("--headless")
    for name, value in PREFERENCES.items():
        options.set_preference(name, value)
    browser = Firefox(options, _Driver(str(GECKODRIVER), env={**os.environ, **ENVIRONMENT}))
    try:
        yield browser
    finally:
        browser.quit()
