"""A fix reaches waiting and failed tasks by `dts retry --include`, on a real server."""

from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from dts_client import Client
from dts_tools.cli.root import root
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long
Dts = Callable[..., Result]
CALL = {"type": "CALL", "files": ["*.py", "rates.txt"]}
INCLUDE = ("--include", "*.py", "--include", "rates.txt")


@pytest.fixture
def dts(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Dts:
    """Runs a command in the folder of an application that has a bug."""
    monkeypatch.chdir(tmp_path)
    Path("billing.py").write_text("def charge(cents=0):\n    return cents / 0\n")
    Path("rates.txt").write_text("1")
    with site.client() as client:
        token = client.create_token(tmp_path.name, "admin")["token"]
    env = {"DTS_API_URL": site.url, "DTS_API_TOKEN": token, "DTS_API_CA": site.ca}
    return lambda *words: CliRunner().invoke(root, words, env=env)


def fix() -> None:
    Path("billing.py").write_text("from cents import EURO\ndef charge(cents=0):\n    return cents / EURO\n")
    Path("cents.py").write_text("EURO = 100")


def failed_task(client: Client) -> str:
    return client.wait(client.submit("billing:charge", **CALL, args=[500]), timeout=120).task_id


def test_failed_and_waiting_tasks_and_workflows_get_the_fix(site: Site, dts: Dts) -> None:
    with site.client() as client:
        failed, waiting = failed_task(client), client.submit("billing:charge", **CALL, delay=3600)
        step = {**CALL, "content": "billing:charge"}
        run = client.submit_workflow({"a": step | {"args": [700]}, "b": step | {"params": {"cents": {"task": "a"}}}})
        client.wait_for_workflow(run, timeout=120)
        fix()
        assert f"dts retry {failed} --include" in dts("retry", failed).stderr
        assert f"dts retry {run}.a --include" in dts("workflow", "retry", run).stderr
        assert client.wait(failed, 120).status == client.wait_for_workflow(run, 120)["status"] == "FAILED"

        whole = dts("retry", *INCLUDE, run)
        assert (whole.exit_code, "with the new files" in whole.stderr) == (0, True)
        assert client.wait_for_workflow(run, 120)["status"] == "SUCCESS"

        for _ in range(2):
            done = dts("retry", *INCLUDE, failed, waiting.task_id, f"{run}.a")
            assert (done.exit_code, done.stdout.count("the new files"), done.stderr) == (0, 3, "")
            assert [client.result_of(task_id, timeout=120) for task_id in (failed, f"{run}.b")] == [5, 0.07]

        fixed, delayed = client.task(failed), client.task(waiting)
        assert (fixed.attempt, delayed.due_at, delayed.spec.files) == (3, waiting.due_at, fixed.spec.files)
        client.cancel(waiting)


def test_wrong_files_and_running_tasks_are_refused(site: Site, dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    def refusal(*words: str) -> str:
        done = dts("retry", *words)
        assert done.exit_code == 4
        return done.stdout

    with site.client() as client:
        failed, running = failed_task(client), client.submit("sleep 600", files=["."]).task_id
        until(lambda: client.task(running).status == "RUNNING", within=120)
        fix()
        assert "it is running" in refusal(*INCLUDE, running)
        client.cancel(running)
        assert "it also had rates.txt" in refusal("--include", "*.py", failed)
        Path("other").mkdir()
        Path("other/billing.py").write_text("def refund(): ...")
        monkeypatch.chdir("other")
        assert "no billing.py with the function charge" in refusal("--include", ".", failed)
        assert "it also had rates.txt" in refusal("--include", ".", running)
        monkeypatch.chdir("..")
        Path("rates.txt").unlink()
        assert "it also had rates.txt" in refusal("--include", "*.py", failed)
        assert dts("retry", "--include", "*.py", "--include", "!rates.txt", failed, "unknown").exit_code == 3
        assert client.result_of(failed, timeout=120) == 5


def test_a_descendant_gets_the_fix_unless_a_job_is_behind_it(site: Site, dts: Dts) -> None:
    Path("parent.py").write_text(
        "import decimal, dts_client\ndef start():\n"
        "    return dts_client.Client().call('billing:charge', decimal.Decimal(500)).task_id\n"
    )
    with site.client() as client:
        client.put_job("deploying", task={**CALL, "content": "parent:start", "submits": True})
        parents = client.submit("parent:start", **CALL, submits=True), client.run_job("deploying")
        child, of_job = (client.wait(client.result_of(parent, 120), 120).task_id for parent in parents)
        fix()
        assert f"{of_job}\trefused: it belongs to a run of a job" in dts("retry", *INCLUDE, of_job, child).stdout
        assert repr(client.result_of(child, timeout=120)) == "Decimal('5')"


@pytest.mark.usefixtures("dts")
@pytest.mark.parametrize("reuse", [False, True])
def test_a_decorator_reads_no_files_on_an_agent(site: Site, reuse: bool) -> None:
    Path("billing.py").write_text(
        "import sys, dts_client\n@dts_client.submittable(files=['*.py'])\n"
        "def loaded():\n    return [name for name in sys.modules if name.startswith('dts_client.bundle')]\n"
    )
    with site.client() as client:
        assert client.result_of(client.submit("billing:loaded", **CALL, reuse=reuse), timeout=120) == []


def test_a_parent_with_new_files_finds_its_earlier_children(site: Site, dts: Dts) -> None:
    Path("parent.py").write_text(
        "import billing, dts_client\ndef start():\n"
        "    client, steps = dts_client.Client(), {'a': {'content': 'true', 'files': ['.']}}\n"
        "    child = client.submit('true', request_id='one', delay=3600).task_id\n"
        "    client.submit_workflow(steps, workflow_id='7' * 32)\n"
        "    billing.charge()\n"
        "    return child\n"
    )
    with site.client() as client:
        parent = client.wait(client.submit("parent:start", **CALL, submits=True), 120)
        assert parent.result
        assert "ZeroDivisionError" in parent.result.error
        fix()
        done = dts("retry", *INCLUDE, parent.task_id)
        assert client.task(client.result_of(parent, 120)).spec.files == parent.spec.files
        assert client.task(parent).submitted == parent.submitted
        assert f"The tasks that {parent.task_id} has submitted keep their files" in done.stderr
        client.cancel(parent)
