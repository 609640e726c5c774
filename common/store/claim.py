"""Shortcuts that take two steps in one script: stage 1's `claim`, and a report with the next start. Internal.

The bell is a Redis list that gets an element when a task is ready (wakeup.py).
"""

from collections.abc import Sequence
from typing import Any

from common.domain.attempt import Attempt, FinishedAttempt
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.store import SCRIPT_BATCH_SIZE
from common.store.base import ScriptInput, join_inputs
from common.store.pipelining import Pipelined
from common.store.report import decode_reports
from common.store.scripts import ScriptCall
from common.store.start import MAX_VALUE_BYTES_PER_REPLY, StartOperations, decode_grants, pairs_to_dict
from common.transports.redis.client import LONGEST_BLOCK


class ClaimOperations(StartOperations):
    """Operations that combine two steps. Their scripts make the same checks as the scripts of the single steps."""

    def claim(self, agent: str, boot_id: str, limit: int, *, wait: float = 0.0) -> list[Task] | None:
        """Take up to `limit` ready tasks for this boot and set them to RUNNING, as the agent of stage 1 does.

        Returns None if the boot has no valid lease. With `wait`, Redis first waits for the bell, for up to about `wait`
        seconds and at most two. Use a blocking client.

        A task whose data is invalid is FAILED at once, with the reason, because no agent could run it. If this raises
        Unanswered, the tasks may have been granted; `with_agent` finds them.
        """
        wait_command: Sequence[str | float] = ()
        if wait:
            wait_command = ("BRPOP", self.keys.pending_wakeup, min(wait, LONGEST_BLOCK))
        keys, args = self._encode_claim(agent, boot_id, limit)
        reply = self._scripts.call("claim", agent, keys, args, after=wait_command)
        return self._decode_claimed_tasks(reply, agent, boot_id)

    def report_and_claim(
        self, results: Sequence[FinishedAttempt], agent: str, boot_id: str, limit: int
    ) -> tuple[list[tuple[Answer, Status | None]], list[Task] | None]:
        """Do `report` and then `claim` in one script (stage 1). Returns the answers of both. Use a blocking client."""
        keys, args = join_inputs([*self._encode_report(results), self._encode_claim(agent, boot_id, limit)])
        reported, claimed = self._scripts.call("exchange", agent, keys, args)
        if self._observer:
            self._observer("report", reported)
        return decode_reports(reported), self._decode_claimed_tasks(claimed, agent, boot_id)

    def report_and_start(
        self, results: Sequence[FinishedAttempt], attempts: Sequence[Attempt], agent: str, boot_id: str
    ) -> Pipelined[tuple[list[tuple[Answer, Status | None]], list[tuple[Answer, Task | None]]]]:
        """Internal. Do `report` and then `start` in one script. Returns the answers of both.

        Pass at most SCRIPT_BATCH_SIZE results and at most SCRIPT_BATCH_SIZE attempts. Either list may be empty. The tasks come without
        `needed`, which joined agents don't use.
        """
        report = self._encode_report(results)
        start = [
            self._encode_start_header(agent, boot_id, MAX_VALUE_BYTES_PER_REPLY),
            *map(self._encode_start, attempts),
        ]
        reported: list[Any] = []
        started: list[Any] = []
        if results and attempts:
            # From this last argument, the script finds where the inputs of `report` end and those of `start` begin.
            attempt_count: ScriptInput = ([], [len(attempts)])
            reported, started = yield self._build_call("report_and_start", agent, [*report, *start, attempt_count])
        elif results:
            reported = yield self._build_call("report", agent, report)
        elif attempts:
            started = yield self._build_call("start", agent, start)
        if reported:
            self.observe("report", reported)
        if not started:
            return decode_reports(reported), []
        self.observe("start", started)
        grants = decode_grants(started)
        self._add_shared_values([grant.fields for grant in grants])
        grants = self._complete_grants(attempts, grants, agent, boot_id)
        return decode_reports(reported), self._decode_granted_tasks(attempts, grants, agent, boot_id)

    def _build_call(self, script: str, actor: str, inputs: Sequence[ScriptInput]) -> ScriptCall:
        keys, args = join_inputs(inputs)
        return ScriptCall(self._scripts, script, actor, keys, args)

    def _encode_report(self, results: Sequence[FinishedAttempt]) -> list[ScriptInput]:
        return [self._encode_report_header(), *map(self._encode_result, results)]

    def _encode_claim(self, agent: str, boot_id: str, limit: int) -> ScriptInput:
        keys = self.keys
        script_keys = [
            keys.pending,
            keys.agent(agent),
            keys.in_flight_tasks(agent),
            keys.task_prefix,
            keys.known_agents,
        ]
        return script_keys, [agent, boot_id, min(limit, SCRIPT_BATCH_SIZE)]

    def _decode_claimed_tasks(self, reply: list[Any], agent: str, boot_id: str) -> list[Task] | None:
        """Convert the answer of `claim`; None if the boot has no lease. Invalid tasks are failed and left out."""
        answer, *flat_hashes = reply
        if answer == Answer.FENCED:
            return None
        hashes = list(map(pairs_to_dict, flat_hashes))
        self.add_dependency_results(hashes)
        hashes_with_ids = [(fields["taskId"], fields) for fields in hashes]
        tasks = self._decode_or_fail_tasks(hashes_with_ids, agent, boot_id)
        return [task for task in tasks if task]
