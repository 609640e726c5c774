"""Says which times the backfill of a schedule leaves undone or skips."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime

from common.domain.status import Status
from common.features.schedules.runs import PendingRun
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.stage5.jobs.once import schedule_command
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.backfills.documents import PlannedTime
from stage5_ops.base.runs import KINDS, RunRef

NAMED = 20
"""How many times a warning names."""


class Warnings:
    """`period` has all times of a backfill, and `planned` those that its plan lists."""

    def __init__(
        self,
        store: TaskStore,
        record: StoredSchedule,
        period: Sequence[PendingRun],
        planned: Mapping[PendingRun, PlannedTime],
    ) -> None:
        self._store = store
        self._record = record
        self._period = period
        self._planned = planned
        self._zone = load_zone(record.schedule.timezone).info

    def of_failed_runs(self) -> list[str]:
        """Name the failed and cancelled runs that it does not repeat. Raises Unavailable."""
        ids = {turn.run_of(self._record.schedule_id): turn for turn in self._period if turn not in self._planned}
        states = self._store.run_states(ids)
        failed = [run_id for run_id in ids if states[run_id].status in (Status.FAILED, Status.CANCELLED)]
        refs = [RunRef(kind, run_id) for kind in KINDS for run_id in failed]
        work = {ref.id: state for ref, state in OpenWorkStore(self._store, scope()).of_runs(refs).items()}
        settled = {run_id for run_id, state in work.items() if state["doneBy"] or state["closed"] or state["running"]}
        undone = [run_id for run_id in failed if run_id not in settled]
        if not undone:
            return []
        times = _listed(self._local(ids[run_id]) for run_id in undone)
        english = "the backfill does not repeat these failed or cancelled runs: {}. Run `dts retry {}`"
        return [phrase("backfill-warning.undone", english, times, " ".join(undone[:NAMED]))]

    def of_skipped_times(self) -> list[str]:
        skipped = {turn: time for turn, time in self._planned.items() if time["action"] == "skip"}
        if not skipped:
            return []
        named = _listed(f"{self._local(turn)} ({time['otherRun'] or time['reason']})" for turn, time in skipped.items())
        command = schedule_command(self._record.schedule_id, self._record.schedule.job)
        english = "the backfill skips these times: {}. To do one again, use `{}`"
        return [phrase("backfill-warning.skipped", english, named, command)]

    def of_unnamed_runs(self, repair_id: str) -> list[str]:
        unnamed = [turn for turn, time in self._planned.items() if not time["runId"]]
        if not unnamed:
            return []
        english = "these times get new runs, which have no ids yet: {}. The repair {} lists them"
        return [phrase("backfill-warning.unnamed", english, _listed(map(self._local, unnamed)), repair_id)]

    def _local(self, turn: PendingRun) -> str:
        return f"{datetime.fromtimestamp(turn.time, self._zone):%Y-%m-%d %H:%M}"


def _listed(texts: Iterable[str]) -> str:
    names = list(texts)
    more = f", … (+{len(names) - NAMED})" if names[NAMED:] else ""
    return ", ".join(names[:NAMED]) + more
