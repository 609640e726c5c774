"""Shortcuts that take two steps in one script: stage 1's `claim`, and a report with the next start. Internal."""

from collections.abc import Sequence
from typing import Any

from common.domain.attempt import Attempt, FinishedAttempt
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.store import BATCH
from common.store.pipelining import Pipelined
from common.store.report import decode_reports
from common.store.scripts import ScriptCall
from common.store.start import VALUES_AT_ONCE, StartOperations, decode_grants, fields_of
from common.transports.redis.client import LONGEST_BLOCK


class ClaimOperations(StartOperations):
    """Their scripts make the same checks as those of the single steps."""

    def claim(self, agent: str, boot: str, limit: int, *, wait: float = 0.0) -> list[Task] | None:
        """Take up to `limit` ready tasks for this boot and set them to RUNNING, as the agent of stage 1 does.

        Returns None if the boot has no valid lease. With `wait`, Redis first waits for the bell, for up to about `wait`
        seconds and at most two. Use a blocking client.

        A task whose data is invalid is FAILED at once, with the reason, because no agent could run it. If this raises
        Unanswered, the tasks may have been granted; `with_agent` finds them.
        """
        bell = ("BRPOP", self.keys.bell, min(wait, LONGEST_BLOCK)) if wait else ()
        return self._claimed(self._scripts.call("claim", agent, *self._claim(agent, boot, limit), bell), agent, boot)

    def exchange(
        self, ends: Sequence[FinishedAttempt], agent: str, boot: str, limit: int
    ) -> tuple[list[tuple[Answer, Status | None]], list[Task] | None]:
        """Do `report` and then `claim` in one script (stage 1). Returns the answers of both. Use a blocking client."""
        keys, args = self._for_report()
        for more_keys, more_args in [*(self._end(end, "") for end in ends), self._claim(agent, boot, limit)]:
            keys += more_keys
            args += more_args
        reported, claimed = self._scripts.call("exchange", agent, keys, args)
        if self._observer:
            self._observer("report", reported)
        return decode_reports(reported), self._claimed(claimed, agent, boot)

    def report_and_start(
        self, ends: Sequence[FinishedAttempt], attempts: Sequence[Attempt], agent: str, boot: str
    ) -> Pipelined[tuple[list[tuple[Answer, Status | None]], list[tuple[Answer, Task | None]]]]:
        """Internal. Do `report` and then `start` in one script. Returns the answers of both.

        Pass at most BATCH results and at most BATCH attempts. Either list may be empty.
        """
        report = [self._for_report(), *(self._end(end, "") for end in ends)]
        start = [self._for_gate(agent, boot, VALUES_AT_ONCE), *map(self._to_start, attempts)]
        reported: list[Any] = []
        started: list[Any] = []
        if ends and attempts:
            reported, started = yield self._call_of("report_and_start", agent, [*report, *start, ([], [len(attempts)])])
        elif ends:
            reported = yield self._call_of("report", agent, report)
        elif attempts:
            started = yield self._call_of("start", agent, start)
        if reported:
            self.observe("report", reported)
        if not started:
            return decode_reports(reported), []
        self.observe("start", started)
        granted = self._completed(attempts, decode_grants(started), agent, boot)
        return decode_reports(reported), self._with_tasks(attempts, granted, agent, boot)

    def _call_of(self, script: str, by: str, parts: Sequence[tuple[list[str], list[Any]]]) -> ScriptCall:
        keys: list[str] = []
        args: list[Any] = []
        for more_keys, more_args in parts:
            keys += more_keys
            args += more_args
        return ScriptCall(self._scripts, script, by, keys, args)

    def _claim(self, agent: str, boot: str, limit: int) -> tuple[list[str], list[Any]]:
        keys = self.keys
        own = [keys.pending, keys.agent(agent), keys.held_tasks(agent), keys.task_prefix, keys.known_agents]
        return own, [agent, boot, min(limit, BATCH)]

    def _claimed(self, answer: list[Any], agent: str, boot: str) -> list[Task] | None:
        if answer[0] == Answer.FENCED:
            return None
        hashes = list(map(fields_of, answer[1:]))
        self.add_ended(hashes)
        granted = self._read_back(((fields["taskId"], fields) for fields in hashes), agent, boot)
        return [task for task in granted if task]
