"""Jobs that release 0.13.2 has stored. Their functions got plain values, whatever they had annotated."""

import json
from collections.abc import Iterator
from typing import Any

import pytest

from dts_client import Client, MistakeWarning
from tests.stage5.hosting.server.running import ServerProcess
from tests.upgrade.conftest import SourceOf
from tests.upgrade.old_servers import start_run

pytestmark = pytest.mark.long

CODE = """
from datetime import date
from decimal import Decimal
from enum import Enum

class Region(str, Enum):
    EU = "eu"

def export(region: Region, day: date, rate: Decimal, tags: tuple[str, ...], most: int = 50):
    return f"/export/{region}/ {day!r} {rate!r} {tags} {most}"

def untyped(region: str, day: str, rate: float, tags: list[str], most: int = None):
    return export(region, day, rate, tags, most)

def parent(**values):
    from dts_client import submittable
    return submittable(export).submit(**values).get()
"""
PARAMS = {
    "region": {"choices": ["eu"], "default": "eu"},
    "day": {"type": "date", "default": "2027-01-03"},
    "rate": {"type": "number", "default": 1.5},
    "tags": {"type": "list", "default": ["a"]},
    "most": {"type": "integer", "optional": True},
}
PLAIN = "/export/eu/ '2027-01-03' 1.5 ['a'] None"
TYPED = "/export/Region.EU/ datetime.date(2027, 1, 3) Decimal('1.5') ('a',) 50"
OWN = {"type": "CALL", "content": "shipped:export", "files": ["shipped.py"]}
INSTALLED = {"type": "CALL", "content": "installed:export"}
JOBS: dict[str, dict[str, Any]] = {
    "own": {"task": OWN},
    "applied": {"task": OWN},
    "edited": {"task": OWN | {"reuse": True}},
    "parent": {"task": OWN | {"content": "shipped:parent", "submits": True}},
    "steps": {"workflow": {"tasks": {"a": OWN | {"shards": 2}, "b": {"job": "own"}}}},
    "installed": {"task": INSTALLED | {"reuse": True}},
    "other-files": {"task": OWN | INSTALLED},
    "untyped": {"task": INSTALLED | {"content": "installed:untyped"}},
}


def apply(server: ServerProcess, *names: str, **changes: str) -> str:
    file = server.home / "jobs.json"
    file.write_text(json.dumps([{"jobId": name, "params": PARAMS, **JOBS[name], **changes} for name in names]))
    server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": server.token}
    return server.succeeds("apply", "--source=jobs", file)


def store_again(client: Client, name: str, **changes: Any) -> None:
    client.put_job(name, params=PARAMS, task=(client.job(name) or {})["task"], **changes)


def outcome(client: Client, task_id: str) -> tuple[str, list[str]]:
    return client.result_of(task_id, 120), [warning.kind for warning in client.wait(task_id).warnings]


def run(client: Client, name: str) -> tuple[str, list[str]]:
    return outcome(client, start_run(client, name))


@pytest.fixture(scope="module")
def server(source_of: SourceOf, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    home = tmp_path_factory.mktemp("untyped")
    packages = tmp_path_factory.mktemp("packages")
    (home / "shipped.py").write_text(CODE)
    (packages / "installed.py").write_text(CODE)
    with ServerProcess(home, env={"PYTHONPATH": str(source_of("0.13.2"))}) as old, old.start().client() as client:
        assert "dts 0.13.2 starts" in old.log
        apply(old, *JOBS)
        assert run(client, "own") == (PLAIN, [])
        old.stop()
    with ServerProcess(home, env={"PYTHONPATH": str(packages), "DTS_SLOTS": "4"}) as new:
        yield new.start()


@pytest.fixture
def client(server: ServerProcess) -> Iterator[Client]:
    with server.client() as opened:
        yield opened


def test_its_own_code_gets_plain_values_as_a_task_a_subtask_and_a_step(client: Client) -> None:
    assert run(client, "own") == run(client, "parent") == (PLAIN, [])
    steps = client.run_job("steps").run_id
    assert outcome(client, f"{steps}.a.1") == outcome(client, f"{steps}.b") == (PLAIN, [])


@pytest.mark.parametrize("name", ["installed", "other-files"])
def test_other_code_gets_types_and_a_warning_until_the_job_changes(client: Client, name: str) -> None:
    task_id = client.run_job(name).run_id
    assert outcome(client, task_id) == (TYPED, ["argument-type"])
    message = client.wait(task_id).warnings[0].message
    assert "kwargs['region'] is Region instead of str" in message
    assert message.count(" instead of ") == len(PARAMS)
    store_again(client, name, description="checked")
    assert run(client, name) == (TYPED, [])


def test_code_that_annotates_the_old_types_gets_no_warning(client: Client) -> None:
    assert run(client, "untyped") == (PLAIN, [])


def test_only_a_new_revision_gets_types_and_its_author_is_warned(client: Client) -> None:
    store_again(client, "edited")
    assert run(client, "edited") == (PLAIN, [])
    steps = {"wait": {"content": "true", "delay": 86_400}, "a": {"job": "edited", "needs": ["wait"], "when": "always"}}
    client.submit_workflow(steps, workflow_id="earlier")
    with pytest.warns(MistakeWarning, match="From this change on"):
        store_again(client, "edited", description="new")
    assert run(client, "edited") == (TYPED, [])
    client.cancel("earlier.wait")
    assert outcome(client, "earlier.a") == (PLAIN, [])


def test_apply_warns_at_the_first_change(server: ServerProcess) -> None:
    printed = [apply(server, "applied", description=text) for text in ("", "first", "second")]
    assert ["From this change on" in text for text in printed] == [False, True, False]
