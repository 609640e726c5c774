"""A scenario allows more time on a busy machine: its time limits and its leases grow with the load."""

import os
from collections.abc import Callable, Mapping

from dts_tools.lab.fair_clock import FairClock
from dts_tools.lab.until import until

BUSY = 4
"""With a higher load for each core, processes may miss the short leases of a demo."""
LONG_LEASES = {"DTS_LEASE": "5", "DTS_SESSION": "5"}


def is_busy() -> bool:
    """Return whether the load of the last minute was too high for short leases."""
    return os.getloadavg()[0] > BUSY * (os.cpu_count() or 1)


def settings_for_load(settings: Mapping[str, str]) -> Mapping[str, str]:
    """Return a scenario's settings, with longer leases if the machine is busy."""
    if not is_busy():
        return settings
    longer = {name: max(settings[name], lease, key=float) for name, lease in LONG_LEASES.items() if name in settings}
    return {**settings, **longer}


def wait_until(condition: Callable[[], object], within: float, what: str = "") -> None:
    """Wait for `within` seconds of a FairClock, which is slower on a busy machine. Raises WaitTimeout."""
    until(condition, within, what=what, clock=FairClock().passed)
