"""How long an attempt with `onAgentLost: wait` can run. Its agent and the store both count on this.

The agent counts from before it sends the request to start, and its fence ends the attempt in that time. The store
counts from each time that it grants the start, which is later, and adds a margin (agents/unreachable/scripts/wait.lua).
"""

TO_START = 10.0
"""Seconds for the answer of the start gate, for starting the command, and for killing it."""
TO_FILL_NEEDS = 300.0
"""Seconds for filling $TASK_NEEDS, which don't count towards a task's timeout."""
