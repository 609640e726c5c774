"""A step that reads the cut answer of a call fails, also among items and in a child run."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.stage5.agents.http.application import serving, whole
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

MIB = 1_048_576
READS = {"content": "wc -c < $TASK_NEEDS/get/output", "needs": ["get"]}
JOBS = """
jobs:
  cut-call:
    task: {http: {url: URL}, outputLimit: 1024}
  cut-inner:
    workflow:
      tasks:
        get: {job: cut-call}
        use: {content: 'wc -c < $TASK_NEEDS/get/output', needs: get}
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


def errors_of(site: Site, tasks: dict[str, Any]) -> list[str]:
    with site.client() as client:
        run = client.wait_for_workflow(client.submit_workflow(tasks), 120)
    return [task["error"] for task in run["tasks"] if task["status"] != "SUCCESS"]


def test_an_item_that_reads_a_cut_answer_fails(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/5000"}, "outputLimit": 1024}
    errors = errors_of(site, {"get": get, "use": READS | {"forEach": ["a"]}})
    assert "3,976 of its 5,000 bytes were cut" in " ".join(errors)


def test_an_answer_beyond_the_largest_limit_needs_another_way(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/{64 * MIB + 1}"}, "outputLimit": 1024}
    (error,) = errors_of(site, {"get": get, "use": READS})
    assert "can't exceed 64MiB, so download it with a command into $TASK_ARTIFACTS" in error


def test_a_cut_answer_in_a_step_with_a_job_fails_the_outer_run(site: Site, url: str, tmp_path: Path) -> None:
    file = tmp_path / "jobs.yaml"
    file.write_text(JOBS.replace("URL", f"{url}/5000"))
    site.server.succeeds("apply", file)
    with site.client() as client:
        run = client.wait_for_run(client.run_job("cut-outer"), 120)
    assert run.status == "FAILED"


def test_the_answers_of_items_do_not_reach_the_next_step_so_their_cut_is_harmless(site: Site, url: str) -> None:
    get = {"http": {"url": f"{url}/5000"}, "outputLimit": 1024, "forEach": ["a", "b"]}
    use = {"content": 'test "$(ls $TASK_NEEDS)" = get && test ! -s $TASK_NEEDS/get/output', "needs": ["get"]}
    assert errors_of(site, {"get": get, "use": use}) == []
