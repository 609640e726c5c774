"""No read of the benchmark, and no pass of the retention, scans a large table."""

import re
import time
from typing import Any

import pytest
import sqlalchemy as sa

from benchmarks.archive_year import reads
from benchmarks.year_of_runs import Year
from common.domain.query import Query
from common.domain.status import Status
from common.features.stage5.teams.indexes import RunScope, with_scope
from common.store.codec import decode_task
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql.retention import Retention

LARGE = "tasks|task_bodies|task_tags|outputs|runs|workflows|audit|audit_subjects"


@pytest.mark.long
def test_every_statement_can_use_an_index(archive: Archive) -> None:
    database, now = archive.tables, int(time.time() * 1000)
    year = Year(archive.objects, now).batch(range(1500), 1500)
    assert all(decode_task(dict(task.fields)).task_id == task.task_id for task in year.tasks)
    database.store(year.tasks, year.workflows)
    database.store_audit(year.audit)
    statements: dict[str, Any] = {}

    def note(_connection: object, _cursor: object, statement: str, values: Any, _context: object, many: bool) -> None:
        if statement.startswith(("SELECT", "DELETE")) and re.search(rf"FROM ({LARGE})\b", statement):
            statements[statement] = values[0] if many else values

    sa.event.listen(database.connections.engine, "before_cursor_execute", note)
    for call in reads(database).values():
        call()
    scope = RunScope({"default": "", "billing": "2020-01-01T00:00:00.000Z"})
    for query in (Query(), Query((Status.FAILED,), since=1), Query(jobs=("etl",))):
        database.find(with_scope(query, scope), 10)
        database.count(with_scope(query, scope))
    database.workflow_keys(10, None, scope)
    database.newest_foreign_runs(["billing-close"], scope)
    retention = Retention(database, 86_400)
    for _ in range(3):
        retention.delete(retention.expired(now, {"etl": None}).groups, now)
    retention.delete_audit(now)
    assert len(statements) > 30

    with database.writing(timeout=60) as connection:
        in_sqlite = connection.dialect.name == "sqlite"
        if not in_sqlite:
            # It would rightly scan tables that are this small.
            connection.exec_driver_sql("SET LOCAL enable_seqscan = off")
        for statement, values in list(statements.items()):
            rows = connection.exec_driver_sql(f"EXPLAIN {'QUERY PLAN' if in_sqlite else ''} {statement}", values)
            plan = "\n".join(row[-1] for row in rows)
            assert not re.search(rf"(SCAN|Seq Scan on) ({LARGE})\b", plan), f"{statement}\n{plan}"
