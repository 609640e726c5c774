"""Uploads, and downloads for the tasks that need the files, with the troubles on their way."""

import hashlib
import random
from base64 import b64encode
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import cast

import pytest

from common.clock import Clock
from common.domain.errors import Unavailable
from stage5_ops.automation.notifications.store import NotificationStore
from stage5_ops.base.agent_api.artifact_protocol import PIECE
from stage5_ops.history.archive.objects.folder import FolderStore
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.artifacts.services import LostUploadScan
from tests.stage5.agents.gateway.rig import Document
from tests.stage5.history.artifacts.conftest import MakeSystem, System, files
from tests.support.small_disk import small_disk

LARGE = random.Random(1).randbytes(2 * PIECE + 5)


def entry(path: str, content: bytes) -> Document:
    return {"path": path, "size": len(content), "sha256": hashlib.sha256(content).hexdigest()}


def piece(content: bytes, offset: int = 0) -> Document:
    return {"offset": offset, "dataBase64": b64encode(content).decode(), "sha256": entry("", content)["sha256"]}


def test_a_task_on_another_machine_waits_for_the_files_and_gets_them(make_system: MakeSystem, archive: Archive) -> None:
    system = make_system(archive)
    first, second = system.machine("db1"), system.machine("db2")
    first.ran("a", files(a=b"1", empty=b"", large=LARGE, z=b"2"), fails=True)
    first.ran("b", files())
    assert (system.task("a").status, system.listed("a")["state"]) == ("FAILED", "uploading")
    second.before_call = lambda _: first.uploader.step() if "needs/artifacts/list" in second.sent else None
    got, warnings = second.needs("c", "a", "b")
    assert got == {"a/artifacts/a": b"1", "a/artifacts/empty": b"", "a/artifacts/large": LARGE, "a/artifacts/z": b"2"}
    assert (warnings, second.sent.count("needs/artifacts/list")) == ([], 5)
    assert list((first.home / "spool" / "first").iterdir()) == []
    assert not system.redis.hexists(system.store.keys.task("a"), "artifactsAt")


def test_an_upload_goes_on_where_it_was_after_an_outage_and_a_restart(system: System) -> None:
    machine = system.machine()
    machine.ran("a", files(a=b"1", large=LARGE))
    machine.uploader.step()
    machine.uploader.step()
    assert [one["state"] for one in system.listed("a")["files"]] == ["complete", "uploading"]
    machine.away = True
    with pytest.raises(Unavailable):
        machine.uploader.step()
    machine.uploader.close()
    machine.spool.close()
    machine.away = False
    machine.start("second")
    machine.upload()
    assert (system.listed("a")["state"], machine.sent.count("artifacts/piece")) == ("complete", 3)
    assert machine.needs("b", "a")[0]["a/artifacts/large"] == LARGE


def test_a_boot_leaves_the_files_of_a_running_one_alone(system: System) -> None:
    machine = system.machine()
    machine.ran("a", files(a=b"1"))
    machine.start("second")
    machine.upload()
    assert system.listed("a")["state"] == "uploading"


def test_a_stopping_agent_finishes_its_uploads_and_small_ones_do_not_wait_for_large_ones(system: System) -> None:
    machine = system.machine()
    machine.ran("large", files(a=LARGE))
    machine.ran("small", files(a=b"1"))
    for _ in range(4):
        machine.uploader.step()
    assert [system.listed(one)["state"] for one in ("large", "small")] == ["uploading", "complete"]
    machine.uploader.close()
    assert system.listed("large")["state"] == "complete"


def test_a_damaged_spool_file_holds_up_no_other(system: System) -> None:
    machine = system.machine()
    machine.ran("a", files(a=b"1"))
    machine.ran("b", files(a=b"1"))
    machine.spool.waiting[0].write_bytes(b"")
    machine.upload()
    assert [system.listed(one)["state"] for one in "ab"] == ["uploading", "complete"]


