"""Makes scripts stop at their first failure also on joined agents of 0.25.0, which run text without `#!` in `sh`."""

from dataclasses import replace

from common.domain.task import Task
from common.process.release import release_numbers
from common.store.pipelining import Pipelined
from common.text.decoding import interpreter_of, normalize_script
from common.text.syntax.shell import STRICT_HEADER
from stage5_ops.agents.gateway.manager.store import GatewayStore

_FIRST_STRICT_RELEASE = (0, 26)


class AgentShells:
    """Thread-safe; raises Unavailable. It reads the release of each boot once."""

    def __init__(self, gateway: GatewayStore) -> None:
        self._gateway = gateway
        self._releases: dict[str, tuple[str, str]] = {}
        """For each agent, its last boot and the release of that boot."""

    def uses_sh(self, agent: str, boot: str) -> Pipelined[bool]:
        """Return whether this boot of the agent runs text in `sh`."""
        known_boot, release = self._releases.get(agent, ("", ""))
        if known_boot != boot:
            known_boot, release = yield from self._gateway.agent_release(agent)
            self._releases[agent] = known_boot, release
        # The agents that people write in the course have no release, and choose their shell themselves.
        return () < release_numbers(release) < _FIRST_STRICT_RELEASE


def with_strict_header(task: Task) -> Task:
    """Return the task with a first line that names a strict bash, if its content is text without such a line."""
    if task.spec.type != "SHELL" or not isinstance(task.spec.content, str) or task.spec.http:
        return task
    script = normalize_script(task.spec.content)
    if interpreter_of(script):
        return task
    return replace(task, spec=task.spec.model_copy(update={"content": STRICT_HEADER + script}))
