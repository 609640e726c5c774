"""What the operations on tasks and schedules return, from the store and from the API alike."""

from base64 import b64decode
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from common.domain.status import Answer

if TYPE_CHECKING:
    from common.domain.task import Task
    from dts_client.apply_types import Effective

LARGEST_RESULT = 1_048_576
"""The largest output in a task's `result`, in bytes. Longer output is shortened to an excerpt."""


@dataclass(frozen=True, slots=True)
class Page:
    """A page of tasks, and the cursor of the next page ('' after the last one)."""

    tasks: list[Task]
    next_cursor: str


@dataclass(frozen=True, slots=True)
class LogPage:
    """A part of an attempt's output.

    From `read_log`, offsets are in bytes of the stored log. From `read_tail`, they are *positions*, which count all
    bytes that the attempt has printed. Both are the same up to the cut. A page of `read_tail` contains no mark: if it
    begins after the position that was asked for, the bytes in between are left out.
    """

    text: str
    """Decoded as UTF-8; invalid bytes are replaced."""
    offset: int
    next_offset: int
    raw: bytes | None = None
    """The original bytes, if they differ from `text` encoded as UTF-8."""
    complete: bool | None = None
    """Whether the attempt has ended and this is the last part; None if the API knows no such attempt."""
    lost: int = 0
    """In the last part: how many bytes were not kept, because the output exceeded its limit."""
    encoding: str = ""
    """The task's `output_encoding`, or else the encoding that the output's byte order mark names."""
    tail: int | None = field(default=None, kw_only=True)
    """Set at the end of a running attempt's full head, and in its live tail: the position after its newest byte.

    Continue with `read_tail(task_id, attempt, next_offset)`, and use that until a page is `complete`; it also works
    after the attempt has ended. For only the newest N bytes, begin at `tail - N`. With an agent that sends no
    live tail, this stays the length of the head.
    """

    @classmethod
    def of(cls, document: Mapping[str, Any] | None, offset: int) -> LogPage:
        """Read the API's answer. Without one, return an empty part at `offset`."""
        if document is None:
            return cls("", offset, offset)
        raw = None
        if document.get("base64"):
            raw = b64decode(document["base64"])
        return cls(
            text=document["text"],
            offset=document["offset"],
            next_offset=document["nextOffset"],
            raw=raw,
            complete=document.get("complete"),
            lost=document.get("lostBytes", 0),
            tail=document.get("tail"),
        )

    @property
    def data(self) -> bytes:
        """The original bytes of this part."""
        if self.raw is None:
            return self.text.encode()
        return self.raw

    def read_as(self, encoding: str = "") -> LogPage:
        """Return a copy with its text decoded from this encoding or, by default, in the task's `output_encoding`."""
        from common.domain.output import decoded_part

        encoding = encoding or self.encoding
        if not encoding:
            return self
        # An incomplete character at the end is not decoded. The next page then begins with it.
        text, size = decoded_part(self.data, encoding, last=bool(self.complete))
        return replace(self, text=text, next_offset=self.offset + size, raw=self.data[:size])


@dataclass(frozen=True, slots=True)
class ChangeResult:
    """The result of a change: OK, SAME, CONFLICT or NOT_FOUND."""

    answer: Answer
    document: dict[str, Any] | None = None
    """The schedule after the change, unless the method returns something else."""
    created: bool = False
    """Whether the schedule is new."""
    effective: Effective | None = field(default=None, kw_only=True, compare=False)
    """For a job or schedule that was stored. It is not in `document`, which equals what a read returns."""

    @classmethod
    def received(cls, answer: Answer, document: dict[str, Any] | None = None, created: bool = False) -> ChangeResult:
        """Return the result for a document from `sent_document`, whose `effective` is taken out again."""
        if document is None:
            return cls(answer, None, created)
        fields = dict(document)
        effective = fields.pop("effective", None)
        return cls(answer, fields, created, effective=effective)

    def sent_document(self) -> dict[str, Any] | None:
        """Return the document with `effective` in it, as the API sends it."""
        if self.document and self.effective:
            return self.document | {"effective": self.effective}
        return self.document
