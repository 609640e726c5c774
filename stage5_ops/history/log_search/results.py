"""What a search in output takes and returns."""

from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Self, cast

from common.domain.errors import InvalidTask
from common.domain.task import Task
from common.features.queries.answers import MatchDocument, SearchPage
from common.features.queries.documents import task_document, task_from_document
from common.text.phrases import phrase
from stage5_ops.history.archive.sql.search.search_text import MatchingLine

LONGEST_TEXT = 200


def checked_text(text: str) -> str:
    """Return the text to search for. Raises InvalidTask if no line can contain it."""
    if not text.strip():
        raise InvalidTask(phrase("filter.empty", "the text to search for is empty; give a word or a part of a line"))
    if len(text) > LONGEST_TEXT:
        raise InvalidTask(
            phrase("filter.long", "the text to search for has {} characters; give at most {}", len(text), LONGEST_TEXT)
        )
    if "\n" in text or "\r" in text:
        raise InvalidTask(phrase("filter.lines", "the text to search for has several lines; give one of them"))
    return text


@dataclass(frozen=True, slots=True)
class Match:
    """A task, and the last line of its output that matches."""

    task: Task
    found: MatchingLine


@dataclass(frozen=True, slots=True)
class MatchPage:
    """A page of matches. `next_cursor` is '' after the last one."""

    matches: Sequence[Match] = ()
    next_cursor: str = ""
    timed_out: bool = False
    """Whether the page is short because the time for one request was over. The cursor continues the search."""
    unreadable: Sequence[str] = ()
    """The ids of the tasks with a log that this request could not search, because it is missing or damaged."""

    def document(self) -> SearchPage:
        """Return it as the REST API and RPC send it."""
        matches = [{"task": task_document(match.task), **asdict(match.found)} for match in self.matches]
        return {
            "matches": cast(list[MatchDocument], matches),
            "nextCursor": self.next_cursor or None,
            "timedOut": self.timed_out,
            "unreadable": list(self.unreadable),
        }

    @classmethod
    def of(cls, document: SearchPage) -> Self:
        """Read what `document` returned."""
        matches = [
            Match(
                task_from_document(match["task"]),
                MatchingLine(match["attempt"], match["line"], match["start"], match["end"]),
            )
            for match in document["matches"]
        ]
        return cls(matches, document["nextCursor"] or "", document["timedOut"], document.get("unreadable", ()))
