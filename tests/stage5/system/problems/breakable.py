"""Lets a test break the services of real processes. Copy it as sitecustomize.py to a folder in PYTHONPATH.

Each service creates an empty file `<role>.<name>` in `switches` beside it. Its steps fail while that file has text.
"""

from collections.abc import Sequence
from importlib import import_module
from pathlib import Path
from typing import Any

from common.process import service as services

ROLES = {"problems": "manager", "scheduler": "scheduler", "assigner": "scheduler", "lease": "agent"}
"""A service by which each process is known."""


def make_breakable(service: Any, switch: Path) -> None:
    step = service.step
    switch.touch()

    def breakable_step() -> float:
        if switch.read_text():
            raise TypeError(f"{switch.name} is broken")
        return float(min(step(), 0.5))

    service.step, service.idle_rest = breakable_step, None


def main() -> None:
    folder, create = Path(__file__).parent / "switches", services.ServiceHost.__init__

    def create_breakable(host: services.ServiceHost, hosted: Sequence[services.Service], *others: Any) -> None:
        usual = "server" if hosted[0].name == "watchdog" else "api"
        role = next((ROLES[service.name] for service in hosted if service.name in ROLES), usual)
        for service in hosted:
            make_breakable(service, folder / f"{role}.{service.name}")
        create(host, hosted, *others)

    services.ServiceHost.__init__ = create_breakable  # type: ignore[assignment]
    # The test takes a minute with these times, and an hour with the real ones.
    services.SLEEP_UNTIL_WOKEN, services.RECOVERY_PERIOD = 0.5, 0.0
    vars(import_module("stage5_ops.system.problems.store"))["ABANDONED"] = 8.0
    vars(import_module("stage5_ops.base.agent_api.protocol"))["LONGEST_WAIT"] = 3.0
    vars(import_module("stage5_ops.agents.presence.store"))["renew_every"] = lambda *_: 1.0


if __name__ == "sitecustomize":
    main()
