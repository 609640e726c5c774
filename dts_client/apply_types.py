"""The JSON of an `apply`, with the fields that the client adds."""

from typing import Annotated, Any, NotRequired, TypedDict

from dts_client.json_types import ApiField


class SourceFile(TypedDict, total=False):
    """A file, with either `text` or `base64`. One that is `tooLarge` is never sent."""

    name: str
    text: str
    base64: str
    path: str
    bundles: list[dict[str, Any]]
    bundled: bool
    readable: bool
    commit: str
    tooLarge: bool


class ApplyBody(TypedDict, total=False):
    """The request."""

    source: str
    files: list[SourceFile]
    paths: list[str]
    prune: bool
    dryRun: bool
    takeOver: bool
    planId: str


class Selection(TypedDict):
    """A value of `files` for which the request has no bundle."""

    file: str
    line: int
    selection: Any
    project: bool
    """Whether a task with `dependencies: project` gets these files."""


class FileLine(TypedDict):
    """A place in the files."""

    file: str | None
    line: int | None


class FileProblem(FileLine):
    """One of the `errors` of INVALID_FILES."""

    message: str


class ChangedField(TypedDict):
    """A field that differs. If it names a bundle, the client adds the changed `files`."""

    field: str
    old: Any
    new: Any
    files: NotRequired[list[dict[str, str]]]


class ChangedObject(FileLine):
    """An object that is created, changed or deleted."""

    kind: str
    id: str
    action: str
    fields: list[ChangedField]


class Effective(TypedDict):
    """The time zone, time limits and next time of a job or schedule, including defaults."""

    timezone: Annotated[str | None, ApiField(description="null for a job without a schedule and without dates")]
    timeouts: Annotated[
        dict[str, float], ApiField(description="seconds for `task`, or for each step that names no job")
    ]
    next: Annotated[str | None, ApiField(description="the next time, in that time zone")]
    missingTimezone: Annotated[str | None, ApiField(description="the field to set if the caller does not mean UTC")]


class ApplyReport(TypedDict):
    """The answer."""

    source: str
    dryRun: bool
    planId: str
    changes: list[ChangedObject]
    unchanged: int
    leftovers: list[str]
    effective: NotRequired[dict[str, Effective]]
    warnings: list[str]
