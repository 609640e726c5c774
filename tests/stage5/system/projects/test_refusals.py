"""Requests that would overwrite the work of somebody else, or cross the border of a project."""

from typing import Any

import pytest

from common.domain.errors import NeedsAdmin, NeedsProject
from common.domain.task import Submission
from stage5_ops.automation.apply.applying import Applying
from stage5_ops.automation.apply.operations import StoreApply
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import JobStore
from tests.stage5.console.conftest import ConsoleBackend
from tests.stage5.projects import add_projects, member
from tests.stage5.system.projects.conftest import Server, job, refusal


def test_an_apply_is_refused_while_other_files_of_its_source_are_applied(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.automation.apply.operations.LOCK_SECONDS", 60)
    StoreApply.on(server.service).lock_apply("other", {"source": "ops", "paths": "null", "digest": "d", "by": "bob"})

    assert "bob is applying other files" in refusal(server.admin, job("dump"))
    assert not JobStore(server.store).ids()


def test_an_apply_that_has_lost_its_lock_changes_nothing(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    carry_out = Applying._carry_out

    def without_lock(applying: Applying, plan: Any) -> None:
        StoreApply.on(server.service).unlock_apply(applying._id)
        carry_out(applying, plan)

    monkeypatch.setattr(Applying, "_carry_out", without_lock)

    assert "its lock expired. 0 of 1 changes" in refusal(server.admin, job("dump"))
    assert not JobStore(server.store).ids()


def test_one_request_submits_to_one_project(backend: ConsoleBackend) -> None:
    add_projects(backend.store, "billing", "shop")
    tasks = [Submission.of(content="date", project=project) for project in ("billing", "shop")]
    with pytest.raises(NeedsProject, match="a batch belongs to one project"):
        member(backend.service, billing="admin", shop="operator").submit_all(tasks, "ann")
    assert not backend.store.redis.exists(backend.keys.all_tasks)


def test_a_viewer_of_a_project_stores_no_job_there(backend: ConsoleBackend) -> None:
    add_projects(backend.store, "billing", "shop")
    jobs = StoreJobs.on(member(backend.service, billing="admin", shop="viewer"))
    with pytest.raises(NeedsAdmin, match=r"operator.*shop"):
        jobs.put_job("shop-a", Job.of({"task": {"content": "date"}}), "ann", admin=True)
    assert not JobStore(backend.store).ids()
