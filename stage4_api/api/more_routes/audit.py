"""The audit log: who changed what, and who was refused."""

from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from common.domain.parsing.field_types import Instant
from common.features.audit.entry import AuditDocument, AuditQuery
from common.service.store_service import StoreService
from stage4_api.api.handling.answer_models import fields_from
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.requests import IN_DIGITS, MAX_PAGE_SIZE
from stage4_api.api.handling.routes import ApiModel, Context, Reply, Request, ResponseSpec

CURSOR = r"^([0-9]{1,19}-[0-9]{1,19})?$"


class AuditListing(BaseModel):
    """Selects entries: those that match all parameters."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    since: Instant | None = Field(None, description="from this time on")
    until: Instant | None = Field(None, description="before this time")
    user: str = Field("", max_length=64, description="by this token or, for commands, this user")
    verb: str = Field("", max_length=64, description="this verb, like task.cancel, or all of a kind, like task")
    id: str = Field("", max_length=128, description="about this task, workflow, schedule or agent")
    limit: Annotated[int, Field(ge=1, le=MAX_PAGE_SIZE), IN_DIGITS] = Field(
        50, description="the most entries to return"
    )
    cursor: str = Field("", pattern=CURSOR, description="nextCursor of the previous page")

    def query(self) -> AuditQuery:
        """Return these parameters as a query for the service."""
        return AuditQuery(self.since or "", self.until or "", self.user, self.verb, self.id)


@fields_from(AuditDocument)
class AuditEntry(ApiModel):
    """A change, or a refused request."""


class AuditPage(ApiModel):
    """Entries, newest first; `nextCursor` is null after the last."""

    entries: list[AuditEntry]
    next_cursor: str | None


def list_audit(context: Context, request: Request) -> Reply:
    """List the audit log, newest first: who changed what, and who was refused. A page can be shorter than `limit`, or
    empty, and still have a nextCursor.
    """
    listing: AuditListing = request.query
    entries, cursor = context.service.audit_page(listing.query(), listing.limit, listing.cursor)
    return Reply({"entries": entries, "nextCursor": cursor or None})


ROUTES = [
    route_for(
        StoreService.audit_page,
        list_audit,
        query=AuditListing,
        answers={200: ResponseSpec("A page of the log.", AuditPage)},
    ),
]
