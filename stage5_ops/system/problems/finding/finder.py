"""ProblemFinder: the one computation that finds the problems of a system. Internal."""

import logging
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.domain.phrases import phrase
from common.process.settings import Settings
from common.store.tasks import TaskStore
from stage5_ops.base.overview import FullCluster, ServerDisk
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding import (
    bundles,
    clock,
    cluster,
    expiry,
    followers,
    hooks,
    late,
    redundancy,
    services,
    space,
    stalls,
    steps,
)
from stage5_ops.system.problems.finding.agents import AgentCheck
from stage5_ops.system.problems.finding.definitions.check import DefinitionCheck
from stage5_ops.system.problems.finding.notifications import NotificationCheck
from stage5_ops.system.problems.finding.schedules import ScheduleCheck
from stage5_ops.system.problems.finding.survey import Survey

log = logging.getLogger("dts.problems")

_ORDER = {kind: rank for rank, kind in enumerate(Kind)}


class Check(NamedTuple):
    """Finds the problems of some kinds. It may also return a new version of a problem of an earlier check."""

    name: str
    find: Callable[[Survey], Iterable[Problem]]
    kinds: Collection[Kind]


class ProblemFinder:
    """Keep it from round to round, because it remembers what it has read. Use it in one thread."""

    def __init__(
        self,
        store: TaskStore,
        settings: Settings,
        state: Callable[[], FullCluster],
        registry: Registry | None = None,
        sentinels: redundancy.SentinelPoller | None = None,
    ) -> None:
        self._store, self._settings, self._state = store, settings, state
        self._last: list[Problem] = []
        self._disks: dict[str, ServerDisk] = {}
        agents = AgentCheck(store)
        # Causes come first, so that the later checks can leave out their effects.
        self._checks = [
            Check("hold", cluster.hold, [Kind.ON_HOLD]),
            Check("cluster", cluster.servers, [Kind.SERVER_DOWN, Kind.NO_LEADER]),
            Check("clock", clock.jump, [Kind.CLOCK_JUMPED]),
            Check("agents", agents.find, [Kind.AGENT_LOST, Kind.AGENT_UNREADY, Kind.NO_AGENT_FITS]),
            Check("stalls", stalls.StallCheck(agents).find, stalls.KINDS),
            Check("steps", steps.stuck_steps, [Kind.STEPS_STUCK]),
            Check("schedules", ScheduleCheck(store, agents).find, [Kind.SCHEDULE_BROKEN, Kind.SCHEDULE_STUCK]),
            Check("definitions", DefinitionCheck().find, DefinitionCheck.KINDS),
            Check("followers", followers.stuck, [Kind.FOLLOWER_STUCK]),
            Check("late-runs", late.late_runs, [Kind.RUN_LATE]),
            Check("disks", lambda survey: space.disks(survey, agents.fleet, self._disks), [Kind.DISK_FULL]),
            Check("memory", space.memory, [Kind.MEMORY_FULL]),
            Check("archive", cluster.archive, [Kind.ARCHIVE_FAILING, Kind.ARCHIVE_BEHIND]),
            Check("bundles", bundles.lost_files, [Kind.FILES_LOST]),
            Check("notifications", NotificationCheck(store).find, [Kind.NOTIFICATIONS_FAILING]),
            Check("hooks", hooks.invalid_deliveries, [Kind.HOOK_FAILING]),
            Check("certificates", expiry.certificates, [Kind.CERTIFICATE_EXPIRES]),
            Check("tokens", expiry.tokens, [Kind.TOKEN_EXPIRES]),
            Check("calendars", expiry.calendars, [Kind.CALENDAR_EXPIRES]),
            Check("services", lambda survey: services.failing(survey, agents.fleet, registry), [Kind.SERVICE_FAILING]),
            Check("redundancy", lambda survey: redundancy.lost(survey, sentinels), [Kind.REDUNDANCY_LOST]),
            Check("two-servers", redundancy.PairCheck().find, [Kind.REDUNDANCY_LOST]),
        ]

    def with_disks(self, state: Callable[[], FullCluster]) -> Callable[[], FullCluster]:
        """Return a thread-safe function that adds this machine's `disks` to a state, as they were last measured."""
        return lambda: state() | {"disks": list(self._disks.values())}

    def find(self, known: Iterable[Problem] | None = None, only: Collection[str] = ()) -> list[Problem]:
        """Return the problems, causes first. Raises Unavailable if the store does not answer.

        `known` is the stored list; by default, the last result. A known problem ends only well below its threshold,
        and stays if its check fails. `only` has the names of the checks to run; by default, all run.
        """
        before = {problem.id: problem for problem in (self._last if known is None else known)}
        survey = Survey(self._store, self._settings, self._state, self._store.now(), before)
        for check in (check for check in self._checks if not only or check.name in only):
            try:
                for problem in check.find(survey):
                    survey.found[problem.id] = problem
            except Unavailable:
                raise
            except Exception:
                if not survey.earlier(Kind.CHECK_FAILING, check.name):
                    log.exception("the check %s failed", check.name)
                _keep(survey, check)
        self._last = sorted(survey.found.values(), key=lambda problem: (_ORDER[problem.kind], problem.subject))
        return list(self._last)


def _keep(survey: Survey, check: Check) -> None:
    """Keep the known problems of a check that has failed, and add the failure."""
    summary = phrase("found.check", "The check '{}' fails, so problems may go unnoticed.", check.name)
    advice = phrase("found.check-do", "Run `dts doctor` on the server to find damaged data. Its log has the error.")
    kept = [problem for problem in survey.known.values() if problem.kind in check.kinds]
    for problem in (*kept, Problem(Kind.CHECK_FAILING, check.name, summary, advice)):
        survey.found.setdefault(problem.id, problem)
        survey.explained.update(run.member for run in problem.runs)
