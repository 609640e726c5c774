"""Starts a student's API and, from step 4.5 on, the providers of the service that it calls."""

from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from kazoo.exceptions import NoNodeError

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.misplaced import misplaced_node
from dts_tools.course.servers import CALM
from dts_tools.course.stage4.requests import API
from dts_tools.lab.ports import LOOPBACK, free_ports

PROVIDERS = "/dts/task-manager/providers"
FIRST, SECOND = "service-1", "service-2"
LISTED_WITHIN = 8.0
"""The time limit for a provider to register, in seconds."""


def with_service(trial: CheckRun, *providers: str) -> Sequence[str]:
    """Return these providers if the student has written the service, else none."""
    return providers if "service" in trial.commands else ()


def writer(trial: CheckRun) -> str:
    """Return the program that writes new tasks to Redis."""
    return FIRST if with_service(trial, FIRST) else API


def start_api(trial: CheckRun) -> None:
    """Start the API, also again, with a provider if the student has written the service."""
    # If a session ended by itself on a busy machine, the API would find no provider.
    trial.session = CALM
    start_providers(trial, *with_service(trial, FIRST))
    trial.start(API)


def kill_api(trial: CheckRun) -> None:
    """Kill the programs of `start_api`."""
    for name in (*with_service(trial, FIRST), API):
        trial.kill(name)


def start_providers(trial: CheckRun, *names: str) -> None:
    """Start providers, also again, and wait until they have registered. Raises CheckFailed."""
    for name in trial.programs.keys() & names:
        # The node with the old address stays until its session ends.
        trial.programs[name].port = next(free_ports())
    trial.start_all(*names)
    for name in names:
        trial.expect("unlisted", listed(trial, name), LISTED_WITHIN, program=name)


def address(trial: CheckRun, name: str) -> str:
    """Return the address of a provider, which is also the name of its node."""
    return f"{LOOPBACK}:{trial.programs[name].port}"


def listed(trial: CheckRun, name: str) -> Expectation:
    """Expect the node of a provider."""

    def look() -> tuple[bool, str]:
        seen: list[str] = []
        with suppress(NoNodeError):
            seen = trial.servers.zookeeper.get_children(PROVIDERS) if trial.servers.zookeeper else []
        return address(trial, name) in seen, "  ".join(sorted(seen))

    cause = partial(misplaced_node, trial.servers.zookeeper, f"{PROVIDERS}/{address(trial, name)}")
    return Expectation(address(trial, name), look, f"zkCli.sh ls {PROVIDERS}", cause)
