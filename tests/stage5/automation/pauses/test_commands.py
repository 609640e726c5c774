"""Pauses in the terminal."""

import json
import re
from collections.abc import Sequence
from pathlib import Path

import pytest

from common.domain.errors import Unanswered
from common.features.schedules.schedule import Schedule
from dts_tools.output.exit_codes import ExitCode
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY
from tests.stage5.automation.pauses.maintenance import FAR, OPS, Maintenance
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

__all__ = ["_api", "backend", "client", "dts"]


@pytest.fixture
def ops(backend: ApiBackend) -> Maintenance:
    found = Maintenance(backend.redis)
    found.nightly("sync")
    found.nightly("pay", after={"job": "sync"})
    found.put_flow("close", {"a": {"job": "pay"}})
    return found


def test_commands_show_a_pause_until_their_advice_ends_it(
    dts: Dts, ops: Maintenance, monkeypatch: pytest.MonkeyPatch
) -> None:
    # No task-manager scans for problems here.
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    assert "2 paused by" in dts("job", "pause", "pay", "close", "--reason", "database upgrade").stderr
    assert dts("job", "list").stdout.count("paused") == 2
    assert "database upgrade" in dts("job", "get", "pay").stdout
    for command in ("run pay", "run close", "schedule run pay", "schedule resume pay", "status"):
        assert dts(*command.split()).stderr.count(": database upgrade") == 1, command
    assert json.loads(dts("status", "--json").stdout)["pauses"][0]["jobs"] == ["close", "pay"]
    status = dts("status").stderr
    assert "No problems" not in status
    advice = status.partition("  dts ")[2].partition("#")[0].split()
    assert "has ended for close, pay" in dts(*advice).stderr
    assert dts(*advice).exit_code == ExitCode.NOT_FOUND
    assert dts("job", "pause", "typo", "--reason", "x").exit_code == 2
    assert ops.listed() == []


def test_pausing_a_schedule_names_what_still_starts_its_job(dts: Dts, ops: Maintenance) -> None:
    ops.service.put_schedule("extra", Schedule.of({**NIGHTLY, "job": "pay"}), OPS)
    printed = dts("schedule", "pause", "pay").stderr
    for part in ("the schedule extra", "the end of sync", "a step of close", "dts job pause close pay --reason"):
        assert part in printed
    ops.pause("close", "pay")
    assert "warning" not in dts("schedule", "pause", "pay").stderr


@pytest.mark.usefixtures("midday")
def test_a_schedule_shows_no_time_that_a_pause_skips(dts: Dts, ops: Maintenance) -> None:
    ops.service.put_schedule("extra", Schedule.of({**NIGHTLY, "job": "pay"}), OPS)
    times = [time["utc"] for time in json.loads(dts("schedule", "get", "sync", "--json").stdout)["next"]]
    ops.pause("pay")
    ops.pause("sync", reason="move", starts_at=times[1], ends_at=times[2])
    listed = dts("schedule", "list")
    assert [line.split()[1] == "paused" for line in listed.stdout.splitlines()] == [True, True, False]
    assert "extra and 1 more: paused by ops: database upgrade" in listed.stderr
    assert "paused by ops: database upgrade" in dts("schedule", "get", "extra").stdout
    assert "Next time: paused" in dts("schedule", "resume", "extra").stderr
    planned = dts("schedule", "get", "sync").stdout
    assert [f"{time}  " in planned for time in times[1:3]] == [False, True]
    assert json.loads(dts("schedule", "get", "pay", "--json").stdout)["next"]


