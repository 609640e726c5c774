"""Pages show the commit of a revision, and say when a retry would run an older one."""

import pytest

from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import JobStore, Writer
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, play, put
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows
from tests.stage5.console.conftest import Browser, ConsoleBackend

pytestmark = pytest.mark.long


def test_only_a_failed_run_of_an_older_revision_has_the_note(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "plain", PLAIN)
    good, old = play(backend, "plain", "+-")
    put(backend, "plain", PLAIN | {"description": "mended"})
    (new,) = play(backend, "plain", "-")
    assert "revision 1; the newest is 2" in browser.get(f"/tasks/{old}").text
    assert not any("the newest is" in browser.get(f"/tasks/{run}").text for run in (good, new))


def test_the_commit_is_beside_the_revision(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "other", PLAIN)
    JobStore(backend.store).put("plain", Job.of(PLAIN), Writer("ada", commit=f"{'ab' * 20}-dirty"))
    (run,) = play(backend, "plain", "+")
    for page in (f"/tasks/{run}", "/jobs/plain", "/jobs/plain/definition"):
        assert "commit abababab with uncommitted changes" in browser.get(page).text, page


def test_a_workflow_names_the_older_revision_of_a_step(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "plain", PLAIN)
    put(backend, "outer", {"workflow": {"tasks": {"a": {"job": "plain"}}}})
    run = StoreJobs.on(backend.service).run_job("outer", {}, "ada")["workflowId"]
    backend.service.cancel([f"{run}.a"], "ada")
    put(backend, "plain", PLAIN | {"description": "mended"})
    assert "plain runs revision 1; the newest is 2" in browser.get(f"/workflows/{run}").text


def test_a_request_for_approval_has_the_commit(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "other", PLAIN)
    job = Job.of({"workflow": {"tasks": {"a": {"content": "date", "approval": True}}}})
    JobStore(backend.store).put("asks", job, Writer("ada", admin=True, commit="ab" * 20))
    run = StoreJobs.on(backend.service).run_job("asks", {}, "ada")["workflowId"]
    assert "commit abababab<" in browser.get(f"/approvals/{run}.a").text


def test_a_newer_rollout_is_named_before_the_retry_and_to_its_approver(
    browser: Browser, backend: ConsoleBackend
) -> None:
    flows = Flows(backend.store.redis)
    flows.put_flow("release", {"deploy": {"onEach": ["agent-1"], "approval": True}})
    runs, note = [], "the newer run release#2 has reached"
    for ok in (False, True, False):
        runs.append(run := flows.run("release"))
        flows.settle()
        flows.approvals.approve_task(f"{run}.deploy.0", BOB)
        flows.finish(f"{run}.deploy.0", ok=ok)
    assert [note in browser.get(f"/workflows/{run}").text for run in runs] == [True, False, False]
    flows.service.retry_workflow(runs[0], ANN)
    flows.settle()
    assert "the newer run release#3 has reached" in browser.get(f"/approvals/{runs[0]}.deploy.0").text


def test_the_retry_button_says_that_a_rollback_awaits_approval(browser: Browser, backend: ConsoleBackend) -> None:
    flows = Flows(backend.store.redis)
    flows.put_flow("release", {"deploy": {}, "undo": {"needs": "deploy", "when": "failure", "approval": True}})
    run = flows.run("release")
    flows.finish(f"{run}.deploy", ok=False)
    browser.post(f"/workflows/{run}/retry")
    assert "a rollback or clean-up waits for an approval" in browser.get(f"/workflows/{run}").text
