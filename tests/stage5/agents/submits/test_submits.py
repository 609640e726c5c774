"""Tasks submit tasks on a real server with TLS, sandboxes and a joined machine, and equally in the test mode."""

import importlib
import re
import shutil
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, Status, TaskFailed
from dts_client.function_task import default_client
from dts_client.status import Answer
from dts_client.testing import LocalTasks
from tests.stage5.agents.joined.servers import Site
from tests.stage5.hosting.server.running import OWN_USER

pytestmark = pytest.mark.long

HERE = Path(__file__).parent
MACHINES = [{"at": "server"}, {"at": "second"}]


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The working directory, with the application."""
    (folder := tmp_path / "shop").mkdir()
    shutil.copy(HERE / "family_shop.py", folder)
    (folder / "other.txt").write_text("")
    monkeypatch.chdir(folder)
    monkeypatch.syspath_prepend(folder)
    default_client.cache_clear()
    yield folder
    default_client.cache_clear()
    sys.modules.pop("family_shop", None)


def use(shop: Any, labels: dict[str, str]) -> list[str]:
    """Check the results of the application, and return its errors."""
    first = shop.top.options(labels=labels).submit()
    assert first.get(120) == [2, 10]
    parent = shop.submit_with.options(labels=labels, files=["family_shop.py", "other.txt"]).submit(delay=600)
    child = default_client().task(parent.get(120))
    assert (child.spec.files, child.spec.labels, child.spec.submits) == (parent.spec.files, labels, False)
    assert default_client().cancel(parent) == [Answer.REQUESTED]
    assert default_client().wait(child, 60).status is Status.CANCELLED
    with pytest.raises(TaskFailed, match=r"write @submittable\(submits=True\)") as failed:
        shop.submit_with.options(labels=labels, submits=False).submit().get(120)
    answers = shop.ask.options(labels=labels).submit(first.task_id).get(120)
    kinds = [answer.partition(":")[0] for answer in answers]
    assert kinds == ["None", "NotAllowed", "Rejected", "InvalidTask", *["NotAllowed"] * 3], answers
    return [failed.value.type, failed.value.message, *answers]


@pytest.mark.usefixtures("folder")
def test_the_test_mode_enforces_the_option_also_with_a_token_in_the_shell(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DTS_API_TOKEN", "of-the-developer")
    with LocalTasks():
        use(importlib.import_module("family_shop"), MACHINES[0])


@pytest.mark.usefixtures("folder")
def test_in_the_test_mode_each_parent_has_its_own_request_ids() -> None:
    with LocalTasks() as tasks:
        shop = importlib.import_module("family_shop")
        assert [shop.twice.submit().get() for _ in range(2)] == [task.task_id for task in tasks.of(shop.double)]


@pytest.mark.usefixtures("folder")
@pytest.mark.parametrize(
    "way", [{"secrets": {"DTS_API_TOKEN": "key"}}, {"env": {"DTS_API_TOKEN_FILE": "other.txt"}}, {}]
)
def test_in_the_test_mode_a_task_with_its_own_token_needs_no_option(
    way: dict[str, Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DTS_ENV_PASSTHROUGH", "" if way else "DTS_API_URL, DTS_API_TOKEN")
    with LocalTasks():
        parent = importlib.import_module("family_shop").submit_with.options(submits=False, **way)
        assert Client().task(parent.submit(user="ann").get()).spec.user == "ann"


@pytest.mark.needs("root", "bwrap")
@pytest.mark.usefixtures("folder")
def test_tasks_submit_tasks_on_both_machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = {"DTS_SLOTS": "4", "DTS_USERS": f"{OWN_USER},daemon"}
    with Site(tmp_path, settings | {"DTS_LABELS": "at=server"}) as site:
        site.server.start("--listen", "0.0.0.0:0", "--name", "localhost")
        site.join("second", "at=second", env=settings | {"PATH": site.server.env["PATH"]})
        assert site.ca
        with site.client() as admin:
            token = admin.create_token("shop", "operator")["token"]
            for name, value in {"DTS_API_URL": site.url, "DTS_API_TOKEN": token, "DTS_API_CA": site.ca}.items():
                monkeypatch.setenv(name, value)
                site.server.env[name] = value
            shop = importlib.import_module("family_shop")
            for labels in MACHINES:
                with LocalTasks():
                    expected = use(shop, labels)
                with closing(default_client()):
                    assert use(shop, labels) == expected
                check_commands(site, admin, labels)
                check_worker(shop, admin, labels)


def check_commands(site: Site, admin: Client, labels: dict[str, str]) -> None:
    (site.server.home / "greeting").write_text("hello\n")
    child = "dts submit --wait --include greeting 'cat greeting; test $PPID -lt 9' 2> /dev/null"
    options = ["--wait", "--submits", "--include", "greeting", "--label", f"at={labels['at']}"]
    assert site.dts("submit", *options, child).stdout == "hello\n"

    (curl,) = re.findall(r"```sh\n(.*?)```", (HERE.parents[3] / "examples/cookbook.md").read_text(), re.DOTALL)
    for sandbox in (False, True):
        fields = {"labels": labels, "user": "daemon", "sandbox": sandbox, "env": {"TASK_API_URL": "overridden"}}
        output = admin.log(admin.run(curl, submits=True, **fields))
        found = re.search(r'"taskId":"(.*?)"', output)
        assert found, output
        ended = admin.wait(found[1], 60)
        assert (ended.status, ended.spec.user, ended.spec.sandbox) == (Status.SUCCESS, "daemon", sandbox)


def check_worker(shop: Any, admin: Client, labels: dict[str, str]) -> None:
    """As an admin, because a sandbox has no workers."""
    calls = [admin.run(shop.in_worker, labels=labels) for _ in range(2)]
    pids, tokens = zip(*map(admin.result_of, calls), strict=True)
    assert (len(set(pids)), len(set(tokens))) == (1, 2)
    assert [admin.log(call) for call in calls] == ["***\n"] * 2


@pytest.mark.usefixtures("folder")
def test_each_way_to_wait_for_a_blocked_child_ends_with_the_reason(tmp_path: Path) -> None:
    start = "import asyncio, dts_client as d; c = d.Client(); t = c.submit('true', limits={'KEY': 1}); "
    call = "d.submittable(limits={'KEY': 1})(__import__('platform').system).submit()"
    scripts = ["c.wait(t)", "list(c.follow(t.task_id))", f"asyncio.run({call}.aget())"]
    ways = [f'{sys.executable} -c "{start}{script}"' for script in scripts]
    ways += [f"dts submit {option} --limit KEY=1 true" for option in ("--wait", "--follow")]
    with Site(tmp_path, {"DTS_SLOTS": "6", "DTS_ENV_PASSTHROUGH": "PYTHONPATH"}) as site:
        site.server.start()
        with site.client() as client:
            parents = [
                client.submit(way.replace("KEY", f"k{at}") + " 2>&1", submits=True, limits={f"k{at}": 1})
                for at, way in enumerate(ways)
            ]
            for parent in parents:
                assert "waiting parents hold the limit" in str(client.wait(parent, 60).result), parent.spec.content
