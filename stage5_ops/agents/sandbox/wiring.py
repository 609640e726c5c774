"""Builds DTS_UNTRUSTED and the field `sandbox` into an agent of stage 5, direct or joined."""

import logging
from dataclasses import dataclass, replace

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result, failure
from common.domain.task import Task
from common.executors.spawn import NoSandbox
from common.features.stage5.trust import REFUSE, RUN, SANDBOX
from common.features.upgrades import versions
from stage1_mvp.agent.process import AgentProcess
from stage5_ops.agents.sandbox.executors import SandboxExecutors
from stage5_ops.agents.users.task_users import AgentUsers, Sandboxed

log = logging.getLogger("dts.sandbox")


def support_sandbox(process: AgentProcess, users: AgentUsers) -> None:
    """Call it after all else that wraps the executors, so that nothing is done for a task before it was checked."""
    settings = process.resources.settings
    policy: str = settings.untrusted
    try:
        users.sandboxed = SandboxExecutors(users, settings)
        process.supported_task_fields.extend((versions.SANDBOX, versions.GUESTS))
    except NoSandbox as error:
        # Somebody who has only admin tokens needs no sandbox, so only a choice that can't be met is a warning.
        is_chosen = policy == SANDBOX and "untrusted" in settings.model_fields_set
        if policy == SANDBOX:
            policy = REFUSE
        refused = "tasks with `sandbox`" if policy == RUN else "untrusted tasks"
        level = logging.WARNING if is_chosen else logging.INFO
        log.log(level, "no sandbox, so this agent refuses %s: %s, then restart the agent", refused, error)
    process.lease_fields["untrusted"] = policy
    if policy != RUN:
        process.executors = {
            type_: TrustCheck(executor, policy, users.sandboxed) for type_, executor in process.executors.items()
        }


@dataclass(frozen=True, slots=True)
class TrustCheck:
    """Wraps the executor of one type, which gets an untrusted task only with `sandbox`. Thread-safe."""

    executor: Executor
    policy: str
    sandboxed: Sandboxed | None = None

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if not task.trust.trusted:
            if self.policy != SANDBOX:
                # The scheduler knows this too, but only the agent decides what runs on its machine.
                advice = "an admin can submit this one, or store its job or schedule"
                return failure(Reason.AGENT_ERROR, f"this agent refuses untrusted tasks; {advice}")
            if not task.spec.sandbox:
                spec = task.spec.model_copy(update={"sandbox": True})
                task = replace(task, spec=spec, trust=replace(task.trust, sandbox_imposed=True))
                # Here the task has only what its author wrote: neither secrets nor the paths of this attempt.
                if self.sandboxed and (refusal := self.sandboxed.refusal(task)):
                    return refusal
        return self.executor.run(task, cancelled, output)
