"""Shortcuts that take two steps in one script: stage 1's `claim`, and a report with the next start."""

from collections.abc import Sequence
from typing import Any

from common.domain.attempt import Attempt, FinishedAttempt
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.redis_client.connect import LONGEST_BLOCK
from common.store import SCRIPT_BATCH_SIZE
from common.store.base import ScriptInput, join_inputs
from common.store.pipelining import Pipelined
from common.store.report import decode_reports
from common.store.scripts import ScriptCall
from common.store.start import MAX_VALUE_BYTES_PER_REPLY, StartOperations, decode_grants, pairs_to_dict


class ClaimOperations(StartOperations):
    """Operations that combine two steps. Their scripts make the same checks as the scripts of the single steps."""

    def claim(self, agent: str, boot_id: str, limit: int, *, wait: float = 0.0) -> list[Task] | None:
        """Take up to `limit` ready tasks for this agent from the queue, and set them to RUNNING.

        Returns None if `boot_id` does not hold the agent's lease. With `wait`, Redis first waits for a wake-up signal,
        for up to about `wait` seconds and at most two. Use a blocking client.

        A task whose data is invalid is FAILED at once, with the reason, because no agent could run it. If this raises
        Unanswered, the tasks may have been granted; `in_flight_tasks` finds them.
        """
        wait_command: Sequence[str | float] = ()
        if wait:
            wait_command = ("BRPOP", self.keys.pending_wakeup, min(wait, LONGEST_BLOCK))
        keys, args = self._encode_claim(agent, boot_id, limit)
        # The script runs after `wait_command` has returned.
        reply = self._scripts.call("claim", agent, keys, args, after=wait_command)
        return self._decode_claimed_tasks(reply, agent, boot_id)

    def report_and_claim(
        self, results: Sequence[FinishedAttempt], agent: str, boot_id: str, limit: int
    ) -> tuple[list[tuple[Answer, Status | None]], list[Task] | None]:
        """Do `report` and then `claim` in one script (stage 1). Returns the answers of both. Use a blocking client."""
        keys, args = join_inputs([*self._encode_report(results), self._encode_claim(agent, boot_id, limit)])
        report_replies, claim_reply = self._scripts.call("exchange", agent, keys, args)
        if self._observer:
            self._observer("report", report_replies)
        return decode_reports(report_replies), self._decode_claimed_tasks(claim_reply, agent, boot_id)

    def report_and_start(
        self, results: Sequence[FinishedAttempt], attempts: Sequence[Attempt], agent: str, boot_id: str
    ) -> Pipelined[tuple[list[tuple[Answer, Status | None]], list[tuple[Answer, Task | None]]]]:
        """Do `report` and then `start` in one script. Returns the answers of both.

        `results` and `attempts` may each have 0 to SCRIPT_BATCH_SIZE items. The tasks come without `needed`, which
        joined agents don't use.
        """
        report_inputs = self._encode_report(results)
        start_header = self._encode_start_header(agent, boot_id, MAX_VALUE_BYTES_PER_REPLY)
        start_inputs = [start_header, *map(self._encode_start, attempts)]
        report_replies: list[Any] = []
        start_replies: list[Any] = []
        if results and attempts:
            # From this last argument, the script finds where the inputs of `report` end and those of `start` begin.
            attempt_count: ScriptInput = ([], [len(attempts)])
            inputs = [*report_inputs, *start_inputs, attempt_count]
            report_replies, start_replies = yield self._build_call("report_and_start", agent, inputs)
        elif results:
            report_replies = yield self._build_call("report", agent, report_inputs)
        elif attempts:
            start_replies = yield self._build_call("start", agent, start_inputs)
        if report_replies:
            self.observe("report", report_replies)
        if not start_replies:
            return decode_reports(report_replies), []
        self.observe("start", start_replies)
        grants = decode_grants(start_replies)
        self._add_shared_values([grant.fields for grant in grants])
        grants = self._complete_grants(attempts, grants, agent, boot_id)
        return decode_reports(report_replies), self._decode_granted_tasks(attempts, grants, agent, boot_id)

    def _build_call(self, script: str, actor: str, inputs: Sequence[ScriptInput]) -> ScriptCall:
        keys, args = join_inputs(inputs)
        return ScriptCall(self._scripts, script, actor, keys, args)

    def _encode_report(self, results: Sequence[FinishedAttempt]) -> list[ScriptInput]:
        return [self._encode_report_header(), *map(self._encode_result, results)]

    def _encode_claim(self, agent: str, boot_id: str, limit: int) -> ScriptInput:
        """Return the Redis keys and the arguments for the Lua script `claim`."""
        keys = [
            self.keys.pending,
            self.keys.agent(agent),
            self.keys.in_flight_tasks(agent),
            self.keys.task_prefix,
            self.keys.known_agents,
        ]
        args = [agent, boot_id, min(limit, SCRIPT_BATCH_SIZE)]
        return keys, args

    def _decode_claimed_tasks(self, reply: list[Any], agent: str, boot_id: str) -> list[Task] | None:
        """Return the tasks in a reply of `claim`; None if the lease is lost. Invalid tasks are failed and left out."""
        answer, *flat_hashes = reply
        if answer == Answer.FENCED:
            return None
        hashes = list(map(pairs_to_dict, flat_hashes))
        self.add_dependency_results(hashes)
        hashes_with_ids = [(fields["taskId"], fields) for fields in hashes]
        tasks = self._decode_or_fail_tasks(hashes_with_ids, agent, boot_id)
        return [task for task in tasks if task]
