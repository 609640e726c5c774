"""Where requests come from, and the traces to which they and their tasks belong.

https://www.w3.org/TR/trace-context/
"""

import re
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, replace

from common.domain.rights import Rights

_TRACEPARENT = re.compile(r"(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?")
_MEMBER = re.compile(r"[a-z0-9][a-z0-9_*/@-]{0,255}=[ -+\--<>-~]{1,256}")
MOST_MEMBERS = 32
"""How many members of a tracestate are kept."""
LONGEST_STATE = 512
"""How many characters of a tracestate are kept."""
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
    """Whether others on the network could read the request, or its response, somewhere on its way."""
    admin: bool | None = None
    """Whether it comes from an admin. None stands for this process itself."""
    rights: Rights | None = None
    """Stage 5: its roles, if it is limited to projects or has chosen one."""
    scope: frozenset[str] | None = None
    """Stage 5: the projects that this call may read or change. None stands for the whole server."""
    token_id: str = ""
    """Identifies its token or login, if it has one. Unlike the name, no later token has the same."""

    @property
    def trusted(self) -> bool:
        """Whether the caller is an admin, or this process itself (`admin` is None)."""
        return self.admin is not False

    def in_trace(self, traceparent: str, tracestate: str) -> Caller:
        """Return a copy with this W3C trace context, or this caller unchanged if `traceparent` is invalid."""
        if not traceparent:
            return self
        valid_parent = parse_traceparent(traceparent)
        if not valid_parent:
            return self
        return replace(self, traceparent=valid_parent, tracestate=parse_tracestate(tracestate))


SERVER = Caller()
"""This process itself. It may use all projects, and counts as an admin where it can write to the store."""


class _CurrentCaller:
    """A context variable, so a new thread has no caller. Start its work with `as_server` or `as_caller`."""

    required = False
    """True in task-apis and task-managers. In other programs, a thread without a caller acts as SERVER."""

    def __init__(self) -> None:
        variable = ContextVar[Caller | None]("caller", default=None)
        self.peek = variable.get
        self.set = variable.set
        self.reset = variable.reset

    def get(self) -> Caller:
        """Return the caller for whom this thread works; SERVER if none is set.

        Raises RuntimeError if a caller is required, and none is set. `peek` returns None instead.
        """
        current = self.peek()
        if current is None and self.required:
            raise RuntimeError(f"this thread has no caller; wrap its work in as_caller or as_server of {__name__}")
        return current or SERVER


caller = _CurrentCaller()
"""The caller for whom the current thread works."""


@contextmanager
def called_by(who: Caller) -> Iterator[None]:
    """Run the block with `who` as the current caller."""
    token = caller.set(who)
    try:
        yield
    finally:
        caller.reset(token)


def as_caller[**P, T](work: Callable[P, T], who: Caller | None = None) -> Callable[P, T]:
    """Return a function that does the work, in any thread, for `who` or else for the present caller."""
    # A context manager from `contextmanager` is also a decorator, which enters it for each call.
    decorator = called_by(who or caller.get())
    return decorator(work)


def as_server[**P, T](work: Callable[P, T]) -> Callable[P, T]:
    """Return a function that does the work for this process itself, and not for a request."""
    return as_caller(work, SERVER)


def parse_traceparent(text: str) -> str:
    """Return a valid traceparent of version 00; '' if the text is not valid, which means that there is no trace.

    Later versions may have more fields, which are left out, as the standard says.
    """
    match = _TRACEPARENT.fullmatch(text.strip(" \t"))
    if not match:
        return ""
    version, trace_id, parent_id, flags, further_fields = match.groups()
    if version == "00" and further_fields:
        return ""
    # Version 00 defines only the lowest bit of the flags.
    sampled = int(flags, 16) & 1
    return f"00-{trace_id}-{parent_id}-{sampled:02x}"


def parse_tracestate(text: str) -> str:
    """Return the valid members of a tracestate, like `a=1,b=2`. If it is too long, the last ones are left out."""
    parts = [part.strip(" \t") for part in text.split(",")]
    valid_members = [part for part in parts if _MEMBER.fullmatch(part)]
    members = valid_members[:MOST_MEMBERS]
    state = ",".join(members)
    while len(state) > LONGEST_STATE:
        members.pop()
        state = ",".join(members)
    return state


def trace_id_of(traceparent: str) -> str:
    """Return the trace id in a valid traceparent; '' for ''."""
    # A traceparent is `version-trace_id-parent_id-flags`, with 2 digits of version and 32 of trace id.
    return traceparent[3:35]


def remember_trace(task_id: str, trace_id: str) -> None:
    """Remember a task's trace id, so that log lines about the task can include it. Thread-safe."""
    if traces.get(task_id) != trace_id:
        with _lock:
            traces[task_id] = trace_id
            if len(traces) > MOST:
                oldest = next(iter(traces))
                del traces[oldest]


def trace_of(task_id: str) -> str:
    """Return the trace id of a task, if this process has seen it."""
    return traces.get(task_id, "")


def traces_of(attempts: Iterable[str]) -> list[str]:
    """Return the trace ids of attempts, each like `id/attempt`, without repetitions."""
    trace_ids = []
    for attempt in attempts:
        task_id, _, _ = attempt.partition("/")
        if trace_id := trace_of(task_id):
            trace_ids.append(trace_id)
    return list(dict.fromkeys(trace_ids))


@contextmanager
def acting_as(*, admin: bool) -> Iterator[None]:
    """Run the block for the same caller, with or without the rights of an admin."""
    with called_by(replace(caller.get(), admin=admin)):
        yield
