"""How a process reports its services that keep failing. stage5_ops.system.problems reads the reports.

A joined agent sends its report with each renewal. Other processes put it into the registry, where it ends with them.
"""

import socket
import time
import traceback
from pathlib import Path
from typing import Annotated

from pydantic import AfterValidator, BaseModel, ConfigDict

from common.contracts import Registration
from common.domain.errors import DtsError
from common.process.logs import secret_masker
from common.process.service import Service
from common.startup.resources import Resources
from common.text.decoding import UNSAFE

GROUP = "failing-services"
FAILS_FOR, HANGS_FOR = 10.0, 90.0
"""For how many seconds a service must fail, or one step must last, to be reported. A step may wait for a minute."""
_Line = Annotated[str, AfterValidator(lambda text: UNSAFE.sub(" ", text[:1000]))]
_QUOTED = (DtsError, OSError, TypeError, AttributeError, NameError, ImportError)
"""The texts of other errors often quote data, which may be a secret."""


class FailingService(BaseModel):
    """A service that keeps failing, or whose step does not return."""

    model_config = ConfigDict(frozen=True, defer_build=True)

    name: _Line
    error: _Line = ""
    """'' if its step does not return."""
    unexpected: bool = False
    """True for an error that dts does not raise on purpose. An outage does not explain such an error."""


def failing_services(resources: Resources, ignored: tuple[type[Exception], ...] = ()) -> list[FailingService]:
    """Return the services of this boot that keep failing, unless with `ignored` errors. Thread-safe; does not block."""
    now, settings, found = time.monotonic(), resources.settings, []
    for health in list(resources.health):
        error, began = health.error, health.step_began
        if began is not None and now - began >= HANGS_FOR:
            found.append(FailingService(name=health.name))
        elif isinstance(error, ignored):
            continue
        elif error and health.last_failure - health.first_failure >= min(FAILS_FOR, settings.problem_after):
            text = secret_masker(settings.secrets())(describe(error))
            found.append(FailingService(name=health.name, error=text, unexpected=not isinstance(error, DtsError)))
    return found


def describe(error: Exception) -> str:
    """Return an error as a message may show it. An unexpected one has the line that raised it."""
    if isinstance(error, DtsError):
        return str(error) or type(error).__name__
    frames = [*traceback.walk_tb(error.__traceback__)]
    location = "".join(f" in {Path(frame.f_code.co_filename).name}:{line}" for frame, line in frames[-1:])
    return f"{type(error).__name__}{location}" + (f": {error}" if isinstance(error, _QUOTED) else "")


class FailureReporter(Service):
    """Registers this process in GROUP while some of its services fail. Otherwise it sends nothing."""

    name = "failure-reporter"

    def __init__(self, resources: Resources, role: str) -> None:
        self._resources, self._role = resources, role
        self._reported: list[FailingService] = []
        self._registration: Registration | None = None

    def step(self) -> float:
        resources = self._resources
        if (failing := failing_services(resources)) != self._reported:
            self.close()
            if failing:
                services = [service.model_dump() for service in failing]
                info = {"boot": resources.boot_id, "host": socket.gethostname(), "services": services}
                self._registration = resources.registry.register(GROUP, f"{self._role}:{resources.member}", info)
            self._reported = failing
        return max(0.5, min(FAILS_FOR, resources.settings.problem_after / 2))

    def close(self) -> None:
        if self._registration:
            self._registration.close()
        self._registration = None
