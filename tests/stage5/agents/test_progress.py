"""Progress with a real server and real agents."""

from pathlib import Path
from typing import Any

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

COUNTS = 'last=$(cut -d/ -f1 "$TASK_PROGRESS" || true); echo "$((last + 1))/4 <b>" > "$TASK_PROGRESS"; test "$last" = 1'


def test_a_silent_task_shows_its_progress_and_goes_on_after_its_machine_is_lost(own_site: Site) -> None:
    example = (ROOT / "docs/progress.md").read_text().split("```sh\n")[1].split("```")[0]
    work = "if [ $DTS_AGENT = second ]; then echo $order; "
    work += "elif [ $order = 31 ]; then sleep 600; fi"
    first = own_site.join("first")
    with own_site.client() as client:
        task = client.submit(example.replace('import-order "$order"', work) + "seq 200 > $TASK_ARTIFACTS/rows")
        until(lambda: str(client.task(task).progress) == "30/200 orders", within=60)
        assert "progress\t30/200 orders\n" in own_site.dts("get", task.task_id).stdout
        first.kill()
        own_site.end_lease(first)
        own_site.join("second")
        assert str(client.wait(task, 60).progress) == "200/200 orders"
        assert client.log(task).split() == [str(order) for order in range(31, 201)]
        assert [warning.kind for warning in client.task(task).warnings] == ["restarted"]
        assert client.task(task).status == "SUCCESS"


def test_a_task_fails_if_it_goes_on_without_the_artifacts_of_a_lost_machine(own_site: Site) -> None:
    first = own_site.join("first")
    half = 'test -e "$TASK_PROGRESS" || { seq 30 > $TASK_ARTIFACTS/rows; echo 30/60 > "$TASK_PROGRESS"; sleep 600; }'
    with own_site.client() as client:
        task = client.submit(half)
        until(lambda: str(client.task(task).progress) == "30/60", within=60)
        first.kill()
        own_site.end_lease(first)
        own_site.join("second")
        ended = client.wait(task, 60)
    assert (ended.status, "without the files" in ended.result.error) == ("FAILED", True)


SHOWS_A_BAR = 'echo row > $TASK_ARTIFACTS/rows; echo 1/1 > "$TASK_PROGRESS"; test $TASK_ATTEMPT != 1'


@pytest.mark.parametrize(
    ("content", "status"),
    [
        (f"echo row >> $TASK_ARTIFACTS/rows; {COUNTS}", "FAILED"),
        (f"test -e $TASK_PROGRESS || echo row > $TASK_ARTIFACTS/rows; {COUNTS}", "FAILED"),
        (f"{COUNTS} && echo all > $TASK_ARTIFACTS/rows", "SUCCESS"),
        ("echo all > $TASK_ARTIFACTS/rows; test $TASK_ATTEMPT != 1", "SUCCESS"),
        (SHOWS_A_BAR, "SUCCESS"),
    ],
)
def test_a_step_fails_if_it_resumes_without_its_artifacts(
    site: Site, tmp_path: Path, content: str, status: str
) -> None:
    ledger = tmp_path / "ledger"
    tasks = {
        "a": {"content": f"echo a >> {ledger}; {content}", "retries": 3, "retryDelay": 0},
        "b": {"content": f"echo b >> {ledger}", "needs": "a"},
    }
    with site.client() as client:
        client.put_job("rows", workflow={"tasks": tasks})
        run = client.wait_for_workflow(client.run_job("rows").run_id, 60)
    assert (run["status"], run.get("warnings", [])) == (status, [])
    assert ledger.read_text().split() == (["a", "a", "b"] if status == "SUCCESS" else ["a", "a"])


@pytest.mark.needs("root", "bwrap", "user namespaces")
def test_it_resumes_as_another_user_in_a_sandbox_and_in_a_worker(own_site: Site) -> None:
    agent = own_site.join("box", env={"DTS_USERS": "", "DTS_TASK_USER": "nobody", "DTS_PYTHON": "/usr/bin/python3"})
    call = {"content": "subprocess:check_call", "type": "CALL", "args": [["sh", "-c", COUNTS]]}
    kinds: list[dict[str, Any]] = [{}, {"sandbox": True}, {**call, "reuse": True}, {**call, "sandbox": True}]
    with own_site.client() as client:
        for fields in kinds:
            task = client.run(**{"content": COUNTS, "retries": 1, "retry_delay": 0, **fields})
            assert (task.status, str(task.progress)) == ("SUCCESS", "2/4 <b>"), task.result
    agent.stop()


def test_a_value_with_a_secret_is_neither_stored_nor_handed_back(site: Site) -> None:
    site.server.succeeds("secret", "set", "cursor", "--job", "paging", given="the key of the shop")
    content = 'test -e "$TASK_PROGRESS" && exit 2; echo "1/2 $KEY" > "$TASK_PROGRESS"; exit 1'
    with site.client() as client:
        client.put_job("paging", task={"content": content, "secrets": {"KEY": "cursor"}, "retries": 1, "retryDelay": 0})
        task = client.wait(client.run_job("paging").run_id, 60)
    assert task.result
    assert (task.result.exit_code, task.progress) == (1, None)
    assert "contains a secret" in task.warnings[0].message


def test_a_retry_by_hand_of_items_and_child_runs_begins_afresh_and_says_so(site: Site) -> None:
    with site.client() as client:
        client.put_job("counting", workflow={"tasks": {"each": {"content": COUNTS, "forEach": ["a"]}}})
        client.put_job("outer-counting", workflow={"tasks": {"inner": {"job": "counting"}}})
        run = client.wait_for_run(client.run_job("counting"), 60).run_id
        outer = client.wait_for_run(client.run_job("outer-counting"), 60).run_id
        for name in (run, f"{run}.each", f"{run}.each.0", outer):
            retried = site.dts("retry", name, "--wait")
            # With its checkpoint, it would succeed.
            assert retried.returncode == 1, retried.stderr
            assert "starts from the beginning" in retried.stderr, name
