"""What is older than its retention is deleted with its objects, and nothing else."""

import time
from typing import Any

import pytest
import sqlalchemy as sa

from common.domain.errors import InvalidJob, Unavailable
from common.domain.query import Query
from common.features.audit.entry import AuditQuery
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore, Writer
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.history.archive.objects.names import task_prefix
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql.records import ArchivedOutput, AuditRecord
from stage5_ops.history.archive.sql.retention import Retention
from stage5_ops.history.archive.sql.schema import metadata
from stage5_ops.history.archive.store.keep import DeletedJob, Keeps, job_keeps
from tests.stage5.history.archive.sql.made import DAY, NOW, task, workflow

pytestmark = pytest.mark.long

SECONDS = 30 * 86_400
OLD = NOW - 40 * DAY


def left_after_a_pass(archive: Archive, keeps: Keeps, now: int = NOW) -> set[str]:
    retention, more = Retention(archive.tables, SECONDS, batch=3), True
    while more:
        groups, more = retention.expired(now, keeps)
        assert len(groups) <= 3
        retention.delete(groups, now)
    left = {entry.task_id for entry in archive.tables.find(Query(), 1000).entries}
    assert archive.tables.count(Query()) == (len(left), True)
    assert sum(archive.tables.totals().values()) == len(left)
    return left


def test_a_job_keeps_its_runs_for_its_own_time_and_always_the_last_ten(archive: Archive) -> None:
    ages = {"brief": 5, "long": 50, "usual": 40, "deleted": 40}
    runs = [task(f"{job}-{n}", NOW - age * DAY + n, job=job) for job, age in ages.items() for n in range(14)]
    archive.tables.store([*runs, task("old", OLD), task("new", NOW - DAY), task("ended-late", OLD, NOW - DAY)])
    assert left_after_a_pass(archive, {"brief": 86_400, "long": 60 * 86_400, "usual": None}) == {
        *(f"{job}-{n}" for job in ("brief", "usual") for n in range(4, 14)),
        *(f"long-{n}" for n in range(14)),
        *("new", "ended-late"),
    }
    assert len(archive.tables.runs_of_jobs(["brief"], 50)["brief"]) == 10


def test_a_deleted_job_keeps_its_runs_for_its_own_time_and_the_last_ten_for_the_retention(
    archive: Archive, store: TaskStore
) -> None:
    ages, jobs = {"brief": 5, "brief-and-old": 40, "long": 50, "over": 70}, JobStore(store)
    for job in ages:
        jobs.put(job, Job.of({"task": {"content": "true"}, "keep": "1d" if "brief" in job else "60d"}), Writer("test"))
        jobs.delete(job, Writer("test"))
    archive.tables.store(
        [task(f"{job}-{n}", NOW - age * DAY + n, job=job) for job, age in ages.items() for n in range(14)]
    )
    left = left_after_a_pass(archive, job_keeps(store))
    assert left == {*(f"brief-{n}" for n in range(4, 14)), *(f"long-{n}" for n in range(14))}


def test_a_job_whose_steps_are_all_runs_of_other_jobs_keeps_its_runs(archive: Archive) -> None:
    runs = {f"{job}-{n}": (job, OLD + n) for job in ("long", "usual") for n in range(12)}
    archive.tables.store(
        [task(f"{run}.a", at, workflow=run, job="step") for run, (_, at) in runs.items()],
        [workflow(run, "a", at, job=job) for run, (job, at) in runs.items()],
    )
    archive.tables.store([task(f"step-{n}", NOW - n, job="step") for n in range(10)])
    left = left_after_a_pass(archive, {"step": 3600, "long": 60 * 86_400, "usual": None})
    assert {f"{run}.a" for run in runs} - left == {"usual-0.a", "usual-1.a"}


def test_a_new_job_with_the_same_id_replaces_the_keep_of_a_deleted_one(store: TaskStore) -> None:
    jobs, writer, plain = JobStore(store), Writer("test"), {"task": {"content": "true"}, "description": '"keep": 1'}
    jobs.put("a", Job.of(plain | {"keep": "30d"}), writer)
    jobs.delete("a", writer)
    assert job_keeps(store) == {"a": DeletedJob(SECONDS)}
    jobs.put("a", Job.of(plain), writer)
    assert job_keeps(store) == {"a": None}
    jobs.delete("a", writer)
    assert job_keeps(store) == {}


