"""The fields of a job's task that must end well, however often a fault takes its agent."""

from typing import Any

REPEATABLE: dict[str, Any] = {"onAgentLost": "requeue", "maxLost": 1000}
