"""The operations of clients: submit, cancel and retry."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from common.domain.batches import batches
from common.domain.errors import Unready
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.domain.tracing import caller
from common.features import store_hooks
from common.store import BATCH
from common.store.base import (
    BaseWriter,
    decode_answers,
)
from common.store.codec import encode_submission
from common.store.reasons import quota_reason
from dts_client.status import Submitted


class SubmitOperations(BaseWriter):
    """The operations of clients. Internal."""

    def submit(
        self, submissions: Iterable[Submission], by: str, ids: IdGenerator, *, quotas: bool = True
    ) -> list[Submitted]:
        """Create tasks. A submission without a task_id gets an id from `ids`.

        If `submissions` is an iterator, the next batch is taken from it while Redis stores the previous batch.

        SAME means that a task with this task_id or request_id exists, with the same fields. CONFLICT means that it
        exists with other fields, or with another request_id. FULL means that too many tasks wait. To repeat a call
        safely after Unanswered, set a task_id or a request_id. Without `quotas`, a project's maxWaiting is ignored.
        """
        keys = self.keys

        def item(submission: Submission, task_id: str) -> tuple[list[str], list[Any]]:
            request, fields = (
                store_hooks.stored_key(submission.project, submission.request_id or ""),
                self._fields(submission),
            )
            task = keys.task(task_id)
            return (
                [task, keys.history(task_id), keys.request(request) if request else task],
                [task_id, submission.digest(), request, len(fields), *fields],
            )

        def items() -> Iterator[tuple[list[str], list[Any]]]:
            for part in batches(submissions, BATCH):
                new = iter(ids.batch(sum(submission.task_id is None for submission in part)))
                for submission in part:
                    yield item(submission, submission.task_id or next(new))

        shared = [keys.all, keys.pending, keys.bell, keys.delayed, keys.expiring]
        answers = self._batch("submit", by, shared, [self._limits.pending, int(quotas), self.run_budget], items())
        return [
            Submitted(task_id, Answer(answer), quota_reason(*why) if why else "") for answer, task_id, *why in answers
        ]

    def cancel(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        """Cancel tasks.

        A waiting task is CANCELLED at once. For a running task, the answer REQUESTED means that its agent will stop it.
        """
        items = ((self.keys.own(task_id), [task_id]) for task_id in task_ids)
        shared = [self.keys.pending, self.keys.delayed, self.keys.agent(""), self.keys.cancelling]
        return decode_answers(self._batch("cancel", by, shared, [self.keys.control_prefix], items))

    def retry(self, task_ids: Sequence[str], by: str) -> list[Answer]:
        """Run tasks again with all their retries: FAILED or CANCELLED -> PENDING (F-API-04).

        The old result stays in the history. Of several tasks, those that don't fit into the queue get the answer FULL.
        """
        shared = [self.keys.pending, self.keys.bell, self.keys.delayed, self.keys.expiring]
        args = [int(caller.get().trusted), 0] if len(task_ids) == 1 else [0, self._limits.pending]
        return self._retried(
            task_ids, lambda ids: self._batch("retry", by, shared, args, ((self.keys.own(one), [one]) for one in ids))
        )

    def _retried(self, task_ids: Sequence[str], call: Callable[[Sequence[str]], list[str]]) -> list[Answer]:
        """Run the script `retry` through `call`. Raises Unready if a task is in the archive.

        A store with an archive first brings such tasks back.
        """
        answers = call(task_ids)
        if "ARCHIVED" in answers:
            raise Unready(
                f"task {task_ids[answers.index('ARCHIVED')]!r} was not retried, because it is in the archive. "
                "Retry it through the API, or set DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES"
            )
        return decode_answers(answers)

    def _fields(self, submission: Submission) -> list[str]:
        """Return the fields of a new task outside of workflows."""
        notified, of_success = self._limits.notified, self._limits.notified_of_success
        return encode_submission(submission) + store_hooks.default_marks(
            submission, notified=notified, of_success=of_success
        )
