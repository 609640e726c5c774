"""A pytest plug-in that starts no test just before a full or half hour.

Many tests store a schedule like `0 * * * *` and count its runs.
The store has the real clock, so such a test would find one more run if it began at 03:59:59.
"""

import time

import pytest

from dts_tools.lab.until import until

HALF_HOUR = 1800
QUICK_TEST_SECONDS = 10
LONG_TEST_SECONDS = 45


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    needed = LONG_TEST_SECONDS if item.get_closest_marker("long") else QUICK_TEST_SECONDS
    until(lambda: _seconds_to_half_hour() > needed, within=2 * needed, what="the full or half hour to pass")


def _seconds_to_half_hour() -> float:
    return HALF_HOUR - time.time() % HALF_HOUR
