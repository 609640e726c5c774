"""`dts audit`: the same by a store and by an API."""

import json
import os
import pwd

import pytest

from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long


def test_changes_by_commands_have_the_user_who_ran_them(dts: Dts) -> None:
    task_id = dts("submit", "true").stdout.strip()
    dts("cancel", task_id)
    rows = [line.split("\t") for line in dts("audit").stdout.splitlines()]
    assert [(row[3], row[4]) for row in rows] == [("task.cancel", task_id), ("task.submit", task_id)]
    (entry,) = json.loads(dts("audit", "--json", "--verb", "task.cancel").stdout)["entries"]
    # Without tokens, an API does not know its users.
    by_store = ("cli", pwd.getpwuid(os.getuid()).pw_name)
    assert (entry["via"], entry["user"]) == (by_store if dts.asked is None else ("api-1", None))
    assert dts("audit", "--since", "1h", "--id", "other").stdout == ""
    assert len(dts("audit", "--limit", "1").stdout.splitlines()) == 1
    assert dts("audit", "--since", "soon").exit_code == ExitCode.USAGE


def test_new_entries_are_followed(dts: Dts) -> None:
    def stop() -> None:
        raise KeyboardInterrupt

    first = dts("submit", "true").stdout.strip()
    dts.clock.acts.extend([lambda: dts("cancel", first), lambda: None, stop])
    lines = [json.loads(line) for line in dts("audit", "--follow", "--json").stdout.splitlines()]
    assert [(line["verb"], line["ids"]) for line in lines] == [("task.submit", [first]), ("task.cancel", [first])]


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_commands_that_change_the_store_themselves_are_recorded_too(dts: Dts) -> None:
    keys = dts.place.store.keys
    dts.place.redis.lpush(keys.dead_letters(keys.tasks_queue), json.dumps({"reason": "not JSON", "body": "{"}))
    dts("dlq", "drop", "--all")
    task_id = dts("submit", "true").stdout.strip()
    dts.place.redis.zrem(keys.pending, task_id)
    dts("doctor", "--repair")
    entries = json.loads(dts("audit", "--json").stdout)["entries"]
    assert [(entry["verb"], entry["ids"]) for entry in entries] == [
        ("store.repair", [task_id]),
        ("task.submit", [task_id]),
        ("letter.drop", ["queue:tasks"]),
    ]
    assert {entry["user"] for entry in entries} == {pwd.getpwuid(os.getuid()).pw_name}
