"""The JSON objects that the operations on files return, and the REST API sends."""

from typing import Annotated, Literal, NotRequired, TypedDict

from pydantic import Field

from stage5_ops.base.agent_api.artifact_protocol import Skip, State


class Artifact(TypedDict):
    """A file of an attempt. It can be downloaded when its state is `complete`."""

    path: str
    size: int
    sha256: str
    executable: NotRequired[bool]
    state: State


class SkippedArtifact(TypedDict):
    """A file or folder that was not kept."""

    path: str
    reason: Skip
    detail: str


class Artifacts(TypedDict):
    """The files of one attempt."""

    taskId: str
    attempt: int
    attempts: Annotated[list[int], Field(description="all attempts that have left files")]
    state: Annotated[
        Literal["off", "none", "uploading", "complete", "lost"],
        Field(
            description="off: the server has no archive; none: no files so far; "
            "lost: the agent has stopped sending them"
        ),
    ]
    files: list[Artifact]
    skipped: list[SkippedArtifact]
    moreSkipped: Annotated[int, Field(description="how many further ones were not kept")]


class ShortList(TypedDict):
    """The first files of a task's latest attempt, and how many `more` it has. With many tasks, only the state."""

    taskId: str
    state: str
    attempt: NotRequired[int]
    attempts: NotRequired[list[int]]
    files: NotRequired[list[Artifact]]
    skipped: NotRequired[list[SkippedArtifact]]
    moreSkipped: NotRequired[int]
    more: NotRequired[int]


class LocatedArtifact(Artifact):
    """A file, and where it begins in the joined files of its attempt. Unless it is complete, keys can be missing."""

    attempt: int
    offset: int
