"""WorkerRunner: runs a call in an idle worker, or in a new one.

A call ends with the worker's answer only if the worker is then the only process in its group. In all other cases
the worker is treated as the process of this one attempt, by the code that ends all other processes (process.py).
"""

import logging
import time
from collections.abc import Hashable
from dataclasses import dataclass, replace
from functools import cache

from common.contracts import Cancellation, Output
from common.domain.records import from_values
from common.domain.result import Reason, Result, TerminationProof, exit_result, failure, not_started_result
from common.domain.status import Status
from common.domain.task import Task
from common.executors.commands import CommandRunner, marker_variables
from common.executors.context import ExecutorContext
from common.executors.directory import remove_directory
from common.executors.failures import machine_failure
from common.executors.incomplete_inputs import check_inputs, watch_folders
from common.executors.observed import check_killed_programs
from common.executors.outcomes import explained, read_outcome
from common.executors.progress.files import exists
from common.executors.reuse.pool import WorkerPool
from common.executors.reuse.starter import StartedWorker, WorkerStarter, call_variables, sharing_key
from common.executors.reuse.worker import NEVER, NO_ANSWER, Answer, NotBegun
from common.executors.warm.interpreter import InterpreterSpec
from common.executors.warm.worker import OUTDATED, READY, SPENT

log = logging.getLogger("dts.executors")


@dataclass(slots=True)
class _Call:
    """An attempt, and what it needs to run."""

    task: Task
    cancelled: Cancellation
    output: Output
    key: Hashable | None
    """None if no other call may get its worker."""
    needs: str | None


