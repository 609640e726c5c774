"""The requests with which agents transfer artifacts, bundles and values; see stage5_ops/agents/gateway/README.md.

The files of an attempt are joined in the order of their list, and that stream is cut into pieces. So a thousand small
files take a few requests. Joined agents send these requests to a task-api, direct agents to a task-manager.
"""

from enum import StrEnum
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, Field, StringConstraints, model_validator

from common.domain.parsing.names import TaskId
from common.text.decoding import UNSAFE
from stage5_ops.base.agent_api.artifact_paths import LONGEST_PATH, fit_together, is_path
from stage5_ops.base.agent_api.protocol import AttemptId, Boot, Call, Count, Model

PIECE = 524_288
"""The size of every piece but the last. In Base64 it stays below 1 MiB, which is the default limit of nginx."""
LARGEST_BODY = 1_048_576
MAX_FILES = 5000
MAX_SKIPPED = 100
"""How many of the files that were not kept are named."""


class Skip(StrEnum):
    """Why a file was not kept."""

    LINK = "LINK"
    SPECIAL = "SPECIAL"
    FOREIGN = "FOREIGN"
    UNREADABLE = "UNREADABLE"
    NAME = "NAME"
    TOO_LARGE = "TOO_LARGE"
    TOO_MANY = "TOO_MANY"
    NO_SPACE = "NO_SPACE"
    SECRET = "SECRET"  # noqa: S105 - the name of a reason
    KEYS = "KEYS"


REASONS = {
    Skip.LINK: "it is a symbolic link; copy the file instead",
    Skip.SPECIAL: "it is a FIFO, a socket or a device",
    Skip.FOREIGN: "it belongs to another user; copy it instead of linking or moving it",
    Skip.UNREADABLE: "the agent can't read it; check its mode",
    Skip.NAME: "its path is too long or too deep, or the same as another one after escaping or masking",
    Skip.TOO_LARGE: "the files of the attempt would be larger than DTS_ARTIFACTS_SIZE allows",
    Skip.TOO_MANY: "there are more files than DTS_ARTIFACTS_FILES allows; pack them with tar",
    Skip.NO_SPACE: "the agent's disk is full, or its spool has reached DTS_ARTIFACTS_SPOOL",
    Skip.SECRET: "it contains a secret of this task, and every viewer could download it; keep the secret out of it",
    Skip.KEYS: "it contains the secret keys of a dts server, and every viewer could download it; "
    "store it elsewhere, or use `dts backup --without-keys`",
}


def _valid_path(path: str) -> str:
    if not is_path(path):
        raise ValueError("must be a relative path without `.`, `..`, backslashes and control characters")
    return path


Sha256 = Annotated[str, StringConstraints(pattern=r"^[0-9a-f]{64}$")]
State = Literal["uploading", "complete", "lost"]


class File(Model):
    """A file of an attempt."""

    path: Annotated[str, AfterValidator(_valid_path)]
    size: int = Field(ge=0, le=2**40)
    sha256: Sha256
    executable: bool = False


class Skipped(Model):
    """A file or folder that was not kept."""

    path: Annotated[str, StringConstraints(max_length=LONGEST_PATH), AfterValidator(lambda text: UNSAFE.sub("?", text))]
    reason: Skip


class FileList(Model):
    """What an attempt has left in $TASK_ARTIFACTS."""

    files: list[File] = Field(default=[], max_length=MAX_FILES, fail_fast=True)
    skipped: list[Skipped] = Field(default=[], max_length=MAX_SKIPPED)
    more_skipped: Count = 0
    """How many further ones were not kept. A folder counts as one."""

    @model_validator(mode="after")
    def _possible(self) -> Self:
        if not fit_together(file.path for file in self.files):
            raise ValueError("files: has a path twice, or as a file and as a folder")
        return self

    @property
    def size(self) -> int:
        """The length of the stream."""
        return sum(file.size for file in self.files)


class LimitsRequest(Model):
    """Asks whether the server keeps files."""


