"""Open work in `dts status`, and in the commands that repair, resume or remove a job."""

import json
from pathlib import Path
from typing import Any

import pytest

from dts_tools.cli import open_retry
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.client.backend import ApiBackend
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long


@pytest.mark.usefixtures("nights")
def test_the_status_names_open_days_after_a_later_success(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    # No task-manager scans for problems here.
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    result = dts("status")
    assert f"The job pay has open work: pay#1 for {MONDAY}, pay#2 for {TUESDAY}" in result.stderr
    assert "No problems" not in result.stderr
    assert result.exit_code == ExitCode.OK
    assert json.loads(dts("status", "--json").stdout)["openWork"]["total"] == 1


def test_the_status_counts_jobs_beyond_its_lines(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    for number in range(101):
        nights.nightly(f"sync{number}")
        nights.fail(f"sync{number}", MONDAY)
    printed = dts("status").stderr
    assert printed.count("is failing") == printed.count("# open work") == 20
    assert "Also failing" not in printed
    assert "Further jobs with open work: 32" in printed


@pytest.mark.usefixtures("nights")
def test_removing_a_job_names_its_open_work(dts: Dts) -> None:
    assert f"stay listed: pay#1 {MONDAY}, pay#2 {TUESDAY}" in dts("job", "remove", "pay").stderr


def test_a_job_with_days_without_a_run_is_not_pruned(dts: Dts, backend: ApiBackend, tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    job = {"params": DAY, "schedule": NIGHTLY, "task": {"content": "./work"}}
    file.write_text(json.dumps({"jobId": "pay", **job}))
    nights = Nights(backend.redis)
    apply = ("apply", str(file), "--source", "git", "--prune")
    assert dts(*apply).exit_code == ExitCode.OK
    nights.miss("pay", MONDAY, TUESDAY)
    assert len(nights.undone()) == 2
    file.write_text(json.dumps({"jobId": "other", **job}))
    assert dts(*apply).exit_code == ExitCode.USAGE
    assert len(nights.undone()) == 2


def test_joining_a_repair_that_fails(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    def somebody_is_quicker(plan: Any) -> bool:
        StoreRepairs.on(nights.service).start_repair([work["key"] for work in plan["runs"]], False, "ann")
        return True

    def fail_meanwhile(*given: Any) -> Any:
        Repairer(nights.store).step()
        for task_id in nights.ready():
            nights.finish(task_id, ok=False)
        Repairer(nights.store).step()
        return wait(*given)

    wait = open_retry.wait_for_repair
    monkeypatch.setattr(open_retry, "agrees", somebody_is_quicker)
    monkeypatch.setattr(open_retry, "wait_for_repair", fail_meanwhile)
    printed = dts("retry", "--open", "--one-at-a-time", "--wait").stderr
    for part in ("at http", "goes on without --one-at-a-time", "dts logs 'pay#2'", "still open in 1 job"):
        assert part in printed


def test_waiting_for_a_repair_fails_with_its_follower(
    dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_the_follower(*given: Any) -> Any:
        for ok in (True, False):
            Repairer(nights.store).step()
            Followers(nights.store, "test").step()
            (task_id,) = nights.ready()
            nights.finish(task_id, ok=ok)
        Repairer(nights.store).step()
        return wait(*given)

    nights.nightly("load", params=DAY)
    nights.follower("mail", "load", {}, params=DAY)
    nights.fail("load", MONDAY)
    wait = open_retry.wait_for_repair
    monkeypatch.setattr(open_retry, "wait_for_repair", fail_the_follower)
    waited = dts("retry", "--open", "load", "--yes", "--wait")
    assert waited.exit_code == ExitCode.FAILED
    assert "The follower mail#1" in waited.stderr


def test_without_a_terminal_left_out_work_stays_open_and_is_closed_by_its_day(dts: Dts, nights: Nights) -> None:
    nights.leave_out("pay", "2026-06-04")
    resumed = dts("job", "resume", "pay")
    assert resumed.exit_code == ExitCode.OK
    assert "day=2026-06-04" in resumed.stdout
    assert "To run it: dts retry --open pay" in resumed.stderr
    assert "a run for 2026-06-04 (left out by the pause 'upgrade' of ann)" in dts("status").stderr

    assert dts("job", "close", "pay", "--day", "", "--note", "holiday").exit_code == ExitCode.USAGE
    dts("job", "close", "pay", "--day", "2026-06-04", "--note", "holiday")
    assert nights.owed() == [f"pay {MONDAY}", f"pay {TUESDAY}"]


@pytest.mark.parametrize(("answer", "still_open", "repairs"), [("run", 3, 1), ("close", 2, 0), ("", 3, 0)])
def test_a_resume_at_a_terminal_asks_once(
    dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch, *, answer: str, still_open: int, repairs: int
) -> None:
    monkeypatch.setattr("click.testing._NamedTextIOWrapper.isatty", lambda _: True, raising=False)
    nights.leave_out("pay", "2026-06-04")
    assert dts("job", "resume", "pay", stdin=f"{answer}\n").exit_code == ExitCode.OK
    assert len(nights.owed()) == still_open
    assert len(StoreRepairs.on(nights.service).repairs()) == repairs


def test_an_empty_option_is_refused(dts: Dts, nights: Nights) -> None:
    nights.leave_out("pay", "2026-06-04")
    for words in (
        ("job", "resume", "pay", "--pause", ""),
        ("agent", "unshare", "build1", "--with", ""),
    ):
        refused = dts(*words)
        assert (refused.exit_code, "is empty" in refused.stderr) == (ExitCode.USAGE, True), refused.stderr
    assert len(nights.pauses.pauses()["pauses"]) == 1


def test_the_status_has_one_line_for_an_ended_pause(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    nights.nightly("mail", params=DAY)
    nights.nightly("sync", params=DAY)
    for job_id in ("mail", "pay", "sync"):
        nights.leave_out(job_id, "2026-06-04")
        nights.pauses.resume_jobs([job_id], "", "bob")
    printed = dts("status").stderr
    assert "2 jobs have open work, left out by the pause 'upgrade' of ann: mail, sync" in printed
    assert printed.count("has open work") == printed.count("pay#1") == 1


def test_the_days_of_a_pause_are_listed_and_wait_for_its_end(
    dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    nights.nightly("mail", params=DAY)
    nights.leave_out("mail", MONDAY)

    assert "only after `dts job resume JOB`" in dts("status").stderr
    repair = dts("retry", "--open", "--yes")
    assert repair.exit_code == ExitCode.OK
    assert "its job is paused; repair it after the pause" in repair.stdout


@pytest.mark.usefixtures("nights")
def test_a_job_shows_its_kind(dts: Dts) -> None:
    assert "repair\tall" in dts("job", "get", "pay").stdout
