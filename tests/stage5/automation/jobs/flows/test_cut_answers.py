"""A run warns if a step needs a call whose answer was cut, whatever that step does."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.stage5.agents.http.application import serving, whole
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

MIB = 1_048_576
WAITS = {"content": "true", "needs": ["get"]}
NEXT_STEPS = {
    "command": WAITS,
    "function": {"type": "CALL", "content": "os:getcwd", "needs": ["get"]},
    "items": WAITS | {"forEach": ["a"]},
}
JOBS = """
jobs:
  cut-call:
    task: {http: {url: URL}, outputLimit: 1024}
  cut-inner:
    workflow:
      tasks:
        get: {job: cut-call}
        use: {content: 'true', needs: get}
  cut-outer:
    workflow:
      tasks:
        inner: {job: cut-inner}
"""


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    """The address of an application that answers /N with N bytes."""
    with serving() as app:
        app.respond = lambda request: [whole(b"x" * int(request.line.rpartition("/")[2]))]
        yield app.url


def warnings_of(site: Site, tasks: dict[str, Any]) -> list[str]:
    with site.client() as client:
        run = client.wait_for_workflow(client.submit_workflow(tasks), 120)
    assert run["status"] == "SUCCESS"
    return [warning["message"] for warning in run.get("warnings", ())]


@pytest.mark.parametrize("step", NEXT_STEPS)
def test_any_step_that_needs_a_cut_answer_warns(step: str, site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/5000"}, "outputLimit": 1024}
    (warning,) = warnings_of(site, {"get": get, "use": NEXT_STEPS[step]})
    assert "3,976 of the answer's 5,000 bytes were cut" in warning


def test_the_limit_that_the_warning_names_is_enough(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/{10 * MIB}"}}
    (warning,) = warnings_of(site, {"get": get, "use": WAITS})
    assert "`outputLimit: 10MiB`" in warning
    assert warnings_of(site, {"get": get | {"outputLimit": "10MiB"}, "use": WAITS}) == []


def test_an_answer_beyond_the_largest_limit_needs_another_way(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/{64 * MIB + 1}"}, "outputLimit": 1024}
    (warning,) = warnings_of(site, {"get": get, "use": WAITS})
    assert "can't exceed 64MiB. Download it with a command into $TASK_ARTIFACTS" in warning


def test_a_loud_build_and_a_call_that_nothing_needs_do_not_warn(site: Site, url: str) -> None:
    build = {"content": "seq 5000", "outputLimit": 1024}
    alone = {"http": {"url": f"{url}/5000"}, "outputLimit": 1024}
    assert warnings_of(site, {"get": build, "use": WAITS, "alone": alone}) == []


def test_a_cut_answer_in_a_step_with_a_job_warns_on_the_outer_run(site: Site, url: str, tmp_path: Path) -> None:
    file = tmp_path / "jobs.yaml"
    file.write_text(JOBS.replace("URL", f"{url}/5000"))
    site.server.succeeds("apply", file)
    with site.client() as client:
        run = client.wait_for_run(client.run_job("cut-outer"), 120)
    assert run.status == "SUCCESS"
    assert "`outputLimit: 1MiB`" in site.dts("get", run.run_id).stderr


def test_calls_for_each_item_warn_of_the_cut_answer_that_they_need(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/5000"}, "outputLimit": 1024}
    each = {"http": {"url": f"{url}/1"}, "forEach": ["a"], "needs": ["get"]}
    (warning,) = warnings_of(site, {"get": get, "each": each})
    assert "`outputLimit: 1MiB`" in warning


def test_the_answers_of_items_do_not_reach_the_next_step_so_their_cut_is_harmless(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/5000"}, "outputLimit": 1024, "forEach": ["a", "b"]}
    use = {"content": 'test "$(ls $TASK_NEEDS)" = get && test ! -s $TASK_NEEDS/get/output', "needs": ["get"]}
    assert warnings_of(site, {"get": get, "use": use}) == []
