"""The search in output in the REST API."""

from pydantic import Field

from common.domain.errors import InvalidTask
from common.features.queries.answers import MatchDocument, SearchPage
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.models import TaskDocument
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import BAD_QUERY, Problem
from stage4_api.api.handling.requests import Listing
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec
from stage5_ops.history.log_search.operations import StoreSearch
from stage5_ops.history.log_search.results import LONGEST_TEXT, checked_text


class OutputListing(Listing):
    """Selects tasks by a text in their output, and by the parameters of a list."""

    grep: str = Field(max_length=LONGEST_TEXT, description="plain text within one line, in any case")
    quick: bool = Field(False, description="search only the first 512 bytes and the last 2 KiB of archived logs")


@fields_from(MatchDocument)
class OutputMatch(ApiModel):
    """A task, and the last line that matches. `start` and `end` count the line's Unicode code points from 0."""

    task: TaskDocument


@fields_from(SearchPage)
class OutputMatches(ApiModel):
    """A page of matches. With `timedOut` it is short or empty, and `nextCursor` continues the search."""

    matches: list[OutputMatch]
    unreadable: list[str] = Field(description="ids of tasks with a missing or damaged log, which may have the text")


def search_output(context: Context, request: Request) -> Reply:
    """List the tasks that have a text anywhere in their output. One request searches for about a second. The answer
    is complete when `nextCursor` is null, and no page has named `unreadable` tasks.
    """
    asked: OutputListing = request.query
    parameter, operations = "grep", StoreSearch.on(context.service)
    search = operations.search_excerpts if asked.quick else operations.search_output
    try:
        text, parameter = checked_text(asked.grep), "cursor"
        page = search(text, asked.query(), asked.limit, asked.cursor)
    except InvalidTask as error:
        raise Problem(BAD_QUERY, str(error), parameter=parameter) from error
    return Reply(page.document())


ROUTES = [
    route_for(
        StoreSearch.search_output,
        search_output,
        {200: ResponseSpec("A page of matches.", OutputMatches)},
        query=OutputListing,
    )
]
