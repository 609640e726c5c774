"""Reconnection: after an outage, asks the store which `wait` attempts still count."""

import logging
from collections.abc import Callable, Sequence

from common.domain.attempt import Attempt
from common.domain.status import Answer
from common.process.service import Service, next_tick
from stage5_ops.agents.unreachable.agent.outage import OutageGuard

log = logging.getLogger("dts.outage")

CHECK_INTERVAL = 0.5
"""Seconds between two steps."""
Confirm = Callable[[Sequence[Attempt], str, str], Sequence[Answer]]
"""Asks the start gate for running attempts of an agent and a boot. It sends neither tasks nor secrets again."""


class Reconnection(Service):
    """Repeats the request to start for each running attempt. The gate grants it again if the attempt is still current.

    An attempt is not current if its time has passed, an admin has declared the agent lost, or a backup was restored.
    """

    name = "reconnection"

    def __init__(self, guard: OutageGuard, confirm: Confirm, agent: str, boot: str) -> None:
        self._guard, self._confirm, self._agent, self._boot = guard, confirm, agent, boot
        self._fenced = False

    def step(self) -> float:
        if (found := self._guard.to_confirm()) is None:
            return next_tick(CHECK_INTERVAL)
        losses, attempts = found
        asked = [Attempt.of(running.task) for running in attempts]
        answers = self._confirm(asked, self._agent, self._boot) if attempts else []
        fenced_before, self._fenced = self._fenced, Answer.FENCED in answers
        if self._fenced and not fenced_before:
            # The gate also says this if the lease has ended once more. Ask again after the next renewal.
            self._guard.survives()
            return next_tick(CHECK_INTERVAL)
        given_up = [running for running, answer in zip(attempts, answers, strict=True) if not answer.done]
        for running in given_up:
            about = {"task_id": running.task.task_id, "attempt": running.task.attempt}
            log.warning("ended, because it was given up while this agent was unreachable", extra=about)
        self._guard.confirm(losses, given_up)
        return next_tick(CHECK_INTERVAL)
