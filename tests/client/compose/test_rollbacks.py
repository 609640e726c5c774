"""Steps with `undoes`, in the test mode and on a real server."""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, TaskFailed, submittable
from dts_client.errors import InvalidTask
from dts_client.fields import job_document, workflow_document
from dts_client.testing import LocalTasks
from tests.client.compose import release
from tests.client.compose.manual import ROOT
from tests.client.compose.shop import numbers, scale
from tests.stage5.agents.joined.servers import Site
from tests.support.archives import local_variables

pytestmark = pytest.mark.filterwarnings("error::dts_client.errors.MistakeWarning")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with Site(tmp_path_factory.mktemp("site"), local_variables(tmp_path_factory.mktemp("archive"))) as started:
        agent = started.start().join("app1", env={"PYTHONPATH": str(ROOT), "DTS_PYTHON": sys.executable})
        yield started
        agent.stop()


@pytest.fixture(params=["local", pytest.param("server", marks=pytest.mark.long)])
def dts(request: pytest.FixtureRequest) -> Iterator[Client]:
    if request.param == "local":
        with LocalTasks():
            yield Client()
    else:
        with request.getfixturevalue("site").client() as client:
            yield client


def test_the_release_of_the_manual_succeeds_without_a_rollback(dts: Client, tmp_path: Path) -> None:
    submitted = release.run_example(tmp_path, dts)["release"]
    assert submitted.get() == "install done"
    assert (tmp_path / "log").read_text().split() == ["migrate", "install"]


@pytest.mark.parametrize(
    ("broken", "ran"), [("install", "migrate install uninstall revert"), ("migrate", "migrate revert")]
)
def test_the_release_of_the_manual_is_undone_in_reverse(dts: Client, tmp_path: Path, broken: str, ran: str) -> None:
    (tmp_path / f"broken-{broken}").touch()
    with pytest.raises(TaskFailed, match=f"{broken} is broken") as failed:
        release.run_example(tmp_path, dts)
    dts.wait_for_workflow(failed.value.task_id.rpartition(".")[0], timeout=60)
    assert (tmp_path / "log").read_text().split() == ran.split()


def test_a_clean_up_with_undoes_returns_its_own_result(dts: Client, tmp_path: Path) -> None:
    (tmp_path / "broken-install").touch()
    task = submittable(client=dts)
    up = task(release.migrate).step(str(tmp_path))
    work = task(release.install).step(str(tmp_path), "1").after(up)
    down = task(release.revert).step(str(tmp_path)).options(when="always", undoes=up).after(work)
    assert down.submit().get(60) == "revert done"


@pytest.mark.parametrize(
    ("broken", "ran"),
    [("install", "migrate install uninstall revert"), ("install uninstall", "migrate install uninstall")],
)
def test_a_step_brings_its_rollbacks_along(dts: Client, tmp_path: Path, broken: str, ran: str) -> None:
    for name in broken.split():
        (tmp_path / f"broken-{name}").touch()
    task = submittable(client=dts)
    migration = task(release.migrate).step(str(tmp_path))
    deploy = task(release.install).step(str(tmp_path), "1").after(migration)
    task(release.revert).step(str(tmp_path)).options(when="failure").options(undoes=migration)
    task(release.uninstall).step(str(tmp_path)).options(when="failure", undoes=deploy).options(timeout=60)
    submitted = deploy.submit()
    dts.wait(f"{submitted.workflow}.revert", timeout=60)
    assert (tmp_path / "log").read_text().split() == ran.split()


def test_a_clean_up_is_skipped_if_its_set_up_never_began(dts: Client, tmp_path: Path) -> None:
    (tmp_path / "broken-migrate").touch()
    task = submittable(client=dts)
    up = task(release.install).step(str(tmp_path), "1").after(task(release.migrate).step(str(tmp_path)))
    down = task(release.uninstall).step(str(tmp_path)).options(when="always", undoes=up)
    with pytest.raises(TaskFailed, match="migrate is broken"):
        down.submit().get(60)
    assert (tmp_path / "log").read_text().split() == ["migrate"]


def test_undoes_survives_other_options_until_none_removes_it() -> None:
    deploy = scale.map([1])
    back = numbers.step(1).options(undoes=[deploy, deploy]).options(when="failure")
    sent = workflow_document({"tasks": back})["tasks"]["numbers"]
    assert sent["undoes"] == ["scale"]
    assert "needs" not in sent
    plain = numbers.step(1).options(undoes=[scale.step(1)]).options(undoes=None)
    assert list(workflow_document({"tasks": plain})["tasks"]) == ["numbers"]


@pytest.mark.parametrize("undoes", ["scale", ["scale"], scale, [None]], ids=range(4))
def test_undoes_takes_only_steps(undoes: Any) -> None:
    with pytest.raises(InvalidTask, match=r"numbers: undoes takes steps, not .* write undoes=\[deploy\]"):
        numbers.step(1).options(when="failure", undoes=undoes)


def test_undoes_needs_when_and_a_workflow_and_a_step() -> None:
    back = numbers.step(1).options(undoes=scale.step(1))
    with pytest.raises(InvalidTask, match='Add when="failure" for a rollback, or when="always"'):
        workflow_document({"tasks": back})
    with pytest.raises(InvalidTask, match="this step is a workflow"):
        job_document({"task": back})
    misplaced: Any = {"undoes": "scale"}
    with pytest.raises(InvalidTask, match=r"Only a step can undo another. Write .step\(...\).options"):
        submittable(**misplaced)(release.revert)
