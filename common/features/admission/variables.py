"""The table of a task's environment variables, and when each is set. The reference is made from it."""

from dataclasses import dataclass
from enum import Enum


class When(Enum):
    """The condition under which a variable is set."""

    ALWAYS = "always"
    INHERITED = "if the agent has it"
    SERVER = "with `dts server`"
    ARCHIVE = "if the server has an archive"
    CONSOLE = "if the console's address is known"
    TRACE = "if the run is part of a trace"
    FILES = "with `files`"
    NEEDS = "with `needs`"
    RETURNS = "with `returns`"
    SHARDS = "with `shards`"
    SUBMITS = "with `submits`"
    REUSE = "with `reuse`"
    PARAMETER = "for each parameter of the job or step"
    LARGE_VALUE = "if a step gets a list, an object, an item or another step's value"
    SCHEDULE = "if a schedule has started the run"
    AFTER = "if `after` has started the run"
    ROLLOUT = "in a job that a step with `onEach` runs"
    CHILD = "for each secret of the task that has submitted this one"


INHERITED_BY_CHILD = (When.FILES, When.CHILD, When.PARAMETER, When.SCHEDULE)
"""The conditions that a task may fulfil for the tasks that it submits."""


@dataclass(frozen=True, slots=True)
class Variable:
    """A row of the table. If it is `reserved`, dts always overwrites the value in a task's `env`."""

    when: When
    value: str
    reserved: bool = False


PARAMETERS = "PARAM_…"
VARIABLES = {
    "TASK_ID": Variable(When.ALWAYS, "the task's id", reserved=True),
    "TASK_NAME": Variable(When.ALWAYS, "the task's name", reserved=True),
    "TASK_ATTEMPT": Variable(When.ALWAYS, "the attempt's number", reserved=True),
    "DTS_AGENT": Variable(When.ALWAYS, "the machine's name", reserved=True),
    "DTS_BOOT": Variable(When.ALWAYS, "an id that changes when the agent restarts", reserved=True),
    "TASK_PROGRESS": Variable(When.ALWAYS, "a file for one line of progress, which the next attempt gets back"),
    "TMPDIR": Variable(When.ALWAYS, "a private directory, which is deleted when the task ends"),
    "PWD": Variable(When.ALWAYS, "the working directory"),
    "PATH": Variable(When.ALWAYS, "the agent's search path"),
    "HOME": Variable(When.ALWAYS, "the user's home, or a private directory"),
    "USER": Variable(When.ALWAYS, "the task's user"),
    "LOGNAME": Variable(When.ALWAYS, "the task's user"),
    "SHELL": Variable(When.ALWAYS, "`/bin/sh`"),
    "PYTHONUNBUFFERED": Variable(When.ALWAYS, "`1`, so that Python's output appears at once"),
    "TZ": Variable(When.INHERITED, "the agent's time zone"),
    "LANG": Variable(When.INHERITED, "the agent's locale, together with `LC_…`"),
    "LANGUAGE": Variable(When.INHERITED, "the agent's languages"),
    "TASK_RUN": Variable(When.SERVER, "the name of the outermost run"),
    "TASK_RUN_URL": Variable(When.CONSOLE, "the link to that run"),
    "TASK_ARTIFACTS": Variable(When.ARCHIVE, "a directory for files to keep"),
    "TASK_FILES": Variable(When.FILES, "the directory with the attempt's copy of the files"),
    "TASK_NEEDS": Variable(When.NEEDS, "a directory with the results of the needed tasks"),
    "TASK_RETURN": Variable(When.RETURNS, "the file for the command's value"),
    PARAMETERS: Variable(When.PARAMETER, "the parameter's value"),
    "TASK_PARAMS": Variable(When.LARGE_VALUE, "a directory with a file for each such value"),
    "TASK_SHARD": Variable(When.SHARDS, "the shard's number, from 0"),
    "TASK_SHARDS": Variable(When.SHARDS, "the number of shards"),
    "TASK_SCHEDULED_AT": Variable(When.SCHEDULE, "the planned time, in UTC"),
    "TASK_AFTER_RUN": Variable(When.AFTER, "the name of the run that it follows"),
    "TASK_AFTER_RUN_URL": Variable(When.AFTER, "the link to that run"),
    "TASK_MACHINE": Variable(When.ROLLOUT, "the machine that this run of the job is for"),
    "TASK_API_URL": Variable(When.SUBMITS, "the addresses of the servers, separated by commas"),
    "TASK_API_TOKEN": Variable(When.SUBMITS, "the attempt's token"),
    "TASK_API_CA": Variable(When.SUBMITS, "the file of the servers' CA, if they have one"),
    "TASK_BUNDLE": Variable(When.SUBMITS, "the id of the task's files, if it has any"),
    "TASK_WORKER": Variable(When.REUSE, "the id of the worker"),
    "TRACEPARENT": Variable(When.TRACE, "the W3C trace context"),
    "TRACESTATE": Variable(When.TRACE, "the vendors' part of that context, if it has one"),
}
RESERVED = frozenset(name for name, variable in VARIABLES.items() if variable.reserved)

BASH_VARIABLES = (
    *("HOSTNAME", "HOSTTYPE", "OSTYPE", "MACHTYPE", "UID", "EUID", "GROUPS", "RANDOM", "SRANDOM"),
    *("SECONDS", "EPOCHSECONDS", "EPOCHREALTIME", "PIPESTATUS", "FUNCNAME"),
    *("BASHPID", "BASH_SOURCE", "BASH_REMATCH", "BASH_LINENO", "BASH_COMMAND"),
)
"""Bash sets these, but does not export them."""
