"""Keeps a migration from changing the data under a process of an earlier release."""

import logging
import threading
import time

from common.contracts import Registry
from common.domain.errors import BadSetting
from common.process.release import release
from common.store.tasks import TaskStore
from stage5_ops.migrations.process_store import Process, running_processes

log = logging.getLogger("dts.migration")

CHECK_INTERVAL = 0.5
"""Seconds."""
EXPIRY_MARGIN = 2.0
"""By how many seconds an entry may expire late. ZooKeeper ends sessions only at its ticks."""


def await_older_processes(store: TaskStore, registry: Registry | None, session: float) -> None:
    """Block until no process of another release is listed. Raises BadSetting if one is alive, and Unavailable.

    A process that was killed stays listed until its entry expires. One that is listed after that has renewed it.
    """
    older = _older_processes(store, registry, session)
    if not older:
        return
    patience = max(process.seconds_left for process in older) + EXPIRY_MARGIN
    deadline = time.monotonic() + patience
    log.warning("waiting up to %.0f s for processes of an earlier release to end: %s", patience, _names(older))
    while older := _older_processes(store, registry, session):
        if time.monotonic() > deadline:
            raise BadSetting(
                f"dts {release()} must migrate the store, but processes of an earlier release are running: "
                f"{_names(older)}. Stop them, and start this one again. Joined agents can keep running. "
                "Nothing was migrated; `dts docs upgrade` has the steps"
            )
        threading.Event().wait(CHECK_INTERVAL)


def _older_processes(store: TaskStore, registry: Registry | None, session: float) -> list[Process]:
    processes = running_processes(store)
    apis = registry.members("live-apis") if registry else {}
    for name, info in apis.items():
        processes.append(Process(f"api {name}", str(info.get("version", "")), float(info.get("session", session))))
    return [process for process in processes if process.version != release()]


def _names(processes: list[Process]) -> str:
    return ", ".join(sorted(process.name for process in processes))
