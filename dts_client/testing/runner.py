"""Runner: keeps the tasks of the test mode, and runs each when those that it needs have ended."""

import threading
from collections import deque
from collections.abc import Iterable, Sequence

from dts_client.conditions import quoted
from dts_client.status import Status
from dts_client.testing.calls import call, current_task
from dts_client.testing.records import STEP_FIELDS, Record, names_in, now, sources_of
from dts_client.testing.values import BadValue, Values, check_size, how_it_ended


class NeverEnds(AssertionError):
    """A test waits for a task that is only recorded. Not a DtsError, which the application might catch."""


class Runner:
    """Thread-safe. Functions run outside the lock, because they may submit from other threads."""

    def __init__(self) -> None:
        self.records: dict[str, Record] = {}
        self.holding = False
        self.folder = ""
        """The temporary folder for the files of all attempts."""
        self.lock = threading.RLock()

    def add(self, records: Sequence[Record]) -> None:
        with self.lock:
            self.records.update((record.task_id, record) for record in records)
            for record in records:
                # A function that submits itself with a delay would never end.
                delayed = bool(record.task["delay"] or record.task["startAt"])
                record.held = delayed if current_task.get() else self.holding
                for need in self._awaited(record):
                    need.followers.append(record)

    def run(self, records: Iterable[Record]) -> None:
        """Run those of these tasks that are ready, and then their followers."""
        queue = deque(records)
        while queue:
            if self._claim(record := queue.popleft()):
                try:
                    self._start(record)
                except BadValue as error:
                    record.end(Status.FAILED, reason="SPAWN_ERROR", error=str(error))
                queue += record.followers

    def release(self) -> None:
        records = list(self.records.values())
        for record in records:
            record.held = False
        self.run(records)

    def cancel(self, record: Record) -> int:
        """Cancel a task and its descendants, as far as they have not started. Returns the HTTP status."""
        waiting = self._cancel_families([record])
        if record in waiting:
            return 200
        return 202 if waiting or not record.status.final else 409

    def cancel_workflow(self, workflow_id: str) -> None:
        """Like `cancel`, for all steps except those with when="always"."""
        steps = [record for record in list(self.records.values()) if record.task["workflow"] == workflow_id]
        self._cancel_families([step for step in steps if step.task["when"] != "always"])

    def _cancel_families(self, records: Sequence[Record]) -> list[Record]:
        with self.lock:
            waiting = [other for other in self.records.values() if other.status is Status.PENDING]
            below = [other for other in waiting if any(map(other.descends_from, records))]
            below = [other for other in below if not (other.task["workflow"] and other.task["when"] == "always")]
            cancelled = [task for task in (*records, *below) if task.status is Status.PENDING]
            for task in cancelled:
                task.end(Status.CANCELLED, reason="CANCELLED", cancelRequested=True)
        self.run(follower for task in cancelled for follower in task.followers)
        return cancelled

    def check_wait(self, records: Iterable[Record]) -> None:
        """Raise NeverEnds if one of these tasks, or one that they need, is only recorded."""
        while waiting := [record for record in records if record.status is Status.PENDING]:
            for record in waiting:
                task = f"task {record.task_id} ({record.task['name']}) is only recorded"
                if not record.runnable:
                    kinds = "commands, scripts, jobs, shards or onEach"
                    raise NeverEnds(f"{task}: the test mode does not run {kinds}. Wait for it with a real server")
                if record.held:
                    raise NeverEnds(f"{task}; call dts_tasks.run() before you wait for it")
            records = {need for record in waiting for need in self._awaited(record)}

    def _needs(self, record: Record) -> list[Record]:
        return [self.records[task_id] for task_id in record.task["needs"]]

    def _awaited(self, record: Record) -> list[Record]:
        return [*record.awaited, *self._needs(record)]

    def _claim(self, record: Record) -> bool:
        with self.lock:
            ready = record.status is Status.PENDING and record.runnable and not record.held
            if ready := ready and all(need.status.final for need in self._awaited(record)):
                record.update(status=Status.RUNNING)
            return ready

    def _start(self, record: Record) -> None:
        causes = [need.cause for need in self._needs(record) if need.cause]
        of_work = [step.cause for step in record.work if step.cause]
        failed = [cause for cause in (*causes, *of_work) if cause.status is Status.FAILED]
        sources = {name: self.records[f"{record.task['workflow']}.{name}"] for name in sources_of(record.sent)}
        values = Values(record.sent, sources)
        if not {"success": not causes, "failure": failed, "always": True}[record.task["when"]]:
            _skip(record, next(iter(failed or causes), None))
        elif self._has_nothing_to_undo(record):
            passed_on = next(iter(failed or causes), None) if record.task["when"] == "always" else None
            record.skip("skipped: none of the work that it guards has begun", passed_on)
        elif stop := self._failed_rollback_before(record):
            _skip(record, stop)
        elif skipped := values.skipped_source():
            record.skip(skipped.task["error"], skipped.cause)
        elif not values.condition_holds():
            found = f", because the value is {quoted(values.condition())}" if record.sent["onlyIf"] else ""
            record.skip(f"skipped: the onlyIf of {record.task_id} does not hold{found}")
        elif "forEach" in record.sent:
            self._run_items(record, values)
        else:
            record.update(**values.arguments(), startedAt=now())
            call(record, self._needs(record.step or record), self.folder)

    def _has_nothing_to_undo(self, record: Record) -> bool:
        steps = [self.records[f"{record.task['workflow']}.{name}"] for name in names_in(record.sent, "undoes")]
        return bool(steps) and not any(part.task["startedAt"] for step in steps for part in step.items or [step])

    def _failed_rollback_before(self, record: Record) -> Record | None:
        earlier = self._awaited(record) if _is_rollback(record) else []
        return next((step.cause for step in earlier if _is_rollback(step) and step.cause), None)

    def _run_items(self, step: Record, values: Values) -> None:
        shared = {name: value for name, value in step.sent.items() if name not in (*STEP_FIELDS, "needs", "when")}
        items = [
            Record(f"{step.task_id}.{number}", shared | values.arguments(item=item), step.task["workflow"])
            for number, item in enumerate(values.items())
        ]
        for item in items:
            item.update(project=step.task.get("project"))
        self.records.update({item.task_id: item for item in items})
        step.update(attempt=1, startedAt=now())
        step.expanded, step.items, failed = True, items, list[Record]()
        for item in items:
            item.step = step
            if len(failed) == step.sent.get("stopAfter"):
                _skip(item, failed[-1])
            self.run([item])
            if item.status is Status.FAILED:
                failed.append(item)
        if failed:
            step.end(Status.FAILED, reason="EXECUTOR_ERROR", error=f"{len(failed):,} of {len(items):,} items failed")
            return
        results = [item.task.get("returned") for item in items]
        check_size(results)
        step.end(Status.SUCCESS, returned=results)


def _is_rollback(record: Record) -> bool:
    return record.task["when"] == "failure" and bool(record.sent.get("undoes"))


def _skip(record: Record, cause: Record | None) -> None:
    why = f"{cause.task_id} {how_it_ended(cause)}" if cause else "no task that it needs failed"
    record.skip(f"skipped: {why}", cause)
