"""Values from commands and functions, with a real server and agent."""

from typing import Any

import pytest

from common.domain.errors import Rejected
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

LINES = {"content": 'seq -f %0400g 10000 > "$TASK_RETURN"', "returns": "lines"}
REPEAT: dict[str, Any] = {"type": "CALL", "content": "operator:mul", "args": [["报告" * 66], 10_000]}


def test_values_of_4_mb_go_from_step_to_step(site: Site) -> None:
    look = "cp $TASK_PARAMS/x $TASK_RETURN"
    tasks: dict[str, dict[str, Any]] = {
        "lines": LINES,
        "copy": {"content": look, "params": {"x": {"task": "lines"}}, "returns": "json"},
        "call": REPEAT,
        "wrap": {"type": "CALL", "content": "builtins:dict", "params": {"x": {"task": "call"}}, "returns": "json"},
        "worker": {**REPEAT, "reuse": True, "returns": "json"},
        "plain": {**REPEAT, "reuse": True},
        "secret": {"content": 'echo "is $KEY" > "$TASK_RETURN"', "returns": "text", "secrets": {"KEY": "returned"}},
        "silent": {"type": "PYTHON", "content": "pass", "returns": "lines", "retries": 2},
    }
    with site.client() as client:
        client.put_secret("returned", "correct-horse", any_task=True)
        client.submit_workflow(tasks, "values")
        client.wait_for_workflow("values", 120)
    ends = {name: site.request("GET", f"/api/v1/tasks/values.{name}").json() for name in tasks}
    errors = {name: end["error"] for name, end in ends.items() if end["status"] != "SUCCESS"}
    assert errors.keys() == {"plain", "silent"}, errors
    assert "set `returns: json`" in errors["plain"]
    assert ("$TASK_RETURN was not written" in errors["silent"], ends["silent"]["attempt"]) == (True, 1)
    assert list(map(int, ends["copy"]["returned"])) == list(range(1, 10_001))
    assert ends["wrap"]["returned"]["x"] == ends["worker"]["returned"] == ["报告" * 66] * 10_000
    assert ends["secret"]["returned"] == "is ***"
    listed = site.request("GET", "/api/v1/tasks?tag=workflow:values").data
    assert (b"values.wrap" in listed, len(listed) < 100_000) == (True, True)
    assert site.dts("get", "values.wrap").stdout.count("MiB: dts get --json") == 2


def test_a_command_that_writes_a_value_without_returns_is_refused(site: Site) -> None:
    with site.client() as client, pytest.raises(Rejected, match="only for a task with `returns`"):
        client.submit_workflow({"a": {"content": 'echo 1 > "$TASK_RETURN"; true'}})


def test_only_the_masked_parts_of_a_value_are_refused(site: Site) -> None:
    secrets = {"secrets": {"U": "registry"}}
    tasks: dict[str, dict[str, Any]] = {
        "text": {"content": 'echo "$U/web:1.4" > "$TASK_RETURN"', "returns": "text", **secrets},
        "lines": {"content": 'printf "%s\\n" "***" "$U" > "$TASK_RETURN"', "returns": "lines", **secrets},
        "large": {"content": '(echo "$U"; seq 30000) > "$TASK_RETURN"', "returns": "lines", **secrets},
        "call": {"type": "CALL", "content": "os:getenv", "args": ["U"], **secrets},
        "honest": {"content": 'test "$PARAM_X" = "***"', "params": {"x": {"task": "lines", "at": "/0"}}},
        "file": {"content": 'cat "$TASK_NEEDS/text/returned" "$TASK_NEEDS/text/masked"', "needs": ["text"]},
    }
    for name, at in {"text": "", "lines": "/1", "large": "/0", "call": ""}.items():
        tasks[f"use-{name}"] = {"content": "true", "params": {"x": {"task": name, "at": at}}}
    with site.client() as client:
        client.put_secret("registry", "battery-staple", any_task=True)
        client.submit_workflow(tasks, "masked")
        client.wait_for_workflow("masked", 120)
    ends = {name: site.request("GET", f"/api/v1/tasks/masked.{name}").json() for name in tasks}
    failed = {name: "had a secret in it" in end["error"] for name, end in ends.items() if end["status"] != "SUCCESS"}
    assert failed == {name: True for name in tasks if name.startswith("use-")} | {"file": False}
    assert "text/returned has *** in place of a secret" in ends["file"]["error"]
    assert '"***/web:1.4"' in ends["file"]["result"]
