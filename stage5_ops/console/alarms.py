"""The banner of all pages: the problems that the task-managers found, or that they don't answer."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

from common.domain.errors import STORE_ERROR
from common.features.queries.overview import Agent
from common.redis_client.errors import is_disk_full
from common.text.phrases import id_of
from common.text.timestamps import to_seconds_or_none
from stage5_ops.base.agent_api.protocol import WHILE_STOPPING
from stage5_ops.base.overview import FullOverview, LateDocument
from stage5_ops.base.problems import ProblemDocument, ProblemKind
from stage5_ops.base.scheduled_ids import without_times
from stage5_ops.console.caching_service import SLOW

LOST_FOR = 3600.0
"""For how many seconds the pages of agents mark an agent as lost."""


@dataclass(frozen=True, slots=True)
class Alarm:
    """Something that needs attention. Its texts are `alarm.<name>` and `alarm.<name>-do`."""

    name: str
    runbook: str
    """The section of the runbooks; '' if it has none."""
    values: Mapping[str, object] = field(default_factory=dict)
    path: str = ""
    """The page that shows more."""
    times: Mapping[str, str] = field(default_factory=dict)
    """The id of a label -> a time to show after it."""
    kind: str = field(default="", compare=False)
    """The section of docs/troubleshooting.md; '' if it has none."""
    project: str = field(default="", compare=False)


def banner_alarms(seen: FullOverview) -> Sequence[Alarm]:
    """Return the problems in an overview that are not silenced; the most important first."""
    if "problems" not in seen:
        return []
    return [_alarm(problem) for problem in seen["problems"]["problems"] if not problem["silencedUntil"]]


def outage(why: str) -> Alarm:
    """Return the alarm for a call to the task-managers that failed with this message."""
    if why == SLOW:
        return Alarm("slow", "")
    if is_disk_full(why):
        return Alarm("disk-full", "surveystale", kind=ProblemKind.STORE_DOWN)
    if id_of(why) == STORE_ERROR:
        return Alarm("no-store", "surveystale", {"why": why}, kind=ProblemKind.STORE_DOWN)
    return Alarm("no-answer", "nomanagers", {"why": why}, kind=ProblemKind.SERVER_DOWN)


def late(found: LateDocument | None, title_of: Callable[[str], str] = str) -> list[Alarm]:
    """Return the alarm for an answer of the operation `late_runs`. Runners see it in place of the problems."""
    if not (found and found["runs"]):
        return []
    titles = (title_of(run["job"]) if run["job"] else without_times(run["id"]) for run in found["runs"])
    names = ", ".join(dict.fromkeys(titles))
    more = f" + {others}" if (others := found["open"] - len(found["runs"])) > 0 else ""
    return [Alarm("late", "runslate", {"n": found["open"], "names": names + more}, "/late")]


def _alarm(problem: ProblemDocument) -> Alarm:
    texts = {"summary": problem["summary"], "advice": problem["advice"]}
    times = {"problems.began": problem["since"]} if problem["since"] else {}
    return Alarm("problem", "", texts, problem["page"] or "", times, problem["kind"], problem.get("project") or "")


def is_stopping(agent: Agent) -> bool:
    """Return whether an agent was asked to stop, and only finishes its tasks."""
    return agent.get("unready") in WHILE_STOPPING


def is_lost(agent: Agent, now: float) -> bool:
    """Return whether an agent disappeared lately without having stopped by itself."""
    seen = to_seconds_or_none(agent.get("seenAt"))
    return agent["state"] == "gone" and not agent.get("stopped") and seen is not None and now - seen < LOST_FOR
