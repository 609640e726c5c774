"""On a real server, a job is neither repeated nor overlapped unasked. The commands write what they did to a ledger."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, Status
from dts_tools.lab.until import until
from tests.stage5.hosting.server.running import ServerProcess

pytestmark = pytest.mark.long

YEARLY = {"cron": "0 0 1 1 *"}


class Ledger:
    def __init__(self, folder: Path) -> None:
        self.file, self.gate = folder / "ledger", folder / "gate"
        self.file.touch()

    def command(self, name: str) -> str:
        """Return a command that notes its beginning and its end, and waits for the gate in between."""
        wait = f"until [ -e {self.gate} ]; do sleep 0.05; done"
        return f'echo "begin {name}" >> {self.file}; {wait}; echo "end {name}" >> {self.file}'

    def lines(self) -> list[str]:
        return self.file.read_text().splitlines()

    def wait_for(self, count: int) -> None:
        until(lambda: len(self.lines()) >= count, within=60, what=f"{count} lines in the ledger")


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path_factory.mktemp("server"), env={"DTS_SLOTS": "8"}) as process:
        yield process.start()


@pytest.fixture
def client(server: ServerProcess) -> Iterator[Client]:
    with server.client() as opened:
        yield opened


@pytest.fixture
def ledger(tmp_path: Path) -> Ledger:
    return Ledger(tmp_path)


def test_a_payout_whose_agent_is_killed_pays_once(client: Client, server: ServerProcess, ledger: Ledger) -> None:
    params = {"day": {"type": "date", "default": "today"}}
    client.put_job("payout", params=params, once=["day"], task={"content": ledger.command("payout")})
    client.put_job("step", task={"content": ledger.command("step")})
    client.put_job("outer", workflow={"tasks": {"a": {"job": "step"}}})
    client.put_job("sync", task={"content": ledger.command("sync"), "retries": 1})
    payout, outer, sync = (client.run_job(job).run_id for job in ("payout", "outer", "sync"))
    plain = client.submit(ledger.command("plain")).task_id
    ledger.wait_for(4)
    server.part("dts-agent").kill()
    ledger.wait_for(6)
    ledger.gate.touch()
    ends = [client.wait(task_id, 60).status for task_id in (payout, f"{outer}.a", sync, plain)]
    assert ends == [Status.FAILED, Status.FAILED, Status.SUCCESS, Status.SUCCESS]
    begun = sorted(line.split()[1] for line in ledger.lines() if line.startswith("begin"))
    assert begun == ["payout", "plain", "plain", "step", "sync", "sync"]


def test_the_newer_of_two_rollouts_ends_last(client: Client, ledger: Ledger) -> None:
    deploy = {"content": ledger.command("$PARAM_TAG"), "onEach": True}
    client.put_job("release", params={"tag": {}}, workflow={"tasks": {"deploy": deploy}})
    for tag in ("v1", "v2"):
        client.run_job("release", {"tag": tag})
    ledger.wait_for(1)
    client.wait(client.submit("true"), 60)
    ledger.gate.touch()
    ledger.wait_for(4)
    assert ledger.lines() == ["begin v1", "end v1", "begin v2", "end v2"]


def test_a_manual_run_waits_for_the_scheduled_run_of_its_region(client: Client, ledger: Ledger) -> None:
    task = {"content": ledger.command("$PARAM_REGION")}
    client.put_job("export", params={"region": {"default": "eu"}}, task=task, schedule=YEARLY)
    client.run_schedule("export")
    ledger.wait_for(1)
    client.run_job("export")
    client.run_job("export", {"region": "us"})
    ledger.wait_for(2)
    assert ledger.lines() == ["begin eu", "begin us"]
    ledger.gate.touch()
    ledger.wait_for(6)
    assert [line for line in ledger.lines() if "eu" in line] == ["begin eu", "end eu"] * 2


def test_children_and_grandchildren_keep_a_dry_run_dry(client: Client, ledger: Ledger, tmp_path: Path) -> None:
    script = tmp_path / "work.sh"
    script.write_text(
        f'echo "$1 $DRY_RUN" >> {ledger.file}\n[ "$1" = 3 ] || dts submit --submits "sh $0 $(($1 + 1))"\n'
    )
    client.submit(f"sh {script} 1", env={"DRY_RUN": "yes"}, submits=True)
    ledger.wait_for(3)
    assert ledger.lines() == ["1 yes", "2 yes", "3 yes"]


@pytest.mark.parametrize("bundled", [True, False])
@pytest.mark.parametrize(
    "task",
    [
        {"type": "CALL", "content": "shop:note"},
        {"type": "CALL", "content": "shop:note", "reuse": True},
        {"type": "PYTHON", "content": "import shop; shop.note()"},
        {"content": "python -c 'import shop; shop.note()'"},
    ],
)
def test_a_task_imports_its_own_folder_common(
    client: Client, ledger: Ledger, tmp_path: Path, task: dict[str, Any], bundled: bool
) -> None:
    project = tmp_path / "shop"
    (project / "common").mkdir(parents=True)
    (project / "common/settings.py").write_text("DATABASE = 'own'\n")
    (project / "shop.py").write_text(
        "from common import settings\n"
        f"def note(): open({json.dumps(str(ledger.file))}, 'a').write(getattr(settings, 'DATABASE', 'default'))\n"
    )
    place = {"files": {"root": str(project), "include": ["."]}} if bundled else {"env": {"PYTHONPATH": str(project)}}
    client.put_job("own", task=task | place)
    assert client.wait(client.run_job("own").run_id, 60).status is Status.SUCCESS
    assert ledger.lines() == ["own"]