def test_the_wait_for_a_machine_that_is_gone_ends_and_late_files_are_still_taken(
    make_system: MakeSystem, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.agents.artifacts.needs.RECONNECT", 0)
    system = make_system(local_archive)
    gone = system.machine("db1")
    gone.ran("a", files(a=b"1", large=LARGE))
    gone.uploader.step()
    gone.uploader.step()
    gone.ran("b", files(a=b"1"))
    for task_id in "ab":
        system.age(task_id, 241)
    got, warnings = system.machine("db2").needs("c", "a", "b")
    assert got == {
        "a/artifactsKept/a": b"1",
        "a/artifactsMissing": b"large did not reach dts: its agent has sent nothing for 240 s\n",
        "b/artifactsMissing": b"no file reached dts: its agent has sent nothing for 240 s\n",
    }
    assert warnings[0].startswith("$TASK_NEEDS/a/artifacts is incomplete: large did not reach dts")
    assert [one["state"] for one in system.listed("a")["files"]] == ["complete", "lost"]
    gone.upload()
    assert system.listed("a")["state"] == "complete"


def test_a_success_whose_files_do_not_arrive_gets_one_warning(system: System) -> None:
    machine, clock = system.machine("db1"), SimpleNamespace(monotonic=lambda: 0)
    scan = LostUploadScan(system.store, 240, cast(Clock, clock))

    def warned() -> list[str]:
        scan.step()
        tasks = filter(None, map(system.store.get, ("whole", "lost", "slow")))
        return [task.task_id for task in tasks for warning in task.warnings if "db1 stopped sending" in warning.message]

    machine.ran("whole", files(a=b"1"))
    machine.upload()
    for task_id in ("lost", "slow"):
        machine.ran(task_id, files(a=b"1"))
        system.redis.zadd("archive:uploads", {task_id: 0}, xx=True)
    system.age("lost", 241)
    assert warned() == [], "the server has only just started"
    clock.monotonic = lambda: 241
    assert warned() == warned() == ["lost"]
    assert str(NotificationStore(system.store).notable(10)).count("db1 stopped sending") == 1
    assert system.redis.zrange("archive:uploads", 0, -1) == ["slow"]


def test_after_an_outage_a_task_gives_the_uploading_agent_time_to_come_back(system: System) -> None:
    first, second = system.machine("db1"), system.machine("db2")
    first.ran("a", files(a=b"1"))
    system.age("a", 3600)
    second.before_call = lambda _: first.upload() if "needs/artifacts/list" in second.sent else None
    assert second.needs("b", "a") == ({"a/artifacts/a": b"1"}, [])


@pytest.mark.parametrize(("part", "whole"), [("1", ["a", "z"]), ("list", [])])
def test_a_missing_object_is_reported_to_the_task_that_needs_it(system: System, part: str, whole: list[str]) -> None:
    machine = system.machine()
    machine.ran("a", files(a=b"1", large=LARGE, z=b"2"))
    machine.upload()
    assert system.archive
    objects = system.archive.objects
    objects.delete([one.name for one in objects.list() if one.name.endswith(f"artifacts-1-{part}")])
    got, (warning,) = machine.needs("b", "a")
    assert sorted(got) == [*(f"a/artifactsKept/{name}" for name in whole), "a/artifactsMissing"]
    assert warning.endswith("is damaged or missing in the archive")


def test_an_agent_uploads_only_for_its_own_attempts(system: System) -> None:
    own, other = system.agent("db1"), system.agent("db2")
    attempt, listed = own.running("a"), {"files": [entry("a", b"1")]}
    assert other.ask("artifacts/list", **attempt, **listed)["answer"] == "FENCED"
    for wrong in ({"attempt": 2}, {"boot": "another-boot"}, {"taskId": "none"}):
        assert own.ask("artifacts/list", **attempt | wrong, **listed)["answer"] == "FENCED"
    assert system.listed("a")["attempts"] == []
    assert own.ask("artifacts/piece", **attempt, **piece(b"1"))["answer"] == "NO_LIST"
    assert own.ask("artifacts/list", **attempt, **listed) == {"answer": "OK", "offset": 0}
    assert other.ask("artifacts/piece", **attempt, **piece(b"2"))["answer"] == "FENCED"
    assert own.ask("artifacts/piece", **attempt, **piece(b"1"))["answer"] == "DONE"
    # The result can come after the files.
    own.end(attempt, hasArtifacts=True)
    assert system.listed("a")["state"] == "complete"


def test_an_agent_downloads_only_what_its_running_attempts_need(system: System) -> None:
    machine, other = system.machine("db1"), system.agent("db2")
    for task_id in "ab":
        machine.ran(task_id, files(a=b"1"))
    machine.upload()
    attempt, of_a = system.running_with_needs(other, "c", "a"), {"need": "a", "needAttempt": 1, "offset": 0}
    assert other.ask("needs/artifacts/piece", **attempt, **of_a) == {"dataBase64": "MQ=="}
    for name in ("needs/artifacts/list", "needs/artifacts/piece"):
        assert other.refused(name, **attempt, **of_a | {"need": "b"}).startswith("NOT_YOURS")
        assert machine.agent.refused(name, **attempt, **of_a).startswith("NOT_YOURS")
    other.end(attempt)
    assert other.refused("needs/artifacts/piece", **attempt, **of_a).startswith("NOT_YOURS")


def test_the_server_checks_paths_checksums_and_offsets(system: System) -> None:
    agent = system.agent("db1")
    attempt = agent.running("a")
    for paths in (["../x"], ["/x"], ["a\nb"], ["a", "a/b"]):
        assert "files" in agent.refused("artifacts/list", **attempt, files=[entry(one, b"") for one in paths])
    agent.ask("artifacts/list", **attempt, files=[entry("a", LARGE)])
    assert "sha256" in agent.refused("artifacts/piece", **attempt, **piece(LARGE[:PIECE]) | {"sha256": "0" * 64})
    assert "524,288 bytes" in agent.refused("artifacts/piece", **attempt, **piece(b"1"))
    for offset, expected in ((PIECE, 0), (0, PIECE), (0, PIECE)):
        sent = piece(LARGE[offset : offset + PIECE], offset)
        assert agent.ask("artifacts/piece", **attempt, **sent) == {"answer": "OK", "offset": expected}
    assert agent.ask("artifacts/list", **attempt, files=[]) == {"answer": "OK", "offset": PIECE}


@pytest.mark.parametrize(
    ("limit", "reason"), [({"artifacts_size": 3}, "TOO_LARGE"), ({"artifacts_files": 1}, "TOO_MANY")]
)
def test_the_server_enforces_its_limits_on_an_agent_that_ignores_them(
    make_system: MakeSystem, local_archive: Archive, limit: Document, reason: str
) -> None:
    system = make_system(local_archive, **limit)
    agent = system.agent("db1")
    attempt = agent.running("a")
    agent.ask("artifacts/list", **attempt, files=[entry("a", b"12"), entry("b", b"34")])
    assert agent.ask("artifacts/piece", **attempt, **piece(b"1234")) == {"answer": "DONE", "offset": 2}
    assert [(one["path"], one["reason"]) for one in system.listed("a")["skipped"]] == [("b", reason)]
    assert [one.size for one in local_archive.objects.list() if one.name.endswith("-1-0")] == [2]
    agent.end(attempt)
    assert [warning.kind for warning in system.task("a").warnings] == ["artifact-dropped"]


@pytest.mark.parametrize(("wanted", "given"), [("", ["his", "hers"]), ("trusted", ["his"]), ("none", [])])
def test_a_joined_agent_gets_no_output_value_or_file_that_is_withheld(
    system: System, wanted: str, given: list[str]
) -> None:
    """tests/stage5/access/trust shows which steps get which `input`."""
    machine, agent = system.machine("db1"), system.agent("db2")
    for need in ("his", "hers"):
        machine.ran(need, files(a=b"1"))
        system.redis.hset(f"task:{need}", "returned", "1")
        system.redis.append(system.store.keys.log(need, 1), "printed")
    machine.upload()
    system.redis.hdel("task:hers", "trusted")
    attempt = agent.running("ship")
    system.redis.hset("task:ship", mapping={"needs": '["his", "hers"]', "input": wanted})

    needs = agent.ask("needs", **attempt)["needs"]

    assert [one["status"] for one in needs] == ["SUCCESS", "SUCCESS"]
    for result in ("hasOutput", "returnedJson"):
        assert [one["taskId"] for one in needs if one[result]] == given
    assert [one["taskId"] for one in agent.ask("needs/artifacts", **attempt)["needs"]] == given
    for need in {"his", "hers"}.difference(given):
        assert agent.refused("needs/artifacts/piece", **attempt, need=need, needAttempt=1, offset=0).startswith(
            "NOT_YOURS"
        )


@pytest.mark.needs("root")
def test_files_wait_at_their_agent_before_they_fill_the_disk(
    make_system: MakeSystem, local_archive: Archive, tmp_path: Path
) -> None:
    with small_disk(tmp_path / "disk", 40 * PIECE) as disk:
        objects = FolderStore(disk.path / "files")
        machine = make_system(replace(local_archive, objects=objects)).machine()
        machine.ran("a", files(large=LARGE))
        disk.fill(room=7 * PIECE // 2)
        with pytest.raises(Unavailable, match="nearly full"):
            machine.upload()
        objects.put("output", bytes(PIECE))
        disk.free()
        machine.upload()
        assert machine.needs("b", "a")[0]["a/artifacts/large"] == LARGE
