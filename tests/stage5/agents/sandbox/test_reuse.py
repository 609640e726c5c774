"""`reuse` for operators on a real `dts server`, of root and of an ordinary user."""

import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, submittable
from dts_tools.lab.until import until
from tests.common.executors.reuse.calls import call_of
from tests.stage5.agents.sandbox.conftest import ORDINARY
from tests.stage5.agents.users.agents import SYSTEM_PYTHON
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = [pytest.mark.long, pytest.mark.needs("root", "bwrap", "user namespaces")]

WORKER = "value = os.environ['TASK_WORKER']"
IN_TURN: dict[str, Any] = {"limits": {"one-at-a-time": 1}}


class Team:
    """A server that keeps eight workers, and its users."""

    def __init__(self, server: ServerProcess, clients: ExitStack) -> None:
        self.server, self._clients = server, clients
        self.admin = clients.enter_context(server.client())

    def operator(self, name: str) -> Client:
        token = self.admin.create_token(name, "operator")["token"]
        return self._clients.enter_context(Client(self.server.url, token))


@pytest.fixture(scope="module", params=["root", "ordinary"])
def team(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    env = {"DTS_SLOTS": "4", "DTS_USERS": "", "DTS_TASK_USER": "", "DTS_PYTHON": SYSTEM_PYTHON}
    with ServerProcess(tmp_path_factory.mktemp("server"), env=env) as server, ExitStack() as clients:
        server.wrapper = ORDINARY if request.param == "ordinary" else ()
        yield Team(server.start(), clients)
        server.stop()
        assert "Traceback" not in server.log + server.errors


def value(client: Client, code: str = WORKER, **fields: Any) -> Any:
    return client.result_of(client.submit(**call_of(code, **fields)).task_id, 60)


def test_each_token_has_its_own_worker_and_a_new_token_of_the_same_name_too(team: Team) -> None:
    ann, bob = team.operator("ann"), team.operator("bob")
    remember = f"sys.kept = 'a password'; {WORKER}"
    look = "value = getattr(sys, 'kept', 'nothing')"
    first = value(ann, remember)
    assert [value(client, look) for client in (ann, bob)] == ["a password", "nothing"]
    assert value(team.admin, look) == "nothing"
    assert value(ann) == first
    team.admin.revoke_token("ann")
    assert value(team.operator("ann"), look) == "nothing"


def test_the_steps_and_items_of_a_workflow_get_the_worker_of_its_token(team: Team) -> None:
    cat = team.operator("cat")
    own = value(cat)
    cat.submit_workflow({"one": call_of(WORKER)}, "cats")
    assert cat.result_of("cats.one", 60) == own
    getenv = submittable(client=cat, reuse=True, **IN_TURN)(os.getenv)
    assert getenv.map(["TASK_WORKER"] * 2).submit().get(60) == [own, own]


def test_the_runs_of_a_job_share_a_worker_only_with_the_same_revision_and_starter(team: Team) -> None:
    author, starter = team.operator("author"), team.operator("starter")

    def run(client: Client, job: str) -> str:
        return str(client.result_of(client.run_job(job).run_id, 60))

    for job in ("report", "export"):
        author.put_job(job, task=call_of(WORKER))
    first = run(starter, "report")
    assert run(starter, "report") == first
    others = [value(starter), value(author), run(author, "report"), run(starter, "export")]
    assert first not in others
    assert run(starter, "report") not in others
    latest = run(starter, "report")
    author.delete_job("report")
    team.operator("stranger").put_job("report", task=call_of(WORKER))
    assert run(starter, "report") != latest


def test_the_runs_of_a_schedule_share_a_worker_that_its_author_does_not_get(team: Team) -> None:
    dan = team.operator("dan")
    dan.apply_schedule("often", every="1s", task=call_of(WORKER))
    until(lambda: len([task for task in dan.tasks("SUCCESS") if task.spec.name == "often"]) >= 2, within=60)
    dan.delete_schedule("often")
    (worker,) = {dan.result_of(task.task_id) for task in dan.tasks("SUCCESS") if task.spec.name == "often"}
    assert value(dan) != worker


def test_files_needs_artifacts_and_progress_belong_to_one_call(
    team: Team, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    eve = team.operator("eve")
    (tmp_path / "price").write_text("5")
    make = f"""
assert open('price').read() == '5' and os.listdir() == ['price']
open('price', 'w').write('spoilt'); open('litter', 'w').close()
assert not os.listdir(out := os.environ['TASK_ARTIFACTS']) and not os.path.exists(os.environ['TASK_PROGRESS'])
os.chdir(out); os.mkdir('sealed'); open('sealed/id', 'w').write(os.environ['TASK_NAME']); os.chmod('sealed', 0o555)
open(os.environ['TASK_PROGRESS'], 'w').write('1/2\\n')
{WORKER}"""
    read = "open(f'{needs}/{name}/artifacts/sealed/id').read()"
    use = f"needs = os.environ['TASK_NEEDS']; value = [{read} for name in os.listdir(needs)]; {WORKER}, value"
    steps = {name: call_of(make) for name in "ab"} | {f"use-{name}": call_of(use, needs=[name]) for name in "ab"}
    run = eve.submit_workflow(
        {name: step | IN_TURN for name, step in steps.items()}, files=eve.bundles.upload(["price"])
    )
    assert eve.wait_for_workflow(run, 60)["status"] == "SUCCESS"
    worker = eve.result_of(f"{run}.a")
    assert [eve.result_of(f"{run}.{step}") for step in ("b", "use-a", "use-b")] == [
        worker,
        [worker, ["a"]],
        [worker, ["b"]],
    ]
    assert str(eve.task(f"{run}.b").progress) == "1/2"


def test_a_secret_stays_in_the_worker_of_the_calls_that_name_it(team: Team) -> None:
    fay = team.operator("fay")
    team.admin.put_secret("db", "the first password", any_task=True)
    secret = {"secretFiles": {"DB": "db"}, "sandbox": True}
    read = f"sys.kept = open(os.environ['DB']).read(); {WORKER}, len(sys.kept)"
    first = value(team.admin, read, **secret)
    assert first[1] == 18
    assert value(team.admin, read, **secret) == first
    look = "import glob; value = [hasattr(sys, 'kept'), glob.glob('/dev/shm/*')]"
    assert value(team.admin, look, sandbox=True) == value(fay, look) == [False, []]
    team.admin.put_secret("db", "the second password", any_task=True)
    assert value(team.admin, read, **secret)[1] == 19


def test_a_worker_sees_only_its_own_directories(team: Team) -> None:
    gus, hal = team.operator("gus"), team.operator("hal")
    value(gus)
    own, seen = value(hal, "own = os.path.realpath('.'); value = os.path.basename(own), os.listdir(f'{own}/..')")
    assert [name for name in seen if not name.startswith((own, "warm."))] == []
