"""Tasks, workflows and runs come back from both databases as they were stored."""

import gc
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import replace

import pytest
import sqlalchemy as sa

from common.domain.errors import CorruptTask
from common.domain.output import as_text
from common.domain.query import Query
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import rows, schema
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from stage5_ops.history.archive.sql.lookups import JOBS_AT_ONCE
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedRun, TaskKey
from tests.stage5.history.archive.sql.made import NOW, task, workflow


def stored_runs(database: ArchiveDatabase, **owner: str) -> list[ArchivedRun]:
    """Return the rows of `runs` of a job or a schedule, newest first."""
    select = sa.select(*(schema.runs.c[name] for name in ArchivedRun._fields)).filter_by(**owner)
    with database.reading() as connection:
        return sorted((ArchivedRun(*row) for row in connection.execute(select)), reverse=True)


def test_any_bytes_come_back_and_a_damaged_row_is_reported(archive: Archive) -> None:
    database, odd = archive.tables, as_text(bytes(range(256))) + "中文😀'\"%"
    stored = task("a", name=odd * 20, agent=odd, job=odd, tags=odd, outputs=(ArchivedOutput(1, 9, "", b"\0\xff"),))
    stored = replace(stored, fields={**stored.fields, odd: odd}, history=(odd,))
    database.store([stored])
    assert database.newest(["a", odd, "A"]) == {"a": stored}
    assert database.count(Query(name=odd[:140], search=odd[125:135], agents=(odd,))) == (1, True)
    assert database.count(Query(search="\0\0\0")) == (0, True)

    with database.writing() as connection:
        connection.execute(sa.update(schema.task_bodies).values(body=rows.pack([{}, []])[:-2]))
    with pytest.raises(CorruptTask, match="task 'a' can't be read back from the archive"):
        database.newest(["a"])


def test_only_a_higher_revision_replaces_a_task_and_it_keeps_earlier_output(archive: Archive) -> None:
    database, first, second = archive.tables, ArchivedOutput(1, 3, "one"), ArchivedOutput(2, 3, "", b"two")
    old = task("a", status="FAILED", name="before", tags='{"try":"1"}', job="j", outputs=(first,))
    new = task("a", ended=NOW + 99, revision=2**41, name="after", tags='{"try":"2"}', job="j", outputs=(second,))
    for batch in ([old], [old], [new, old], [old], [replace(old, revision=new.revision)]):
        database.store(batch)
    assert database.tasks([new.key]) == {new.key: replace(new, outputs=(first, second))}
    assert database.totals() == {"SUCCESS": 1}
    assert [database.count(Query(tags={"try": number}))[0] for number in "12"] == [0, 1]
    assert [run.status for run in stored_runs(database, job="j")] == ["SUCCESS"]

    again = task("a", NOW + 1000)
    database.store([again])
    assert database.newest(["a"]) == {"a": again}
    assert database.revisions([new.key, again.key, TaskKey("a", 1)]) == {new.key: new.revision, again.key: 1}


def test_the_newest_runs_of_many_jobs_are_those_of_each(archive: Archive) -> None:
    database, jobs = archive.tables, [f"job-{number}" for number in range(JOBS_AT_ONCE + 2)]
    database.store([task(f"{job}.{run}", NOW + run // 2, job=job) for job in jobs[1:] for run in range(5)])
    for before in (None, (NOW + 1, "task:job-2.3")):
        found = database.runs_of_jobs(jobs, 3, before)
        for job in jobs:
            assert found[job] == [run for run in stored_runs(database, job=job) if not before or run[:2] < before][:3]
        assert (len(found["job-0"]), len(found["job-2"])) == (0, 3)


def test_a_workflow_is_one_run_with_the_status_of_all_its_tasks(archive: Archive) -> None:
    database, name = archive.tables, "nightly.20261226T020000Z"
    whole = workflow(name, "a b", job="etl")
    a = task(f"{name}.a", workflow=name, job="etl", status="FAILED", startedAt="2024-10-04T00:00:00.001Z")
    b = task(f"{name}.b", ended=NOW + 70, workflow=name, job="mail")
    database.store([a], [whole])
    assert stored_runs(database, job="etl") == [(NOW, f"workflow:{name}", "", NOW + 1, None)]
    database.store([b, task("nightly.20261227T020000Z", NOW + 9)])
    assert stored_runs(database, job="etl") == [(NOW, f"workflow:{name}", "FAILED", NOW + 1, NOW + 70)]
    assert [run.run for run in stored_runs(database, job="mail")] == [f"task:{name}.b"]
    assert len(stored_runs(database, schedule="nightly")) == 2

    database.store(
        [task(f"{name}.a", 7, workflow=name)], [workflow(name, "a", 7), replace(whole, revision=-1, fields={})]
    )
    assert database.workflows([name, "other"]) == {name: whole}
    assert database.workflow_tasks(whole) == [a, b]
    assert database.workflow_keys(5, TaskKey(name, NOW)) == [(name, 7)]


def test_managers_that_start_and_write_at_once_store_each_task_once(archive_settings: Mapping[str, str]) -> None:
    def manager(number: int) -> str:
        with closing(ArchiveDatabase(archive_settings["DTS_ARCHIVE_URL"], timeout=60)) as database:
            for revision in (number + 4, number):
                status = "FAILED" if revision == 7 else "SUCCESS"
                database.store([task(f"t{one}", revision=revision, status=status) for one in range(20)])
            return database.archive_id()

    with ThreadPoolExecutor(4) as threads:
        ids = set(threads.map(manager, range(4)))
    with closing(ArchiveDatabase(archive_settings["DTS_ARCHIVE_URL"])) as database:
        assert ids == {database.archive_id()}
        assert database.totals() == {"FAILED": 20}
        assert len(database.find(Query(), 50).entries) == 20


def test_rows_of_the_first_version_can_still_be_decompressed() -> None:
    assert rows.unpack(bytes.fromhex("5866b26413aaabc6cc19b50047dc0678"), "a task") == {"status": "SUCCESS"}


@pytest.mark.long
def test_sqlite_does_not_keep_the_statements_for_each_size_of_a_batch(local_archive: Archive) -> None:
    for size in range(1, 60):
        local_archive.tables.store([task(f"t{size}-{number}") for number in range(size)], [])
    with local_archive.tables.reading() as connection:
        pointed_to = gc.get_referents(*gc.get_referents(connection.connection.driver_connection))
    assert 0 < sum(type(found).__name__ == "Statement" for found in pointed_to) < 60
