"""How long an attempt with `onAgentLost: wait` can run. Its agent and the store both count on this. Internal.

The agent counts from before it sends the request to start, and its fence ends the attempt within `run_limit`. The store
counts from each time that it grants the start, which is later, and adds a margin (common/store/scripts/wait.lua).
"""

from common.domain.task import TaskSpec

TO_START = 10.0
"""Seconds for the answer of the start gate, for starting the command, and for killing it."""
TO_FILL_NEEDS = 300.0
"""Seconds for filling $TASK_NEEDS, which don't count towards a task's timeout."""


def run_limit(spec: TaskSpec, grace: float) -> float:
    """Return the seconds after which no process of an attempt is left. `grace` is the agent's DTS_GRACE."""
    return spec.timeout + grace + TO_START + (TO_FILL_NEEDS if spec.needs else 0)
