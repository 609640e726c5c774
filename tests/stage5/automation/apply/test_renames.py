"""`dts apply` does not lose the days of a job that is renamed or pruned."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from click.testing import Result
from jsonschema_rs import Draft7Validator

from common.domain.errors import AlreadyDone
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.apply.schema import file_schema
from stage5_ops.automation.jobs.console.filled_form import filled_form
from stage5_ops.base.store import waiting_steps
from stage5_ops.base.store.tasks import scan_tasks
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

__all__ = ["_api", "backend", "client", "dts"]

Apply = Callable[..., Result]
PLAIN: dict[str, Any] = {"params": DAY, "task": {"content": "./work"}}
PAY = {"jobId": "pay", "schedule": NIGHTLY, **PLAIN}
PAYOUT = PAY | {"jobId": "payout", "formerly": "pay"}


@pytest.fixture
def apply(dts: Dts, tmp_path: Path) -> Apply:
    def run(definitions: list[dict[str, Any]], *options: str, source: str = "git") -> Result:
        file = tmp_path / "jobs.json"
        file.write_text(json.dumps(definitions))
        return dts("apply", str(file), "--source", source, *options)

    return run


@pytest.fixture
def nights(backend: ApiBackend, apply: Apply) -> Nights:
    found = Nights(backend.redis)
    assert apply([PAY]).exit_code == ExitCode.OK
    found.finish(found.fire("pay", MONDAY))
    found.fail("pay", TUESDAY)
    return found


@pytest.mark.parametrize("options", [[], ["--prune"]])
def test_a_rename_removes_the_old_job_and_an_old_branch_is_refused(
    nights: Nights, apply: Apply, options: list[str]
) -> None:
    nights.pauses.pause_jobs(["pay"], "upgrade", "ann")
    assert "payout replaces the job pay" in apply([PAYOUT], "--dry-run", *options).output
    assert nights.jobs.job("pay")

    renamed = apply([PAYOUT], *options)

    assert renamed.exit_code == ExitCode.OK
    assert "no longer" not in renamed.output
    assert "stay listed" not in renamed.output
    assert json.loads(apply([PAYOUT], "--json", *options).stdout)["changes"] == []
    assert "pay was renamed to payout" in apply([PAY], *options).output
    assert nights.jobs.job("pay") is None
    assert [pause["jobs"] for pause in nights.pauses.pauses()["pauses"]] == [["payout"]]
    assert nights.undone() == [f"payout {TUESDAY} failed"]
    with pytest.raises(AlreadyDone):
        nights.run("payout", day=MONDAY)


def test_a_misspelled_old_id_is_refused_instead_of_leaving_two_payouts(nights: Nights, apply: Apply) -> None:
    refused = apply([PAYOUT | {"formerly": "pays"}])

    assert "there is no job pays. If you mean pay" in refused.output
    assert nights.jobs.job("payout") is None


def test_a_job_is_renamed_together_with_its_schedule_and_its_follower(nights: Nights, apply: Apply) -> None:
    def users(job_id: str) -> list[dict[str, Any]]:
        mail = {"jobId": "mail", "after": {"job": job_id, "params": SAME_DAY}, **PLAIN}
        return [mail, {"scheduleId": "nightly", "job": job_id, **NIGHTLY}]

    assert apply([PAY | {"schedule": None}, *users("pay")]).exit_code == ExitCode.OK
    unfinished = nights.fire("nightly", "2026-06-03")
    renamed = PAYOUT | {"schedule": None}
    assert apply([renamed, *users("pay")]).exit_code != ExitCode.OK

    assert apply([renamed, *users("payout")]).exit_code == ExitCode.OK

    nights.finish(unfinished)
    nights.finish(nights.follow())
    nights.finish(nights.fire("nightly", "2026-06-04"))
    nights.finish(nights.follow())
    followed = sorted(run["params"]["day"] for run in (nights.jobs.job("mail") or {})["runs"])
    assert followed == ["2026-06-03", "2026-06-04"]
    assert nights.undone() == [f"payout {TUESDAY} failed"]


@pytest.mark.usefixtures("nights")
def test_the_old_job_must_leave_the_files_and_belong_to_their_source(apply: Apply) -> None:
    assert "the files still define the job pay" in apply([PAY, PAYOUT]).output
    assert "only one can replace it" in apply([PAYOUT, PAYOUT | {"jobId": "wages"}]).output
    assert "To replace it, add --take-over" in apply([PAYOUT], source="other").output
    assert apply([PAYOUT], "--take-over", source="other").exit_code == ExitCode.OK


def test_a_job_with_days_is_not_pruned_but_can_be_removed(nights: Nights, apply: Apply, dts: Dts) -> None:
    other = PAY | {"jobId": "other"}
    for options in (["--dry-run"], []):
        refused = apply([other], "--prune", *options)
        assert refused.exit_code != ExitCode.OK
        assert "`formerly: pay`" in refused.output
        assert "`dts job remove pay`" in refused.output
    assert nights.jobs.job("other") is None

    assert f"the open days of pay stay listed: pay#2 {TUESDAY}" in dts("job", "remove", "pay").stderr

    assert apply([other], "--prune").exit_code == ExitCode.OK
    assert nights.undone() == [f"pay {TUESDAY} failed"]
    assert dts("job", "close", "pay", "--note", "not owed").exit_code == ExitCode.OK
    assert nights.undone() == []


def test_a_job_without_days_is_pruned_unless_it_is_paused(nights: Nights, apply: Apply, dts: Dts) -> None:
    sync = {"jobId": "sync", "task": {"content": "./sync"}, "schedule": NIGHTLY}
    apply([PAY, sync, PAY | {"jobId": "unused"}])
    nights.fail("sync", MONDAY)
    nights.pauses.pause_jobs(["sync"], "upgrade", "ann")

    assert "job sync can't be deleted: it has a pause" in apply([PAY], "--prune").output
    dts("job", "resume", "sync")
    assert apply([PAY], "--prune").exit_code == ExitCode.OK


def test_the_schema_the_api_and_the_editor_keep_the_field(nights: Nights, apply: Apply, dts: Dts) -> None:
    Draft7Validator(file_schema()).validate(PAYOUT)
    apply([PAYOUT])
    stored = nights.jobs.job("payout")

    assert stored
    assert json.loads(dts("job", "show", "payout", "--json").stdout)["formerly"] == "pay"
    assert "formerly" in str(filled_form(stored, lambda key, **values: f"{key} {values}"))  # type: ignore[arg-type]


def family(child_id: str, **more: str) -> list[dict[str, Any]]:
    """Return a job, and a parent whose second step starts it."""
    steps = {"first": PLAIN["task"], "then": {"job": child_id, "needs": ["first"]}}
    child = {"jobId": child_id, "workflow": {"tasks": {"go": PLAIN["task"]}}, **more}
    return [child, {"jobId": "parent", "workflow": {"tasks": steps}}]


@pytest.mark.parametrize("options", [[], ["--dry-run"]])
@pytest.mark.parametrize("files", [[], family("kid", formerly="child")])
def test_a_job_that_a_run_has_yet_to_start_is_neither_pruned_nor_renamed(
    backend: ApiBackend, apply: Apply, files: list[dict[str, Any]], options: list[str]
) -> None:
    apply([PAY, *family("child")])
    nights = Nights(backend.redis)
    nights.backend.run(f"{nights.run('parent')}.first")

    refused = apply([PAY, *files], "--prune", *options)

    assert "the run parent#1 still needs the job child" in refused.output
    assert nights.jobs.job("child")


def test_a_run_that_the_same_prune_cancels_does_not_keep_its_child_job(backend: ApiBackend, apply: Apply) -> None:
    apply([PAY, *family("child")])
    nights = Nights(backend.redis)
    nights.run("parent")

    assert "this cancels the runs of parent" in apply([PAY], "--prune").output
    assert nights.jobs.job("child") is None


def test_a_prune_reads_the_waiting_tasks_as_often_for_many_jobs_as_for_one(
    apply: Apply, monkeypatch: pytest.MonkeyPatch
) -> None:
    scans = Mock(wraps=scan_tasks)
    monkeypatch.setattr(waiting_steps, "scan_tasks", scans)

    def scans_to_prune(count: int) -> int:
        apply([PAY, *({"jobId": f"sync-{number}", "task": PLAIN["task"]} for number in range(count))])
        scans.reset_mock()
        assert apply([PAY], "--prune").exit_code == ExitCode.OK
        return scans.call_count

    assert scans_to_prune(1) == scans_to_prune(5) > 0
