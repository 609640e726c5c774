"""Selects the tasks of a list, or the entries of the audit log."""

from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING, Any

from dts_client.param_texts import as_texts
from dts_client.status import Status
from dts_client.times import Time, time_text, timestamp


@dataclass(frozen=True, slots=True)
class Query:
    """Selects the tasks that match all fields. Empty fields match all tasks."""

    statuses: tuple[Status, ...] = ()
    types: tuple[str, ...] = ()
    name: str = ""
    """The beginning of the name."""
    agents: tuple[str, ...] = ()
    tags: Mapping[str, str] = field(default_factory=dict)
    oldest_first: bool = False
    """Sort by creation time or, with `statuses`, by the time they got that status. Otherwise, the newest come first."""
    search: str = ""
    """A part of the name or id, in capital or small letters."""
    since: float | None = None
    """The earliest time by which they are sorted, in seconds since 1970. A datetime with a time zone is converted."""
    until: float | None = None
    """The latest such time."""
    jobs: tuple[str, ...] = ()
    """Only runs of these jobs. In an id, `*` stands for any text."""
    params: Mapping[str, object] = field(default_factory=dict, kw_only=True)
    """Only runs of jobs whose parameters have all these values. They are compared as text."""

    if TYPE_CHECKING:
        # It takes more types than the fields have.
        def __init__(  # noqa: PLR0913, PLR0917
            self,
            statuses: tuple[Status, ...] = (),
            types: tuple[str, ...] = (),
            name: str = "",
            agents: tuple[str, ...] = (),
            tags: Mapping[str, str] = ...,
            oldest_first: bool = False,
            search: str = "",
            since: float | Time | None = None,
            until: float | Time | None = None,
            jobs: tuple[str, ...] = (),
            *,
            params: Mapping[str, object] = ...,
        ) -> None: ...

    def __post_init__(self) -> None:
        for name in _TUPLES:
            if isinstance(one := getattr(self, name), str):
                object.__setattr__(self, name, (one,) if one else ())
        for name in ("since", "until"):
            if (time := getattr(self, name)) is not None:
                object.__setattr__(self, name, timestamp(time, name))
        object.__setattr__(self, "params", as_texts(self.params))


_TUPLES = [declared.name for declared in fields(Query) if declared.default == ()]


@dataclass(frozen=True, slots=True)
class AuditQuery:
    """Selects the entries that match all fields. Empty fields match all entries."""

    since: str = ""
    """The earliest time, like 2026-11-07T03:00:00Z. A datetime with a time zone is converted."""
    until: str = ""
    """Only entries before this time."""
    user: str = ""
    """The name of a token, or the user of the operating system for commands."""
    verb: str = ""
    """Like `task.cancel`; `task` selects all verbs that begin with `task.`."""
    about: str = ""
    """The id of a task, workflow, schedule or agent."""

    if TYPE_CHECKING:

        def __init__(
            self, since: Time = "", until: Time = "", user: str = "", verb: str = "", about: str = ""
        ) -> None: ...

    def __post_init__(self) -> None:
        for name in ("since", "until"):
            object.__setattr__(self, name, time_text(getattr(self, name) or "", name))


def given_fields(query: Query | AuditQuery) -> dict[str, Any]:
    """Return the fields that are not empty, by name. Where the default is None, 0 is not empty."""
    given = {}
    # Fields that a subclass adds are not filters.
    for declared in fields(Query if isinstance(query, Query) else AuditQuery):
        value = getattr(query, declared.name)
        is_empty = value is None if declared.default is None else not value
        if not is_empty:
            given[declared.name] = value
    return given
