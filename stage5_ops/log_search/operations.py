"""Internal. The operation that searches the output of tasks."""

from collections.abc import Sequence

from common.clock import SystemClock
from common.domain.query import Query
from common.process.tokens import Role
from common.service import codecs
from common.service.operations import Operations, reads
from stage5_ops.log_search.results import MatchPage, checked_text
from stage5_ops.log_search.search import OutputSearch

MATCHES = codecs.Codec(MatchPage.document, MatchPage.of)


class StoreSearch(Operations):
    """The search in output."""

    @reads(Role.VIEWER, "GET /api/v1/tasks:search", forms={"query": codecs.QUERY}, result=MATCHES)
    def search_output(
        self, text: str, query: Query, limit: int, cursor: str = "", patterns: Sequence[str] | None = None
    ) -> MatchPage:
        """Return the tasks that match the query and have this text in their output, in any case.

        With `patterns`, only runs of these jobs are searched. Raises InvalidTask for an invalid text or cursor.
        """
        return OutputSearch(self._store, SystemClock(), checked_text(text), query, patterns).page(limit, cursor)


OPERATIONS = [StoreSearch]