def test_a_workflow_goes_whole_and_leaves_nothing_in_any_table(archive: Archive) -> None:
    database, output = archive.tables, (ArchivedOutput(1, 2, "", b"ok", "some text"),)
    for name, last in {"over": {}, "late": {"ended": NOW - DAY}, "step": {"job": "mail"}}.items():
        members = [task(f"{name}.{n}", OLD, workflow=name, tags='{"a":"b"}', outputs=output) for n in "abcd"]
        extra: dict[str, Any] = dict(last)
        database.store([*members, task(f"{name}.e", OLD, workflow=name, **extra)], [workflow(name, "a b c d e", OLD)])
    database.store([task("w.a", OLD, workflow="w", job="gone")], [workflow("w", "a", OLD, job="gone")])
    assert left_after_a_pass(archive, {"mail": None}) == {f"{name}.{n}" for name in ("late", "step") for n in "abcde"}
    assert database.workflows(["over", "late", "step", "w"]).keys() == {"late", "step"}

    database.store_audit([AuditRecord(f"{at}-0", {"verb": "task.cancel", "ids": "a"}) for at in (OLD, OLD + 1, NOW)])
    assert Retention(database, SECONDS).delete_audit(NOW) == 2
    assert [one.entry_id for one in database.audit_page(AuditQuery(about="a"))[0]] == [f"{NOW}-0"]

    assert left_after_a_pass(archive, {}, NOW + 99 * DAY) == set()
    Retention(database, SECONDS).delete_audit(NOW + 99 * DAY)
    with database.reading() as connection:
        assert [
            name for name, table in metadata.tables.items() if connection.scalar(sa.select(1).select_from(table))
        ] == ["properties"]


def test_a_task_that_is_retried_meanwhile_stays_with_its_workflow(archive: Archive) -> None:
    database, retention = archive.tables, Retention(archive.tables, SECONDS)
    members = [task(f"w.{name}", OLD, workflow="w") for name in "ab"]
    database.store([*members, task("ended-again", OLD), task("plain", OLD)], [workflow("w", "a b", OLD)])
    groups, _ = retention.expired(NOW, {})
    assert len(groups) == 3
    database.protect([members[0].key])
    database.store([task("ended-again", OLD, NOW, revision=2)])
    assert [entry.task_id for entry in retention.delete(groups, NOW)] == ["plain"]
    assert retention.delete(groups, NOW) == []
    assert left_after_a_pass(archive, {}, int(time.time() * 1000) + 2 * DAY) == set()


def test_objects_go_after_their_rows_even_if_their_store_was_away(
    archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    database, objects = archive.tables, archive.objects
    names = {one: f"{task_prefix(one, OLD)}object" for one in ("log", "files", "young", "orphan")}
    objects.put_many(dict.fromkeys(names.values(), b"x"))
    files: dict[str, Any] = {"artifacts:1": "{}"}
    database.store([task("log", OLD, outputs=(ArchivedOutput(1, 1, names["log"]),)), task("files", OLD, **files)])
    database.store([task("log", OLD, revision=2), task("young", OLD, NOW, **files)])
    assert left_after_a_pass(archive, {}) == {"young"}

    def away(_prefix: str) -> None:
        raise Unavailable("away")

    with monkeypatch.context() as patch:
        patch.setattr(type(objects), "delete_prefix", staticmethod(away))
        with pytest.raises(Unavailable):
            Retention(database, SECONDS).delete_objects(objects)
    retention = Retention(database, SECONDS)
    assert [retention.delete_objects(objects) for _ in range(2)] == [2, 0]
    assert {one.name for one in objects.list("tasks/")} == {names["young"], names["orphan"]}

    for days, expected in ((399, 0), (401, 1)):
        now = int(time.time() * 1000) + days * DAY
        assert sum(retention.sweep(objects, now, int(name.split("/")[1], 16)) for name in names.values()) == expected
    assert [one.name for one in objects.list("tasks/")] == [names["young"]]


def test_keep_is_a_duration_and_a_damaged_job_loses_no_runs(store: TaskStore) -> None:
    for name, keep in {"a": "30d", "b": None, "c": "1h"}.items():
        JobStore(store).put(name, Job.of({"task": {"content": "true"}, "keep": keep}), Writer("test"))
    store.redis.hset(JobKeys(store.keys).job("c"), "summary", "{")
    assert job_keeps(store) == {"a": SECONDS, "b": None, "c": float("inf")}
    for wrong in (30, "30", "6m", "1y", ""):
        with pytest.raises(InvalidJob, match=r"keep: .*at least one hour, like 12h, 30d"):
            Job.of({"task": {"content": "true"}, "keep": wrong})
