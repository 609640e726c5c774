"""The exit codes of `dts`. Scripts rely on them."""

from enum import IntEnum


class ExitCode(IntEnum):
    """The exit code of a command. For several ids, it is the highest of their codes."""

    OK = 0
    FAILED = 1
    """The task failed or was cancelled, or a check found something."""
    USAGE = 2
    """The command line or a setting is wrong, or a check could not run."""
    NOT_FOUND = 3
    REFUSED = 4
    """The server refused the request: the id is in use, the task has ended, or the queue is full."""
    UNREACHABLE = 5
    """The server can't be reached, or its configuration is unsafe."""
    INCOMPLETE = 6
    """The task succeeded, but some of its output was not kept, because it exceeded its limit."""
    BUG = 70
    """A bug in dts. A stack trace is printed."""
    INTERRUPTED = 130
    PIPE_CLOSED = 141
    """The reader closed the pipe, as in `dts list | head -1`."""


EXIT_HELP = (
    "0 done · 1 the task or a check failed · 2 wrong usage, or a check could not run · 3 not found · "
    "4 refused (id taken, task already ended, queue full) · 5 server can't be reached · 6 output is incomplete · "
    "130 interrupted"
)
