"""The removal of a job cancels all its waiting runs, and neither cancels nor breaks a run that has started."""

from collections.abc import Sequence
from itertools import pairwise
from typing import Any

import pytest

from common.domain.errors import InvalidJob
from common.domain.status import Status
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.unfinished import actual_removal
from stage5_ops.base.runs import RunRef
from tests.stage5.automation.jobs.flows.stepped import ROOT, Flows, workflow

pytestmark = pytest.mark.long

STEPS = workflow({"a": {}, "b": {"needs": "a"}, "tidy": {"needs": "b", "when": "always"}})


@pytest.mark.parametrize(
    ("work", "suffixes"), [({"task": {"content": "./export"}}, [""]), ({"workflow": STEPS}, [".a", ".b", ".tidy"])]
)
def test_a_run_that_starts_after_it_was_listed_continues(
    flows: Flows, monkeypatch: pytest.MonkeyPatch, work: dict[str, Any], suffixes: list[str]
) -> None:
    flows.put_job({"jobId": "export", **work})
    quick, waiting = flows.run("export"), flows.run("export")
    flows.settle()
    preview = flows.jobs.preview_delete_job("export")
    cancel = JobStore.cancel_unstarted

    def start_and_cancel(store: JobStore, runs: Sequence[RunRef], by: str) -> None:
        if quick in [run.id for run in runs]:
            flows.backend.run(quick + suffixes[0])
        cancel(store, runs, by)

    monkeypatch.setattr(JobStore, "cancel_unstarted", start_and_cancel)
    flows.jobs.delete_job("export", ROOT)

    first, *later = (flows.task(quick + suffix) for suffix in suffixes)
    assert (first.status, first.cancel_requested) == (Status.RUNNING, False)
    assert all(step.status is Status.PENDING for step in later)
    assert {flows.task(waiting + suffix).status for suffix in suffixes} == {Status.CANCELLED}
    removal = actual_removal(flows.jobs, "export", preview)
    assert [RunRef.of(run).id for run in removal["cancelledRuns"]] == [waiting]
    assert [RunRef.of(run).id for run in removal["continuingRuns"]] == [quick]


def test_a_waiting_retry_is_cancelled_and_keeps_its_clean_up(flows: Flows) -> None:
    flows.put_job({"jobId": "export", "workflow": STEPS})
    run = flows.run("export")
    flows.finish(f"{run}.a", ok=False)
    flows.finish_all()
    flows.service.retry_workflow(run, ROOT)

    flows.jobs.delete_job("export", ROOT)

    assert flows.task(f"{run}.a").status is Status.CANCELLED
    assert flows.ready() == [f"{run}.tidy"]


@pytest.mark.parametrize("ids", [["old", "new"], ["old", "middle", "new"], ["new", "old", "new"]])
def test_the_runs_from_before_a_rename_are_cancelled(flows: Flows, ids: list[str]) -> None:
    runs = []
    for former, job_id in pairwise([None, *ids]):
        flows.put_job({"jobId": job_id, "formerly": former, "task": {"content": "./export"}})
        runs.append(flows.run(job_id))

    preview = flows.jobs.preview_delete_job("new")
    flows.jobs.delete_job("new", ROOT)

    assert sorted(RunRef.of(run).id for run in preview["cancelledRuns"]) == sorted(runs)
    assert {flows.task(run).status for run in runs} == {Status.CANCELLED}


def test_another_job_with_the_former_id_keeps_its_runs(flows: Flows) -> None:
    flows.put_job({"jobId": "old", "workflow": STEPS})
    flows.put_job({"jobId": "new", "formerly": "old", "workflow": STEPS})
    flows.put_job({"jobId": "new", "workflow": STEPS})
    flows.put_job({"jobId": "old", "workflow": STEPS})
    run = flows.run("old")

    flows.jobs.delete_job("new", ROOT)

    assert flows.ready() == [f"{run}.a"]


def test_a_job_stays_until_a_run_has_started_it_at_any_depth(flows: Flows) -> None:
    flows.put_flow("inner", {"go": {}})
    flows.put_flow("child", {"go": {"job": "inner"}})
    flows.put_flow("parent", {"first": {}, "then": {"job": "child", "needs": "first"}})
    run = flows.run("parent")
    flows.put_flow("child", {"go": {}})

    with pytest.raises(InvalidJob, match="the run parent#1 still needs the job inner"):
        flows.jobs.delete_job("inner", ROOT)
    with pytest.raises(InvalidJob, match="the run parent#1 still needs the job inner"):
        flows.put_job({"jobId": "renamed", "formerly": "inner", "workflow": STEPS})

    flows.finish(f"{run}.first")
    flows.jobs.delete_job("inner", ROOT)
    flows.finish_all()
    assert flows.task(f"{run}.then").status is Status.SUCCESS
