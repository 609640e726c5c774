"""StepResolver: the service of every task-manager that decides on steps whose needs have ended."""

import logging
from collections.abc import Mapping
from functools import cache

from common.clock import Clock, SystemClock
from common.domain.errors import AlreadyDone, Rejected, Unavailable
from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task import Submission
from common.features.admission.admit import admit
from common.features.admission.work import Way
from common.features.stage5.flows.phases import OPEN
from common.features.stage5.flows.references import BadValue, Reference, reference_in
from common.features.stage5.flows.steps import FOR_EACH
from common.process.failpoints import failpoint
from common.process.service import INTERRUPTIBLE_WAIT, Service, interrupt_of
from common.store.tasks import TaskStore
from common.store.wakeup import WakeupSignal
from common.text.formatting import compact_json
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.flows.beginning import begin_run
from stage5_ops.automation.jobs.flows.binding import Binder
from stage5_ops.automation.jobs.flows.done_work import DoneWork
from stage5_ops.automation.jobs.flows.item_list import ItemList
from stage5_ops.automation.jobs.flows.sharing import Sharing
from stage5_ops.automation.jobs.flows.skips import Skips
from stage5_ops.automation.jobs.flows.steps import End, Kind, Resolved, Step, Wait
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.automation.jobs.flows.values import Values
from stage5_ops.automation.open_work.rules.pieces import Moment
from stage5_ops.automation.open_work.starts import WorkStart, piece_field
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.base.store.tasks import StoredTask

log = logging.getLogger("dts.steps")

BATCH = 20
GIVE_WAY = 3
"""While other work is active, large runs pause GIVE_WAY times as long as their last turn took.

A small task needs dozens of requests to Redis. Without the pause, each of them would wait for a whole batch.
"""
LONGEST_PAUSE, LOOK_AGAIN = 0.5, 0.01
"""The most seconds of such a pause, and the seconds between two looks for other steps during it."""


class StepResolver(Service):
    """Several may run: the store takes one decision about each state of a step."""

    name = "steps"

    def __init__(
        self, store: TaskStore, by: str, kinds: Mapping[str, Kind], wakeup_signal: WakeupSignal | None = None
    ) -> None:
        """Without a `wakeup_signal`, `step` never blocks."""
        self._store, self._steps, self._kinds = store, StepStore(store, by), kinds
        self._by = by
        self._wakeup_signal, self._busy = wakeup_signal, True
        self._sharing, self._skips = Sharing(store), Skips(store)
        self._done_work = DoneWork(store, by)
        self.clock: Clock = SystemClock()
        self._large_from = 0.0
        """The monotonic time until which large runs pause."""
        self.interrupt = interrupt_of(wakeup_signal)

    def step(self) -> float:
        if (
            self._busy
            or not self._wakeup_signal
            or self._wakeup_signal.wait(INTERRUPTIBLE_WAIT if self.interrupt else INTERRUPTIBLE_WAIT / 4)
        ):
            pausing = self.clock.monotonic() < self._large_from
            self._busy = self.resolve_due(only_small=pausing)
            if pausing:
                return LOOK_AGAIN
        return 0 if self._busy or self._wakeup_signal else INTERRUPTIBLE_WAIT

    def may_idle(self) -> bool:
        return not self._busy

    def resolve_due(self, *, only_small: bool = False) -> bool:
        """Decide on some of the steps that are due. Returns whether there may be more."""
        began = self.clock.monotonic()
        steps, more, in_the_way, beginning = self._steps.take(BATCH, only_small=only_small)
        values = Values(self._store, self._sharing)
        for step in steps:
            try:
                outcome = self.decide(step, values)
            except Unavailable as error:
                log.warning("step %s is tried again in 5 s: %s", step.task_id, error)
                outcome = Wait(str(error), interrupted=True)
            failpoint("step-decided")
            try:
                self._steps.commit(step, outcome)
            except AlreadyDone as refusal:
                self._steps.commit(step, self._done_work.after_refusal(step, refusal))
        for run_id in beginning:
            begin_run(self._store, run_id, self._by)
        if in_the_way:
            now = self.clock.monotonic()
            self._large_from = now + min(LONGEST_PAUSE, GIVE_WAY * (now - began))
        return more or bool(steps)

    def decide(self, step: Step, values: Values) -> Resolved | End | Wait:
        """Return what becomes of a step. Raises Unavailable."""
        try:
            if step.stored.phase == OPEN:
                kind = self._done_work if step.stored.done_by_json else self._kinds[step.plan.kind]
                return kind.advance(step)
            return self._skips.end_of(step, values) or self._resolve(step, values)
        except Unavailable:
            raise
        except AlreadyDone as refusal:
            return self._done_work.after_refusal(step, refusal)
        except (Rejected, BadValue) as error:
            return End(Status.FAILED, str(error), reason=Reason.SPAWN_ERROR)
        except Exception:
            # Otherwise it would come back every 5 s, and hold up the other steps of its batch.
            log.exception("step %s can't be resolved", step.task_id)
            why = phrase("flow.unresolved", "the task-manager could not resolve this step; its log has the error")
            return End(Status.FAILED, why, reason=Reason.UNREADABLE)

    def _resolve(self, step: Step, values: Values) -> Resolved | Wait:
        if step.plan.kind:
            pinned = cache(lambda: {**step.values, **values.params(step, step.plan.params)})
            of_list = ItemList(self._store, step, values, pinned).pin() if step.plan.kind == FOR_EACH else {}
            if isinstance(of_list, Wait):
                return of_list
            return Resolved({StoredTask.values_json.name: compact_json(pinned()), **of_list})
        # The run of a named job has its constants already, with `today` as a date.
        shared, names = ({}, list(_late(step))) if step.plan.named else values.share(step)
        task, changes = Binder(step, shared).bind(values.params(step, names))
        admit(self._store, [task], Way.TIME)
        return Resolved(changes | self._piece_of(step, task))

    def _piece_of(self, step: Step, task: Submission) -> dict[str, str]:
        """Return the field `piece` of a step or an item that is the whole run of another job."""
        is_whole_run = step.stored.item_of or (step.plan.named and not step.stored.group)
        if not (task.job_run and is_whole_run):
            return {}
        rule = Updates(self._store).rule(task.job_run.job_id)
        start = WorkStart("step", Moment(to_seconds(step.stored.created_at)))
        piece = piece_field(self._store, rule, task.job_run.params, start)
        return {StoredTask.piece_json.name: piece} if piece else {}


def _late(step: Step) -> dict[str, Reference]:
    """Return the parameters that come from other steps."""
    references = {name: reference_in(value) for name, value in step.plan.params.items()}
    return {name: reference for name, reference in references.items() if reference and reference.task}
