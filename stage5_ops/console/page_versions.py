"""PageVersions: values that change when an open page has to be rendered again. They are much cheaper than the page."""

from collections.abc import Hashable, Sequence

from common.clock import Clock
from common.domain.errors import DtsError
from common.features.audit.entry import AuditQuery
from common.service.tasks import TaskService
from stage4_api.api.handling.routes import encode_json
from stage5_ops.base.overview import FullOverview, full_overview

SYSTEM_FOR = 2.0
"""How often to check the servers, the leader and the agents, in seconds. It costs more than checking the tasks."""


class PageVersions:
    """Thread-safe; raises Unavailable."""

    def __init__(self, service: TaskService, clock: Clock) -> None:
        self._service, self._clock = service, clock
        self._last: tuple[float, Hashable, Hashable] = (float("-inf"), None, None)

    def read(self, task_ids: Sequence[str]) -> list[Hashable]:
        """Return a mark for each task, which changes with this task, the servers, the leader and the agents.

        The mark of '' changes when any task changes its status, and with all that people do.
        """
        system, done = self._system()
        wanted = [task_id for task_id in task_ids if task_id]
        marks: dict[str, Hashable] = {}
        if wanted:
            marks |= {task_id: (it, system) for task_id, it in zip(wanted, self._service.progress(wanted), strict=True)}
        if len(wanted) < len(task_ids):
            marks[""] = (tuple(self._service.counts().values()), system, done)
        return [marks[task_id] for task_id in task_ids]

    def _system(self) -> tuple[Hashable, Hashable]:
        now, (at, system, done) = self._clock.monotonic(), self._last
        if now - at >= SYSTEM_FOR:
            system, done = encode_json(_parts(full_overview(self._service.overview()))), self._newest_action()
            self._last = (now, system, done)
        return system, done

    def _newest_action(self) -> Hashable:
        try:
            return encode_json(self._service.audit_page(AuditQuery(), 1)[0])
        except DtsError:
            # The other parts of the mark are useful without it.
            return None


def _parts(seen: FullOverview) -> Sequence[object]:
    members = [
        [member["name"] for member in kind or ()] for kind in (seen["schedulers"], seen["managers"], seen["apis"])
    ]
    health = [(check["name"], check["ok"]) for check in seen["health"]]
    agents = [(agent["agent"], agent["state"], agent["holds"]) for agent in seen["agents"]]
    stuck = seen["unplaceable"] and seen["unplaceable"]["count"]
    troubles = [stuck, seen.get("unreachable"), seen.get("late"), len(seen["letters"] or ())]
    problems = seen["problems"] | {"checkedAt": None} if "problems" in seen else None
    return [seen["leader"], members, health, agents, problems, *troubles]
