"""Where requests come from, and the traces to which they and their tasks belong.

https://www.w3.org/TR/trace-context/
"""

import re
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace
from typing import ParamSpec, TypeVar

from common.domain.rights import Rights

P = ParamSpec("P")
T = TypeVar("T")

_FORM = re.compile(r"(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?")
_MEMBER = re.compile(r"[a-z0-9][a-z0-9_*/@-]{0,255}=[ -+\--<>-~]{1,256}")
MOST_MEMBERS, LONGEST_STATE = 32, 512
"""How many members and characters of a tracestate are kept."""
MOST = 10_000
"""How many tasks with a trace to remember for log lines."""

traces: dict[str, str] = {}
"""Task id -> trace id, of the newest tasks with a trace that this process knows."""
_lock = threading.Lock()


@dataclass(frozen=True, slots=True)
class Caller:
    """Where a request comes from."""

    address: str = ""
    """The IP address of a client of the API, or the name of the machine where a command runs."""
    user: str = ""
    """The user of the operating system who runs a command. Clients of the API have a token's name instead."""
    traceparent: str = ""
    """The trace to which the request belongs; tasks that it submits keep it."""
    tracestate: str = ""
    """The data of tracing vendors that came with `traceparent`."""
    exposed: bool = False
    """Whether others on the network could read the request, or its answer, somewhere on its way."""
    admin: bool | None = None
    """Whether it comes from an admin. None stands for this process itself."""
    rights: Rights | None = None
    """Stage 5: its roles, if it is limited to projects or has chosen one."""
    scope: frozenset[str] | None = None
    """Stage 5: the projects that this call may read or change. None stands for the whole server."""

    @property
    def trusted(self) -> bool:
        """Whether it counts as an admin in a process that can write to the store."""
        return self.admin is not False

    def in_trace(self, traceparent: str, tracestate: str) -> "Caller":
        """Return this caller with the valid parts of a trace context. A tracestate needs a valid traceparent."""
        if parent := traceparent and parse_traceparent(traceparent):
            return replace(self, traceparent=parent, tracestate=parse_tracestate(tracestate))
        return self


SERVER = Caller()
"""This process itself. It may use all projects, and counts as an admin where it can write to the store."""


class _CurrentCaller:
    """A context variable, so a new thread has no caller. Start its work with `as_server` or `as_caller`."""

    required = False
    """True in task-apis and task-managers. In other programs, a thread without a caller acts as SERVER."""

    def __init__(self) -> None:
        variable = ContextVar[Caller | None]("caller", default=None)
        self.peek, self.set, self.reset = variable.get, variable.set, variable.reset

    def get(self) -> Caller:
        """Raises RuntimeError if a caller is required, and none is set. `peek` returns None instead."""
        who = self.peek()
        if who is None and self.required:
            raise RuntimeError(f"this thread has no caller; wrap its work in as_caller or as_server of {__name__}")
        return who or SERVER


caller = _CurrentCaller()
"""Who caused what this thread does."""


@contextmanager
def called_by(who: Caller) -> Iterator[None]:
    """Do what is in the block for this caller."""
    token = caller.set(who)
    try:
        yield
    finally:
        caller.reset(token)


def as_caller(work: Callable[P, T], who: Caller | None = None) -> Callable[P, T]:
    """Return a function that does the work, in any thread, for `who` or else for the present caller."""
    return called_by(who or caller.get())(work)


def as_server(work: Callable[P, T]) -> Callable[P, T]:
    """Return a function that does the work for this process itself, and not for a request."""
    return as_caller(work, SERVER)


def parse_traceparent(text: str) -> str:
    """Return a valid traceparent of version 00; '' if the text is not valid, which means that there is no trace.

    Later versions may have more fields, which are left out, as the standard says.
    """
    found = _FORM.fullmatch(text.strip(" \t"))
    if not found or (found[1] == "00" and found[5]):
        return ""
    # Of the flags, version 00 knows only the lowest bit.
    return f"00-{found[2]}-{found[3]}-{int(found[4], 16) & 1:02x}"


def parse_tracestate(text: str) -> str:
    """Return the valid members of a tracestate, like `a=1,b=2`. If it is too long, the last ones are left out."""
    members = [member for part in text.split(",") if _MEMBER.fullmatch(member := part.strip(" \t"))][:MOST_MEMBERS]
    while len(state := ",".join(members)) > LONGEST_STATE:
        members.pop()
    return state


def trace_id_of(traceparent: str) -> str:
    """Return the trace id in a valid traceparent; '' for ''."""
    return traceparent[3:35]


def remember_trace(task_id: str, trace_id: str) -> None:
    """Let log lines on this task name its trace. Thread-safe."""
    if traces.get(task_id) != trace_id:
        with _lock:
            traces[task_id] = trace_id
            if len(traces) > MOST:
                del traces[next(iter(traces))]


def trace_of(task_id: str) -> str:
    """Return the trace id of a task, if this process has seen it."""
    return traces.get(task_id, "")


def traces_of(attempts: Iterable[str]) -> list[str]:
    """Return the trace ids of attempts, each like `id/attempt`, without repetitions."""
    return list(dict.fromkeys(filter(None, (trace_of(one.partition("/")[0]) for one in attempts))))


@contextmanager
def acting_as(*, admin: bool) -> Iterator[None]:
    """Do what is in the block for the same caller, with or without the rights of an admin."""
    with called_by(replace(caller.get(), admin=admin)):
        yield
