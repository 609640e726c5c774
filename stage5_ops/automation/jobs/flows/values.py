"""Reads the values that a step refers to, under the rule for trusted tasks."""

from collections.abc import Hashable, Iterable, Sequence
from functools import cache, partial
from typing import Any

from common.domain.errors import InvalidWorkflow, Unavailable
from common.domain.ids import name_of, task_id_of
from common.domain.result import Reason
from common.domain.status import FINAL, Status
from common.domain.task_limits import CALL
from common.features.stage5.flows.references import BadValue, Condition, Reference, reference_in
from common.features.stage5.trust import FROM_TRUSTED, NOTHING, gives
from common.features.workflows.store import StoredWorkflow
from common.store.codec import decode_error
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from dts_client.list_params import is_element, joined
from dts_client.marks import has_marks
from stage5_ops.automation.jobs.flows.delivery import check_size, read_values
from stage5_ops.automation.jobs.flows.sharing import SMALL, Sharing
from stage5_ops.automation.jobs.flows.sources import Skipped, Source, ended_by_items, gaps_of_task, resolve, value_for
from stage5_ops.automation.jobs.flows.steps import End, Step
from stage5_ops.automation.jobs.flows.store import returned_size
from stage5_ops.automation.jobs.flows.usage import references_of
from stage5_ops.automation.jobs.references.step_types import check_has_step
from stage5_ops.base.gaps import SKIPPED
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks

_OF_SOURCE = (
    *(StoredTask.status, StoredTask.reason, StoredTask.cause, StoredTask.error, StoredTask.error_ids),
    *(StoredTask.trusted, StoredTask.is_stub, StoredTask.finished_at, StoredTask.gaps_json, StoredTask.items_made),
    *(StoredTask.child_id, StoredTask.type),
)


