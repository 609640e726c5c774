"""Stores and reads entries of the audit log, with the rules of common/features/audit/store.py."""

from collections.abc import Sequence
from dataclasses import replace

import sqlalchemy as sa

from common.features.audit.entry import AuditQuery
from common.features.audit.store import bound_ms, checked_cursor
from stage5_ops.history.archive.sql.lists.filters import MAX_MS, Condition, begins_with
from stage5_ops.history.archive.sql.records import AuditRecord
from stage5_ops.history.archive.sql.rows import MAX_INDEXED, pack, unpack
from stage5_ops.history.archive.sql.schema import audit, audit_subjects
from stage5_ops.history.archive.sql.statements import upsert

MAX_SCANNED = 20_000
"""How many entries one page reads at most."""
_PROJECT = "project "
"""The prefix of the subject by which the entries of a project are found. No id has a space."""


def store(connection: sa.Connection, records: Sequence[AuditRecord]) -> None:
    """Add entries. Those that exist stay as they are."""
    entries, subjects = [], []
    for entry_id, fields in records:
        key = dict(zip(("at_ms", "number"), _parse_position(entry_id), strict=True))
        verb, user = fields.get("verb", "")[:MAX_INDEXED], fields.get("by", "").partition("/")[2][:MAX_INDEXED]
        entries.append(key | {"verb": verb, "noun": _noun(verb), "user_name": user, "body": pack(dict(fields))})
        subjects += [key | {"subject": subject[:MAX_INDEXED]} for subject in fields.get("ids", "").split()]
        subjects += [key | {"subject": _PROJECT + project} for project in fields.get("projects", "").split()]
    upsert(connection, audit, entries)
    upsert(connection, audit_subjects, subjects)


def last_id(connection: sa.Connection) -> str:
    """Return the id of the newest entry, or ''."""
    newest = sa.select(audit.c.at_ms, audit.c.number).order_by(audit.c.at_ms.desc(), audit.c.number.desc()).limit(1)
    row = connection.execute(newest).first()
    return f"{row.at_ms}-{row.number}" if row else ""


def page(
    connection: sa.Connection, query: AuditQuery, limit: int, cursor: str, project: str
) -> tuple[list[AuditRecord], str]:
    """See ArchiveDatabase.audit_page."""
    table, chosen = _index_for(replace(query, about=_PROJECT + project) if project else query)
    conditions = _conditions(query) + ([_is_about(query.about)] if project and query.about else [])
    position = table.c.at_ms, table.c.number
    # As in Redis, `until` includes the entries of its millisecond.
    end = _parse_position(cursor) if cursor else (bound_ms(query.until) + 1 if query.until else MAX_MS, 0)
    window = sa.select(*position).where(*chosen, sa.tuple_(*position) < end)
    window = window.where(table.c.at_ms >= (bound_ms(query.since) if query.since else 0))
    window = window.order_by(*(column.desc() for column in position))
    for size in dict.fromkeys((min(limit, MAX_SCANNED), MAX_SCANNED)):
        keys = window.limit(size).subquery()
        select = sa.select(audit).join(keys, (audit.c.at_ms == keys.c.at_ms) & (audit.c.number == keys.c.number))
        select = select.where(*conditions).order_by(keys.c.at_ms.desc(), keys.c.number.desc()).limit(limit)
        rows = connection.execute(select).all()
        if len(rows) == limit:
            break
    found = [AuditRecord(f"{row.at_ms}-{row.number}", unpack(row.body, "an entry of the audit log")) for row in rows]
    if found and len(found) == limit:
        return found, found[-1].entry_id
    last = connection.execute(window.offset(MAX_SCANNED - 1).limit(1)).first()
    return found, f"{last.at_ms}-{last.number}" if last else ""


def _index_for(query: AuditQuery) -> tuple[sa.Table, list[Condition]]:
    """Return the range of an index that has all matches, in order."""
    if query.about:
        return audit_subjects, [audit_subjects.c.subject == query.about]
    if query.user:
        return audit, [audit.c.user_name == query.user]
    return audit, [audit.c.noun == _noun(query.verb)] if query.verb else []


def _conditions(query: AuditQuery) -> list[Condition]:
    # `|| ''` keeps the planner from using another index than the one that was chosen.
    user, verb = audit.c.user_name + "", audit.c.verb + ""
    found = [user == query.user] if query.user else []
    return [*found, (verb == query.verb) | begins_with(verb, f"{query.verb}.")] if query.verb else found


def _is_about(subject: str) -> Condition:
    row = audit_subjects.alias().c
    return sa.exists().where(row.subject == subject, row.at_ms == audit.c.at_ms, row.number == audit.c.number)


def _noun(verb: str) -> str:
    return verb.partition(".")[0]


def _parse_position(entry_id: str) -> tuple[int, int]:
    time, _, number = checked_cursor(entry_id).partition("-")
    return min(int(time), MAX_MS), min(int(number), MAX_MS)
