"""Schedules in JSON and YAML files."""

import json

import pytest

from common.domain.errors import InvalidSchedule
from common.features.schedules.files import parse_schedules

ONE = """
scheduleId: nightly
cron: 30 2 * * *
except: [2027-12-24]
from: 2027-01-01T00:00:00Z
task: {content: backup, env: {MODE: on, AT: 10:30}}
"""


def test_yaml_is_read_without_surprises() -> None:
    ((name, schedule),) = parse_schedules(ONE, "a.yaml")
    assert name == "nightly"
    assert schedule.excepted == ["2027-12-24"]
    assert schedule.start == "2027-01-01T00:00:00.000Z"
    assert schedule.task.env == {"AT": "10:30", "MODE": "on"}


@pytest.mark.parametrize(
    "text",
    [
        "scheduleId: a\nevery: 1h\ntask: {content: x}\n---\nid: b\nevery: 1h\ntask: {content: x}\n",
        "schedules:\n  a: {every: 1h, task: {content: x}}\n  b: {every: 1h, task: {content: x}}\n",
        "[{scheduleId: ' a', every: 1h, task: {content: x}}, {scheduleId: 'b\u00a0', every: 1h, task: {content: x}}]",
        json.dumps([{"scheduleId": name, "every": "1h", "task": {"content": "x"}, "fired": 3} for name in "ab"]),
        json.dumps({"schedules": [{"scheduleId": name, "every": "1h", "task": {"content": "x"}} for name in "ab"]}),
    ],
)
def test_a_file_can_contain_several_schedules(text: str) -> None:
    assert [name for name, _ in parse_schedules(text, "f")] == ["a", "b"]


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        ("", "no schedule"),
        ("every: 1h", "no scheduleId"),
        ("scheduleId: a b\nevery: 1h", "is not a valid schedule id"),
        ("scheduleId: a\nevery: 1x", "f: a: every"),
        ("just text", "not a schedule"),
        ("{", "can't be read"),
        ("a: !!python/object/apply:os.system [id]", "can't be read"),
        (
            "[{scheduleId: a, every: 1h, task: {content: x}}, {scheduleId: a, every: 1h, task: {content: x}}]",
            "than once",
        ),
    ],
)
def test_errors_name_the_file(text: str, hint: str) -> None:
    with pytest.raises(InvalidSchedule) as refused:
        parse_schedules(text, "f")
    assert str(refused.value).startswith("f")
    assert hint in str(refused.value)
