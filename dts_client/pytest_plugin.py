"""The fixture `dts_tasks`, and the warning about the saved login. pytest loads this module by itself.

It must load in old versions of pytest too, which lack names like `pytest.Config`.
"""

import warnings
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

import pytest

from dts_client.errors import BadSetting
from dts_client.interception import hooks
from dts_client.login import saved_login

if TYPE_CHECKING:
    from dts_client.testing import LocalTasks


class SavedLoginWarning(UserWarning):
    """A test is about to send a request with the login that `dts login` saved."""


@pytest.fixture
def dts_tasks() -> "Iterator[LocalTasks]":
    """Run all submitted functions and workflows in this process. No client reaches a server."""
    from dts_client.testing import LocalTasks

    with LocalTasks() as tasks:
        yield tasks


def pytest_configure(config: "pytest.Config") -> None:
    """Warn of requests with the saved login, until pytest ends."""
    # Read before the tests, because a login that a test saves for its own server needs no warning.
    try:
        saved = saved_login()
    except BadSetting:
        return
    if saved is None:
        return

    def warn(url: str, headers: Mapping[str, str]) -> None:
        if saved.covers(url) and headers.get("Authorization", "").removeprefix("Bearer ") == saved.token:
            advice = "Add the fixture `dts_tasks` to run its tasks in the test's process"
            warnings.warn(f"this test uses your saved login for {url}. {advice}", SavedLoginWarning, stacklevel=1)

    earlier, hooks.before_sending = hooks.before_sending, warn
    config.add_cleanup(lambda: setattr(hooks, "before_sending", earlier))