class Limits(Model):
    """What the server keeps of one attempt. Both are 0 if it has no archive."""

    size: Count
    files: Count


class Own(AttemptId):
    """An attempt of the agent that asks, and the boot that ran it."""

    boot: Boot


class ListRequest(FileList, Own):
    """Begins an upload, or asks where to continue it."""


class PieceRequest(Own):
    """The piece of the stream that begins at `offset`."""

    offset: Count
    data_base64: str
    sha256: Sha256


class Progress(Model):
    """The answer to a list or a piece."""

    answer: str
    """OK: send the piece at `offset`; DONE: all is stored; NO_LIST: send the list; FENCED: drop the files."""
    offset: Count = 0


class NeededFiles(Model):
    """A needed task that has files."""

    task_id: str
    name: str
    attempt: int


class NeedsAnswer(Model):
    """Those of the needed tasks that have files."""

    needs: list[NeededFiles]


class NeededListRequest(Own):
    """Asks for the files of a task that a running attempt needs."""

    need: TaskId
    need_attempt: int = Field(ge=1, lt=2**31)


class NeededListAnswer(FileList):
    """The list is empty while the upload is under way."""

    state: Literal["uploading", "complete", "lost", "missing"]
    """lost: its agent has stopped sending; missing: the archive no longer has the list."""
    stored: Count
    """How many bytes of the stream the server has."""
    wait: float
    """DTS_ARTIFACTS_WAIT of the server."""


class NeededPieceRequest(NeededListRequest):
    """Asks for their stream, from `offset` to the end of that piece."""

    offset: Count


class NeededPieceAnswer(Model):
    """It is empty from `stored` on."""

    data_base64: str


class FilesPieceRequest(Own):
    """Asks for the packed bundle of a running attempt, from `offset` on."""

    offset: Count


class FilesPieceAnswer(Model):
    """At most one piece."""

    data_base64: str
    packed_size: Count
    """0 if the server has lost the bundle, so that waiting won't help."""


class ValuePieceRequest(Own):
    """A part of the JSON that a running attempt has returned. `size` and `sha256` are those of the whole."""

    size: Count
    sha256: str = Field(pattern=r"^[0-9a-f]{64}$")
    offset: Count
    data_base64: str = Field(repr=False)


class ValuePieceAnswer(Model):
    """The offset of the next piece."""

    stored: Count


UPLOADED = "uploaded"
"""The `returnedJson` of a result whose value was sent in pieces. It is not valid JSON, so no value looks like it."""
LIMITS = Call("artifacts/limits", LimitsRequest, Limits)
LIST = Call("artifacts/list", ListRequest, Progress, LARGEST_BODY)
PUT_PIECE = Call("artifacts/piece", PieceRequest, Progress, LARGEST_BODY)
NEEDS = Call("needs/artifacts", Own, NeedsAnswer)
NEEDED_LIST = Call("needs/artifacts/list", NeededListRequest, NeededListAnswer)
NEEDED_PIECE = Call("needs/artifacts/piece", NeededPieceRequest, NeededPieceAnswer)
FILES_PIECE = Call("files/piece", FilesPieceRequest, FilesPieceAnswer)
VALUE_PIECE = Call("value/piece", ValuePieceRequest, ValuePieceAnswer, LARGEST_BODY)
ARTIFACT_CALLS: tuple[Call[Any, Any], ...] = (
    LIMITS,
    LIST,
    PUT_PIECE,
    NEEDS,
    NEEDED_LIST,
    NEEDED_PIECE,
    FILES_PIECE,
    VALUE_PIECE,
)


def not_kept(found: FileList) -> str:
    """Return the message about the files that were skipped; '' if there are none."""
    if not found.skipped:
        return ""
    first, more = found.skipped[0], len(found.skipped) - 1 + found.more_skipped
    others = f" (and {more:,} more)" if more else ""
    path = first.path if len(first.path) <= 200 else f"{first.path[:200]}..."
    return f"$TASK_ARTIFACTS/{path} was not kept: {REASONS[first.reason]}{others}"
