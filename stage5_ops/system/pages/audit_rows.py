"""Groups the entries of the audit log into rows: one for each request, with a sentence for each verb."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import Unavailable
from common.features.audit.entry import AuditDocument, AuditQuery, DetailValue
from common.service.tasks import TaskService
from common.text.timestamps import to_seconds_or_zero

SHOWN = 100
MORE_ENTRIES = 1000
MORE_READS = 4
"""How often a page reads MORE_ENTRIES. A request with even more entries continues on the next page."""
LONGEST_GAP = 60
"""The most seconds between two entries of a row. Clients can choose the id of a request, and use it again."""
ROUTINE = "secret.use"
"""The verb that runs and notifications record by themselves, so often that it would hide what people did."""


@dataclass(frozen=True, slots=True)
class Row:
    """The entries of one request, newest first."""

    entries: list[AuditDocument]

    @property
    def projects(self) -> list[str]:
        return sorted({project for entry in self.entries if (project := entry.get("project"))})

    @property
    def reasons(self) -> dict[str, str]:
        """What the user wrote, each with the verb of its entry."""
        return {reason: entry["verb"] for entry in self.entries if (reason := entry.get("reason"))}

    @property
    def details(self) -> list[tuple[str, DetailValue]]:
        return list(dict.fromkeys(detail for entry in self.entries for detail in entry.get("details", {}).items()))


def hides_routine(query: AuditQuery) -> bool:
    """Return whether the page leaves out the entries with the verb ROUTINE."""
    return not (query.verb or query.about or query.user)


def read_rows(service: TaskService, query: AuditQuery, cursor: str) -> tuple[list[Row], str]:
    """Return a page of rows, and the next cursor or ''. Raises the errors of `audit_page`."""
    limit = 2 * SHOWN
    last_read, cursor = service.audit_page(query, limit, cursor)
    entries = _listed(last_read, query)
    rows, end = _first_rows(entries)
    # If the time runs out, a short page is better than none.
    with suppress(Unavailable):
        for _ in range(MORE_READS):
            if end or not cursor or len(last_read) < limit:
                break
            limit = MORE_ENTRIES
            last_read, cursor = service.audit_page(query, limit, cursor)
            entries += _listed(last_read, query)
            rows, end = _first_rows(entries)
    return rows, end or cursor


def _listed(entries: Iterable[AuditDocument], query: AuditQuery) -> list[AuditDocument]:
    hidden = ROUTINE if hides_routine(query) else None
    return [entry for entry in entries if entry["verb"] != hidden]


def _first_rows(entries: Iterable[AuditDocument]) -> tuple[list[Row], str]:
    """Return up to SHOWN rows. If entries are left over, also return the id of the last one in the rows."""
    rows: list[Row] = []
    by_request: dict[tuple[str | None, ...], Row] = {}
    last_id = ""
    for entry in entries:
        request = _request_of(entry)
        row = by_request.get(request)
        if row and abs(to_seconds_or_zero(row.entries[-1]["at"]) - to_seconds_or_zero(entry["at"])) <= LONGEST_GAP:
            row.entries.append(entry)
        elif len(rows) == SHOWN:
            return rows, last_id
        else:
            by_request[request] = Row([entry])
            rows.append(by_request[request])
        last_id = entry["entryId"]
    return rows, ""


def _request_of(entry: AuditDocument) -> tuple[str | None, ...]:
    if entry["problem"] or not entry["requestId"]:
        return (entry["entryId"],)
    return entry["requestId"], entry["user"], entry["via"], entry["address"]
