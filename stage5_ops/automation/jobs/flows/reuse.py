"""Reuse: the kind of step that takes its result from an earlier run (stage5_ops/automation/reruns).

It copies the value, output and artifacts. So agents read them like any others, and the earlier run may be deleted.
"""

from collections.abc import Iterator
from dataclasses import replace

from common.domain.ids import name_of
from common.domain.result import Reason
from common.domain.status import Status
from common.features.stage5.flows.steps import ReusedRun
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.flows.result_store import read_result, result_fields, result_is_gone
from stage5_ops.automation.jobs.flows.steps import End, Step, Wait
from stage5_ops.automation.jobs.flows.store import StepStore
from stage5_ops.base.agent_api.artifact_protocol import PIECE
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.objects import DamagedObject, MissingObject
from stage5_ops.history.artifacts.manager.store import ArtifactStore, TaskFiles

PAGE = 1_048_576
"""How many bytes of output to copy with one command."""
OBJECTS_PER_TURN = 4
"""Other steps are resolved between two turns, so large artifacts delay only their own run."""


def has_result(old: StoredTask, *, allows_failure: bool) -> bool:
    """Return whether a task has succeeded, or has failed in a way that its step allowed and still allows."""
    if old.status == Status.FAILED:
        # The values of a failed forEach step are in its items, which are not copied.
        return allows_failure and old.cause == "ok" and not old.has_items
    return old.status == Status.SUCCESS


def was_needless(old: StoredTask) -> bool:
    """Return whether a task was skipped although nothing had failed."""
    return old.status == Status.CANCELLED and old.cause.startswith("ok") and not old.is_waived


def artifact_parts(files: TaskFiles) -> Iterator[int | str]:
    """Yield the parts of the last attempt's artifacts, for `object_name`."""
    if upload := files.uploads.get(files.attempt):
        yield "list"
        yield from (offset // PIECE for offset in range(0, upload.stored, PIECE))


class Reuse:
    """Keeps its progress in Redis, so any task-manager can continue the work of another."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store = store
        self._copier = ResultCopier(store, by)

    def advance(self, step: Step) -> End | Wait:
        run = step.plan.reuse
        assert run  # noqa: S101 - each step of this kind has it
        if step.cancel_requested:
            return End(Status.CANCELLED)
        name = name_of(step.task_id, step.workflow_id)
        old = read_result(self._store, run, name)
        if not has_result(old, allows_failure=step.stored.allows_failure):
            return _without_result(step, run, old)
        try:
            if unfinished := self._copier.copy(step, old):
                return unfinished
        except MissingObject, DamagedObject:
            raise result_is_gone(run, name) from None
        # The log of a task that was deleted meanwhile would have looked empty.
        old = read_result(self._store, run, name)
        origin = old.reused_from or run["name"]
        fields = result_fields(old, step.stored.attempt) | {StoredTask.reused_from.name: origin}
        note = phrase("rerun.reused", "reused from {}", origin)
        return End(Status(old.status), note, fields=fields, reason=Reason(old.reason) if old.reason else None)


class ResultCopier:
    """Gives an open step the output and artifacts of an ended task."""

    def __init__(self, store: TaskStore, by: str) -> None:
        self._store = store
        self._steps = StepStore(store, by)
        self._artifacts = ArtifactStore(store)

    def copy(self, step: Step, old: StoredTask) -> Wait | None:
        """Copy the next part. Returns None when all is there. Raises MissingObject and DamagedObject."""
        if unfinished := self._copy_artifacts(step, old):
            return unfinished
        self._copy_output(step, old)
        return None

    def _copy_artifacts(self, step: Step, old: StoredTask) -> Wait | None:
        """Copy the next objects. Returns None when all are there."""
        source = self._artifacts.task(old.task_id)
        upload = source.uploads.get(old.attempt) if source else None
        if not (source and upload):
            return None
        why = phrase("rerun.copying", "its artifacts are being copied from the earlier run")
        if upload.state == "uploading":
            return Wait(why, interrupted=True)
        if upload.state != "complete":
            raise MissingObject(f"the artifacts of {old.task_id} were not uploaded completely")
        target = replace(source, task_id=step.task_id, created_at=step.stored.created_at)
        attempt = step.stored.attempt
        noted_attempt, _, count = step.stored.copied.partition(" ")
        first = int(count) if noted_attempt == str(attempt) else 0
        end = first + OBJECTS_PER_TURN
        parts = list(artifact_parts(source))
        for part in parts[first:end]:
            data = self._artifacts.objects.get(source.object_name(old.attempt, part))
            self._artifacts.objects.put(target.object_name(attempt, part), data)
        if end >= len(parts):
            return None
        return Wait(why, {StoredTask.copied.name: f"{attempt} {end}"}, again=True)

    def _copy_output(self, step: Step, old: StoredTask) -> None:
        offset = 0
        while data := self._store.read_log(old.task_id, old.attempt, offset, PAGE).data:
            self._steps.write_output(step, offset, data)
            offset += len(data)


def _without_result(step: Step, run: ReusedRun, old: StoredTask) -> End:
    cause = f"ok {step.task_id}"
    if was_needless(old):
        return End.skipped(phrase("rerun.skipped", "skipped, as in {}", run["name"]), cause)
    why = phrase("rerun.waived", "waived by {}; it did not succeed in {}", step.stored.job_started_by, run["name"])
    end = End.skipped(why, cause)
    return replace(end, fields={**end.fields, StoredTask.is_waived.name: "1"})