class WorkerRunner:
    """Runs the CALL tasks with `reuse` of one user. `close` ends its workers. Thread-safe."""

    def __init__(self, context: ExecutorContext, recipe: InterpreterSpec, commands: CommandRunner) -> None:
        self._context, self._commands = context, commands
        self._starter = WorkerStarter(context, recipe, commands)
        self._uid = context.user.uid if context.user else None
        pool = WorkerPool[StartedWorker](context.reuse.workers, context.reuse.idle, self._end_idle)
        self._pool: WorkerPool[StartedWorker] = context.worker_pools.setdefault(self._uid, pool)

    def close(self) -> None:
        """End the user's idle workers now, and the others after their calls."""
        self._context.worker_pools.pop(self._uid, None)
        self._pool.close()

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        """Run the call to its end. Blocks, and returns a Result for any failure."""
        if refused := self._commands.chown_to_task_user(task.paths.files):
            return refused
        try:
            key = self._key(task)
            needs, incomplete = self._commands.write_needs(task, cancelled)
        except OSError as error:
            return machine_failure(error)
        if not needs:
            return self._run(_Call(task, cancelled, output, key, None))
        try:
            call = _Call(task, cancelled, output, key, self._commands.short_path(needs))
            chown_failure = self._commands.chown_to_task_user(needs)
            watch_folders(incomplete)
            return check_inputs(chown_failure or self._run(call), incomplete)
        finally:
            remove_directory(needs)

    def _key(self, task: Task) -> Hashable | None:
        """The pool also has the workers of the user's other runners, which have other sandboxes or none."""
        if not self._context.sandbox:
            return self._starter, sharing_key(task.spec)
        if not task.reuse_group:
            return None
        return self._starter, task.reuse_group, task.guest, task.trusted, sharing_key(task.spec)

    def _run(self, call: _Call) -> Result:
        while not call.cancelled.is_set():
            if worker := self._pool.take(call.key):
                worker.process.process_group.mark_busy()
                if not worker.is_current():
                    self._retire(worker, call, "a file that its sandbox shows has been added or replaced")
                    continue
            elif isinstance(started := self._start(call), Result):
                return started
            else:
                worker = started
            if result := self._call(worker, call):
                return result
        return _not_started(call)

    def _start(self, call: _Call) -> StartedWorker | Result:
        if surplus := self._pool.add():
            surplus.process.process_group.mark_busy()
            self._retire(surplus, call, "another worker needs its slot")
        started = _not_started(call) if call.cancelled.is_set() else self._starter.start(call.task)
        if isinstance(started, Result):
            self._pool.remove()
        return started

    def _call(self, worker: StartedWorker, call: _Call) -> Result | None:
        """Run the call in this worker. Returns None if it has not begun, and needs another one."""
        task, began = call.task, time.monotonic()
        spec, used = task.spec, bool(worker.calls)
        mark = f"TASK_ID={task.task_id}\0TASK_ATTEMPT={task.attempt}".encode()
        worker.calls += 1
        may_have_begun = False
        try:
            received, needs = worker.places.receive(task, call.needs)
            self._context.progress.open(received, worker.places.progress, self._context.user)
            worker.task = task
            variables = call_variables(received, needs)
            request = (spec.content, spec.args, spec.kwargs, spec.encoded, spec.retry_on, variables, mark)
            may_have_begun = True
            answer = worker.process.call(request, began + spec.timeout, call.cancelled, call.output)
        except NotBegun:
            # If even a new one dies, its exit code and output say why.
            answer = Answer(OUTDATED, "it has died") if used else NO_ANSWER
        except BaseException as error:
            self._end(worker, NEVER, _NO_OUTPUT, timeout=0.0, grace=0.0)
            # AGENT_ERROR says that the function has not run, so that the task may start again without a retry.
            if isinstance(error, OSError) and not may_have_begun:
                return machine_failure(error)
            raise
        if answer.state == OUTDATED:
            worker.places.return_files()
            self._retire(worker, call, answer.why)
            return None if used else failure(Reason.AGENT_ERROR, f"its worker can't run it: {answer.why[:200]}")
        if answer.state in (READY, SPENT) and worker.is_alone():
            return self._answered(worker, call, answer)
        return self._end_with_call(worker, call, answer, began)

    def _end_with_call(self, worker: StartedWorker, call: _Call, answer: Answer, began: float) -> Result | None:
        """End the worker as the process of this call. Returns None if the call needs another one."""
        task = call.task
        result = self._end(worker, call.cancelled, call.output, time.monotonic() - began, **_limits_of(task))
        if answer.state:
            _log_replaced(task, answer.why or "the call left a process running")
        else:
            _log_replaced(task, f"it ended during its call ({result.reason or result.status})")
        if worker.process.never_began():
            # Its exit code may be that of an earlier call, or 0 because it was dismissed.
            if call.cancelled.is_set() or time.monotonic() >= began + task.spec.timeout:
                stopped = _not_started(call)
                return stopped if result.proof and result.proof.certain else replace(stopped, proof=result.proof)
            if worker.calls > 1:
                return None
        answer = worker.process.answer()
        result = explained(result, read_outcome(answer.report or "{}", answer.returned) if answer.state else {})
        return check_killed_programs(result, task.spec)

    def _answered(self, worker: StartedWorker, call: _Call, answer: Answer) -> Result:
        """Return the result of a call that has left nothing running, and keep its worker if possible."""
        process_group = worker.process.process_group
        outcome = read_outcome(answer.report or "{}", answer.returned)
        # Only a failure has an exit code. Its limits must be read before another call gets the worker.
        failed = exit_result(1, process_group.describe_limits_reached()) if "code" in outcome or not outcome else None
        why = self._why_not_kept(worker, call, answer, has_progress=self._close_progress(worker))
        proof = _proof(process_group.tracking_method, certain=process_group.mark_idle())
        lost = worker.places.return_files()
        if why or lost or not self._pool.give_back(call.key, worker):
            process_group.mark_busy()
            self._retire(worker, call, why or lost or "the agent keeps no more idle workers")
        if failed:
            return explained(replace(failed, proof=proof), outcome)
        values = {"status": Status.SUCCESS, "exit_code": 0, "proof": proof, "returned_json": answer.returned}
        result = from_values(Result, values)
        if answer.report:
            result = explained(result, outcome)
        return result.incomplete(lost) if lost else result

    def _why_not_kept(self, worker: StartedWorker, call: _Call, answer: Answer, *, has_progress: bool) -> str:
        if answer.state != READY:
            return answer.why
        if call.key is None:
            return "the server has not said who has submitted its call"
        if worker.calls >= self._context.reuse.calls:
            return f"it has run {worker.calls} calls"
        if call.cancelled.is_set():
            # The thread that cancelled it may be about to kill the process that had its mark.
            return "its call was cancelled"
        if has_progress and not worker.places.empty(progress=True):
            return "its progress can't be deleted"
        return "its directory can't be emptied" if answer.dirty and not worker.places.empty() else ""

    def _close_progress(self, worker: StartedWorker) -> bool:
        """Read the last progress of the worker's call. Returns whether its file exists."""
        used = exists(worker.places.progress)
        if worker.task:
            self._context.progress.close(worker.task, used=used)
            worker.task = None
        return used

    def _retire(self, worker: StartedWorker, call: _Call, why: str) -> None:
        """End a worker that runs no call. Its exit handlers get `grace` seconds, unless this call is cancelled."""
        _log_replaced(call.task, why)
        self._end(worker, call.cancelled, _NO_OUTPUT, timeout=self._context.grace, grace=0.0)

    def _end_idle(self, workers: list[StartedWorker]) -> None:
        began = time.monotonic()
        for worker in workers:
            worker.process.dismiss()
        for worker in workers:
            worker.process.process_group.mark_busy()
            self._end(worker, NEVER, _NO_OUTPUT, time.monotonic() - began, timeout=self._context.grace, grace=0.0)

    def _end(
        self, worker: StartedWorker, cancelled: Cancellation, output: Output, waited: float = 0.0, **changes: object
    ) -> Result:
        try:
            result = worker.process.run_to_end(cancelled, output, waited, **changes)
            if worker.sandbox:
                result = worker.sandbox.explain(result)
            self._close_progress(worker)
            lost = worker.places.return_files()
            return result.incomplete(lost) if lost else result
        finally:
            if worker.sandbox:
                worker.sandbox.close()
            self._close_progress(worker)
            worker.places.remove()
            self._pool.remove()


def _limits_of(task: Task) -> dict[str, object]:
    return {"timeout": task.spec.timeout, "mark": marker_variables(task)}


def _not_started(call: _Call) -> Result:
    return not_started_result(Reason(call.cancelled.reason or Reason.TIMEOUT), call.task.spec.timeout)


def _log_replaced(task: Task, why: str) -> None:
    log.info("a worker is replaced: %.200s", why, extra={"task_id": task.task_id, "attempt": task.attempt})


@cache
def _proof(means: str, *, certain: bool) -> TerminationProof:
    return TerminationProof(means, certain)


class _NoOutput:
    """An Output that keeps nothing."""

    def write(self, data: bytes) -> None:
        pass


_NO_OUTPUT = _NoOutput()
