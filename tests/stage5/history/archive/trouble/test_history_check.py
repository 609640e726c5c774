"""`dts doctor --history` checks archived tasks like the others, and finds what the archive has lost (I24)."""

import json
from dataclasses import replace
from pathlib import Path

import pytest
import sqlalchemy as sa

from common.domain.status import Status
from stage5_ops.history.archive.objects import task_prefix
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import schema
from tests.stage5.history.archive.trouble.system import System, noise
from tests.stage5.processes import run_dts
from tests.support.archives import SQLITE_ONLY

pytestmark = pytest.mark.long


@pytest.fixture
def moved(system: System) -> System:
    """Two tasks have left Redis, and their stubs are there."""
    system.run("long", noise("long"))
    system.run("short", "hello\n", Status.SUCCESS)
    system.move_all()
    return system


def heads(system: System) -> list[str]:
    return [violation.splitlines()[0] for violation in system.violations()]


def delete_row(archive: Archive, task_id: str) -> None:
    with archive.tables.writing() as connection:
        connection.execute(sa.delete(schema.tasks).where(schema.tasks.c.task_id == task_id))


def test_a_deleted_row_is_found_by_its_stub_and_later_by_the_counts(moved: System, archive: Archive) -> None:
    assert heads(moved) == []
    delete_row(archive, "short")
    assert heads(moved) == ["I24 short: Redis has it as archived, and the archive has no row for it"]
    moved.redis.delete(moved.store.keys.task("short"))
    assert heads(moved) == ["I24: the archive has 1 tasks fewer than have left Redis for it"]


def test_missing_and_damaged_output_and_an_unreadable_row_are_found(moved: System, archive: Archive) -> None:
    (output,) = archive.tables.newest(["long"])["long"].outputs
    packed = archive.objects.get(output.key)
    archive.objects.put(output.key, packed[:-100] + bytes(100))
    (damaged,) = heads(moved)
    assert damaged.startswith("I24 long: the output of attempt 1 is lost: ")
    assert "damaged" in damaged
    archive.objects.delete([output.key])
    (missing,) = heads(moved)
    assert missing.startswith("I24 long: the output of attempt 1 is lost: ")
    assert output.key in missing
    with archive.tables.writing() as connection:
        connection.execute(sa.delete(schema.outputs))
    assert heads(moved) == [
        f"I24 {task_id}: attempt 1 has printed output, of which the archive has only 0 bytes"
        for task_id in ("long", "short")
    ]
    with archive.tables.writing() as connection:
        connection.execute(sa.update(schema.task_bodies).values(body=b"torn"))
    assert [head.partition(":")[0] for head in heads(moved)] == ["I24 long", "I24 short"]


@SQLITE_ONLY
def test_a_missing_piece_or_list_of_files_is_found(moved: System, archive: Archive) -> None:
    row = archive.tables.newest(["short"])["short"]
    upload = {"artifacts:1": json.dumps({"at": row.ended_ms, "size": 5, "stored": 5})}
    archive.tables.store([replace(row, revision=row.revision + 1, fields={**row.fields, **upload})])
    listed, piece = (f"{task_prefix(*row.key)}artifacts-1-{part}" for part in ("list", 0))
    archive.objects.put_many({listed: b"{}", piece: b"hello"})
    assert heads(moved) == []
    archive.objects.delete([listed, piece])
    assert [head.partition(" of attempt 1")[0] for head in heads(moved)] == [
        "I24 short: the list of the files",
        "I24 short: the files",
    ]


@SQLITE_ONLY
def test_an_archived_task_is_checked_like_others_and_must_be_there_once(moved: System, archive: Archive) -> None:
    rows = archive.tables.newest(["long", "short"])
    torn = replace(rows["long"], revision=rows["long"].revision + 1, history=rows["long"].history[:-1])
    first = json.loads(rows["short"].history[0]) | {"at": "2020-01-01T00:00:00.000Z"}
    twin = replace(rows["short"], created_ms=1_577_836_800_000, history=[json.dumps(first), *rows["short"].history[1:]])
    archive.tables.store([torn, twin])
    found = heads(moved)
    assert "I24 short: it is stored twice" in found
    assert any(head.startswith("I3 long: ") for head in found)


@SQLITE_ONLY
def test_the_command_needs_the_archive_and_misses_a_confirmed_task(
    moved: System, archive: Archive, tmp_path: Path
) -> None:
    calls = tmp_path / "calls"
    now = moved.redis.time()[0]
    calls.write_text(
        json.dumps({"op": "submit", "outcome": "ok", "taskId": "short", "at": now - 60, "until": now - 60})
    )
    words = ["doctor", "--history", "--json", "--client-log", str(calls)]
    home = {"DTS_HOME": str(tmp_path)}
    without = run_dts(words, home | {"DTS_REDIS_URL": moved.settings.redis_url}, tmp_path)
    assert (without.returncode, "DTS_ARCHIVE_URL" in without.stderr) == (2, True), without.stderr
    good = run_dts(words, home | moved.environ, tmp_path)
    assert (good.returncode, json.loads(good.stdout)["tasks"]) == (0, 2), good.stdout
    delete_row(archive, "short")
    found = json.loads(run_dts(words, home | moved.environ, tmp_path).stdout)["violations"]
    assert {(one["invariant"], one["taskId"]) for one in found} >= {("I1", "short"), ("I24", "short")}
