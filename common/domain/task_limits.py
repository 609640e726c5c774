"""Limits and fixed words of tasks, for code that does not load their models.

common.domain.task offers them, too.
"""

MAX_CONTENT = 1_000_000
"""The largest size of content, arguments and environment together, in bytes. Put larger data into a file."""
OUTPUT_LIMIT = 8 * 1_048_576
"""How many bytes of output are kept for each attempt by default."""
LARGEST_OUTPUT = 64 * 1_048_576
"""The largest `outputLimit` of a task, in bytes."""
PROJECT_ID_PATTERN = r"[a-z][a-z0-9]{0,23}"
TASK_ID_PATTERN = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$"
CALL = "CALL"
"""The type of tasks that call a Python function."""
UNPLACEABLE = "can't be placed: "
"""Prefix of the reason why a task waits if no agent can run it. In Redis and REST it is the code: never reword it."""
MOST_WARNINGS = 10
"""The most warnings that an attempt reports, and that a workflow shows of one kind."""
LONGEST_WARNING = 1000
"""The most characters in the warning of an attempt."""
JSON_TYPES = {"integer": "integer", "number": "number", "boolean": "boolean", "list": "array"}
"""The JSON types of a job's parameters. The values of the other types are strings."""
DEFAULT_TIMEOUT = 3600.0
"""The time limit of a task without `timeout`, in seconds."""
LONGEST_BACKOFF = 300.0
"""The seconds at which the delay of retries stops doubling, without `maxRetryDelay`."""
