"""Makes scripts stop at their first failure also on joined agents of 0.25.0, which run text without `#!` in `sh`."""

import re
from dataclasses import replace

from common.domain.task import Task
from common.store.tasks import TaskStore
from common.text.decoding import interpreter_of, normalize_script
from common.text.syntax.shell import STRICT_HEADER
from stage5_ops.base.store.leases import StoredLease, read_lease

_FIRST_STRICT_RELEASE = (0, 26)
_RELEASE = re.compile(r"(\d+)\.(\d+)\.")


class StrictScripts:
    """Thread-safe; raises Unavailable. It reads the release of each boot once."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._leases: dict[str, StoredLease] = {}

    def for_agent(self, task: Task, agent: str, boot: str) -> Task:
        """Return the task as this boot of the agent must get it."""
        if task.spec.type != "SHELL" or not isinstance(task.spec.content, str) or not self._uses_sh(agent, boot):
            return task
        script = normalize_script(task.spec.content)
        if interpreter_of(script):
            return task
        return replace(task, spec=task.spec.model_copy(update={"content": STRICT_HEADER + script}))

    def _uses_sh(self, agent: str, boot: str) -> bool:
        lease = self._leases.get(agent)
        if not lease or lease.boot != boot:
            lease = self._leases[agent] = read_lease(self._store, agent, StoredLease.boot, StoredLease.version)
        # The agents that people write in the course have no release, and choose their shell themselves.
        release = _RELEASE.match(lease.version)
        return release is not None and (int(release[1]), int(release[2])) < _FIRST_STRICT_RELEASE