class Values:
    """Reads each task once, so create it after reading the steps that it is for. Raises Unavailable."""

    def __init__(self, store: TaskStore, sharing: Sharing | None = None) -> None:
        self._store, self.sharing = store, sharing or Sharing(store)
        self._sources: dict[str, StoredTask] = {}
        self._values: dict[tuple[str, ...], list[Source]] = {}
        self._size = cache(partial(returned_size, store))

    def skip(self, step: Step, reference: Reference) -> End | None:
        """Return the end of a step that lacks the value of a skipped one: it is skipped for the same cause."""
        tasks = self._read(_ids(step, reference))
        skipped = next((task for task in tasks if task.reason == Reason.SKIPPED), None)
        if skipped and not reference.has_default:
            return _skipped_like(skipped)
        # Values can be large, so they are read only if a step of this run or of a child run was skipped.
        if skipped or any(SKIPPED in task.gaps_json for task in tasks):
            try:
                self.resolve(step, reference)
            except Skipped as error:
                why = phrase("skipped.because", "skipped: {}", str(error))
                return _skipped_like(skipped) if skipped else End.skipped(why, f"ok {step.task_id}")
            except BadValue, InvalidWorkflow:
                # That fails the step later, unless it is skipped for another reason.
                return None
        return None

    def params(self, step: Step, names: Iterable[str]) -> dict[str, Any]:
        """Return these parameters of a step, except those from an item. Raises InvalidWorkflow and BadValue."""
        references = {name: reference_in(step.plan.params[name]) for name in names}
        constants = {name: step.plan.params[name] for name, reference in references.items() if not reference}
        sources = {name: source for name, source in references.items() if source and source.task}
        # Hundreds of large values must not be read before they are refused.
        listed = {tuple(_ids(step, link)) for name in filter(is_element, sources) for link in sources[name].chain}
        check_size(sum(map(self._size, listed)))
        return joined(constants | {name: self.read(step, source) for name, source in sources.items()})

    def share(self, step: Step) -> tuple[dict[str, str], list[str]]:
        """Return the fields that give a task its shared values, and the names of the parameters that it still needs."""
        params = step.plan.params
        size = len(step.stored.plan_json) + sum(
            self._size(tuple(_ids(step, source))) for source in references_of(step.plan)
        )
        if size > SMALL and (common := self.sharing.common_params(step)):
            references = filter(None, (reference_in(params[name]) for name in common))
            sources = [source for reference in references for source in reference.chain if source.task]
            for source in sources:
                self._check_all(step, _ids(step, source), step.stored.input)
            if shared := self.sharing.for_task(
                step, common, self.version(step, sources), partial(self.params, step, common)
            ):
                return shared, [name for name in params if name not in common]
        return {}, list(params)

    def version(self, step: Step, references: Iterable[Reference]) -> Hashable:
        """Return a key that changes when a task behind these references runs again."""
        return tuple(task.finished_at for reference in references for task in self._read(_ids(step, reference)))

    def read(self, step: Step, reference: Reference) -> Any:
        """Return the value that a reference points at. Raises InvalidWorkflow if the step can't have it."""
        try:
            return value_for(reference, partial(self._source, step), marks=_keeps_marks(step, reference))
        except BadValue as error:
            raise InvalidWorkflow(*error.args) from None

    def resolve(self, step: Step, reference: Reference) -> Source:
        """Like `read`, but parts of the value may be masked. It also raises BadValue."""
        return resolve(reference, partial(self._source, step), marks=_keeps_marks(step, reference))

    def _source(self, step: Step, reference: Reference) -> Source:
        """Return the whole value of a step. That of a group is the list of its tasks' values."""
        task_ids = _ids(step, reference)
        values = self._of_tasks(step, task_ids, step.stored.input)
        if reference.task in step.plan.groups:
            return Source.of_list(values)
        (task,) = self._read(task_ids)
        if reference.has_default and reference.at and task.child_id:
            # The job may have changed since this run was created.
            (child,) = read_workflows(self._store, [task.child_id], StoredWorkflow.job_id, StoredWorkflow.names)
            if steps := {name.partition(".")[0] for name in child.names}:
                check_has_step(child.job_id, steps, reference.at.split("/")[1])
        if reference.has_default and task.items_made and ended_by_items(task.reason):
            item_ids = [f"{task_ids[0]}.{number}" for number in range(task.items_made)]
            # Later decisions rely on the trust of the step, so its items must have no less.
            return Source.of_list(self._of_tasks(step, item_ids, FROM_TRUSTED if task.trusted else step.stored.input))
        return values[0]

    def _of_tasks(self, step: Step, task_ids: Sequence[str], wanted: str | None) -> list[Source]:
        self._check_all(step, task_ids, wanted)
        if (key := tuple(task_ids)) not in self._values:
            self._values[key] = list(
                map(_source_of, self._read(task_ids), self._returned(step, task_ids), strict=False)
            )
        return self._values[key]

    def _check_all(self, step: Step, task_ids: Sequence[str], wanted: str | None) -> None:
        for task_id, source in zip(task_ids, self._read(task_ids), strict=True):
            _check(wanted, name_of(task_id, step.workflow_id), source)

    def _returned(self, step: Step, task_ids: Sequence[str]) -> list[Any]:
        try:
            return read_values(self._store, task_ids)
        except BadValue as error:
            group = name_of(task_ids[0], step.workflow_id).partition(".")[0]
            raise InvalidWorkflow(phrase("flow.of", "{}: {}", group, str(error))) from None

    def _read(self, task_ids: Sequence[str]) -> list[StoredTask]:
        unknown = [task_id for task_id in task_ids if task_id not in self._sources]
        self._sources |= zip(unknown, read_tasks(self._store, unknown, *_OF_SOURCE), strict=True)
        return [self._sources[task_id] for task_id in task_ids]


def _ids(step: Step, reference: Reference) -> list[str]:
    task_id, size = task_id_of(step.workflow_id, reference.task), step.plan.groups.get(reference.task)
    return [task_id] if size is None else [f"{task_id}.{number}" for number in range(size)]


def _source_of(task: StoredTask, value: Any) -> Source:
    return Source(value, gaps_of_task(task.status, task.reason, task.gaps_json), task.type == CALL and has_marks(value))


def _keeps_marks(step: Step, reference: Reference) -> bool:
    return step.takes_marks and not isinstance(reference, Condition)


def _skipped_like(source: StoredTask) -> End:
    return End.skipped(decode_error(source.fields), source.cause)


def _check(wanted: str | None, name: str, source: StoredTask) -> None:
    if not source.status or source.is_stub:
        raise InvalidWorkflow(
            phrase("flow.gone", "the value of {} does not exist any more; start a new run", repr(name))
        )
    if source.status not in FINAL:
        raise Unavailable(phrase("flow.retried", "{} was retried, and has not ended yet", repr(name)))
    if (source.status == Status.SUCCESS or source.items_made) and not gives(wanted, source.trusted):
        why = (
            phrase("flow.no-admin", "no admin wrote this workflow. An admin can store the workflow")
            if wanted == NOTHING
            else phrase(
                "flow.untrusted",
                "that step is not trusted. An admin can store the job of that step and keep it off borrowed machines",
            )
        )
        english = (
            "it does not get the value of {}, because its job is protected and {}, "
            "or give this job `anyInput: true`; then start a new run"
        )
        raise InvalidWorkflow(phrase("flow.withheld", english, repr(name), why))