def test_status_counts_paused_schedules(dts: Dts, ops: Maintenance, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    ops.nightly("over", schedule={**NIGHTLY, "paused": "2020-01-01T00:00Z"})
    assert "No problems" in dts("status").stderr
    ops.nightly("pay", schedule={**NIGHTLY, "paused": True})
    ops.service.pause_schedule("sync", OPS, FAR, "new disks")
    notes = dts("status").stderr
    assert notes.startswith(f"The system itself works.\n1 schedule paused by ops until {FAR}: new disks\n")
    assert "1 schedule is paused: pay." in notes


def test_replacing_a_paused_schedule_warns_that_its_pause_ends(dts: Dts, ops: Maintenance, tmp_path: Path) -> None:
    file = tmp_path / "backup.json"
    apply = ("apply", str(file), "--source", "git", "--prune")
    work = {"task": {"content": "./backup"}}
    file.write_text(json.dumps({"scheduleId": "backup", **NIGHTLY, **work}))
    assert dts(*apply).exit_code == 0
    ops.service.put_schedule("close", Schedule.of({**NIGHTLY, **work}), OPS)
    ops.pause("backup", "close")
    warning = "backup: no longer paused by ops: database upgrade"
    for new in ({"jobId": "backup", "schedule": NIGHTLY, **work}, {"scheduleId": "backup", **NIGHTLY, "job": "pay"}):
        file.write_text(json.dumps(new))
        assert warning in dts(*apply, "--dry-run").output
    # The job `close` keeps the pause of the schedule with its id.
    assert warning in dts("schedule", "remove", "backup", "close").stderr


def test_a_job_shows_no_next_time_inside_a_planned_pause(dts: Dts, ops: Maintenance) -> None:
    for job_id in ("pay", "sync"):
        ops.nightly(job_id, schedule={**NIGHTLY, "from": FAR})
    ops.pause("pay", starts_at=FAR)
    ops.pause("sync", starts_at=FAR, ends_at="2099-01-01T02:00Z")
    rows = [line.split("\t") for line in dts("job", "list", "--containing", "./work").stdout.splitlines()]
    assert {row[0]: row[3] for row in rows} == {"pay": "paused", "sync": "2099-01-01T02:00:00Z"}


def test_refusals_lead_to_the_command_that_pauses(dts: Dts, ops: Maintenance) -> None:
    assert "`dts job pause`" in dts("schedule", "pause", "close").stderr
    assert "$(dts job list" in dts("job", "pause", "p*", "--reason", "x").stderr
    assert ops.listed() == []


def test_an_apply_names_the_pause_of_a_changed_or_renamed_job(dts: Dts, ops: Maintenance, tmp_path: Path) -> None:
    def apply(job_id: str, command: str) -> str:
        file = tmp_path / "job.json"
        file.write_text(json.dumps({"jobId": job_id, "schedule": NIGHTLY, "task": {"content": command}}))
        return dts("apply", str(file), "--source", "git", "--prune").output

    assert "; next " in apply("dump", "./old")
    ops.pause("dump")
    changed = apply("dump", "./new")
    assert "dump: still paused by ops: database upgrade" in changed
    assert "; next " not in changed
    assert "job dump can't be deleted: it has a pause" in apply("export", "./new")


def apply_jobs(dts: Dts, folder: Path, job_ids: Sequence[str], *options: str, source: str = "git") -> list[str]:
    """Apply nightly jobs with these ids, and return the warnings about pauses."""
    file = folder / "jobs.json"
    file.write_text(json.dumps([{"jobId": name, "schedule": NIGHTLY, "task": {"content": "true"}} for name in job_ids]))
    result = json.loads(dts("apply", str(file), "--source", source, "--json", *options).stdout)
    return [warning for warning in result["warnings"] if "pause" in warning]


def test_an_apply_names_each_paused_job_that_its_files_no_longer_have(
    dts: Dts, ops: Maintenance, tmp_path: Path
) -> None:
    paused = [f"dump{number}" for number in range(7)]
    apply_jobs(dts, tmp_path, [*paused, "active"])
    apply_jobs(dts, tmp_path, ["foreign"], source="other")
    ops.pause(*paused, "foreign", "sync")
    for options in (["--dry-run"], []):
        (warning,) = apply_jobs(dts, tmp_path, ["export"], *options)
        assert warning.startswith(f"{', '.join(paused)}: no longer in the files, and paused by ops: database upgrade.")
    assert warning in dts("apply", str(tmp_path / "jobs.json"), "--source", "git").stderr
    dts("job", "pause", "export", "--reason", "TEXT")
    assert ["export"] in ops.listed()


@pytest.mark.usefixtures("ops")
def test_an_apply_names_a_removed_job_whose_schedule_is_paused(dts: Dts, tmp_path: Path) -> None:
    apply_jobs(dts, tmp_path, ["dump"])
    dts("schedule", "pause", "dump")
    (warning,) = apply_jobs(dts, tmp_path, ["export"])
    assert warning.startswith("dump: no longer in the files, and the schedule was paused.")
    pruned = dts("apply", str(tmp_path / "jobs.json"), "--source", "git", "--prune")
    assert "job dump can't be deleted: it has a pause" in pruned.output


def test_a_run_by_hand_keeps_its_warning(dts: Dts, ops: Maintenance) -> None:
    ops.pause("pay", "close")
    for job_id, count in (("pay", 1), ("close", 1), ("sync", 0)):
        dts("run", job_id)
        assert dts("get", f"{job_id}#1", "--json").stdout.count("while its job was paused") == count


def test_a_retry_warns_of_the_pause(dts: Dts, ops: Maintenance) -> None:
    ops.fail("sync", MONDAY)
    ops.pause("sync")
    assert dts("retry", "sync#1").stderr.count("although the job is paused by ops: database upgrade") == 1


def test_a_plan_without_an_answer_has_done_nothing(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    def lose_answer(*_: object, **__: object) -> None:
        raise Unanswered("no answer")

    monkeypatch.setattr("stage5_ops.automation.repairs.planning.Planner.plan", lose_answer)
    monkeypatch.setattr("dts_client.http.rest_of", lambda *_: 0)
    failed = dts("retry", "--open", "--yes")
    assert failed.exit_code == ExitCode.UNREACHABLE
    assert "carried out" not in failed.stderr


def test_a_resume_offers_the_failures_from_before_the_pause(dts: Dts, ops: Maintenance) -> None:
    for job_id in ("pay", "sync"):
        ops.nightly(job_id, params=DAY)
    ops.fail("sync", MONDAY)
    ops.pause("pay", "sync")
    ops.fire("pay", TUESDAY)
    printed = dts("job", "resume", "pay", "sync").output
    assert printed.index(f"sync#1 day={MONDAY}") < printed.index(f"pay day={TUESDAY}")
    assert printed.endswith("dts retry --open pay sync --one-at-a-time\n")


@pytest.mark.usefixtures("ops")
def test_the_audit_log_has_the_reason_of_a_pause(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    dts("job", "pause", "pay", "--reason", "retired")
    audit = ("audit", "--verb", "job.pause")
    assert json.loads(dts(*audit, "--json").stdout)["entries"][0]["reason"] == "retired"
    assert dts(*audit).stdout.count("\t") == 7, "scripts count on these columns"
    monkeypatch.setattr("dts_tools.cli.views.audit.on_terminal", lambda: True)
    assert "reason: retired" in dts(*audit).stdout


def test_an_apply_that_renames_a_paused_job_promises_no_next_time(dts: Dts, ops: Maintenance, tmp_path: Path) -> None:
    apply_jobs(dts, tmp_path, ["dump"])
    dts("schedule", "pause", "dump", "--reason", "new disks")
    file = tmp_path / "jobs.json"
    file.write_text(
        json.dumps({"jobId": "export", "formerly": "dump", "schedule": NIGHTLY, "task": {"content": "true"}})
    )

    output = dts("apply", str(file), "--source", "git").output
    assert "; next " not in output
    assert re.search("export: still paused by .*: new disks", output)
    assert [pause["schedules"] for pause in ops.pauses.pauses()["pauses"]] == [["export"]]
