"""Files in YAML and JSON are read as they were meant, or refused with the line and what to write."""

import io
from typing import Any

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from common.domain.errors import BadText, InvalidSchedule, InvalidWorkflow
from common.features.schedules.files import parse_schedules
from common.features.workflows.files import parse_workflow
from common.text.yaml_files import MAX_FILE, parse_documents, read_file, yaml_text

HOURLY = "every: 1h\ntask: {content: x}\n"
BOMB = "x-0: &a0 [x, x]\n" + "".join(f"x-{n}: &a{n} [{f'*a{n - 1}, ' * 9}]\n" for n in range(1, 10))


@pytest.fixture(params=["C", "Python"])
def _each_parser(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param == "Python":
        monkeypatch.delattr(yaml, "CSafeLoader", raising=False)


def with_task(fields: str) -> str:
    """Return a workflow whose task has these lines, from line 3 on."""
    return "tasks:\n  a:\n" + "".join(f"    {line}\n" for line in fields.split("\n"))


def refused(text: str) -> str:
    with pytest.raises(InvalidWorkflow) as error:
        parse_workflow(text, "f.yaml")
    return str(error.value)


@pytest.mark.usefixtures("_each_parser")
@pytest.mark.parametrize(
    ("fields", "meant"),
    [
        ("content: true", {"content": "true"}),
        ("content: [sleep, 5]", {"content": ["sleep", "5"]}),
        ("content: '! grep -q x f'", {"content": "! grep -q x f"}),
        ("content: ./a.sh #nightly", {"content": "./a.sh"}),
        ("content: echo don't  # it's a comment", {"content": "echo don't"}),
        ("content: curl web\n  --fail", {"content": "curl web --fail"}),
        ("content: >-\n  ls\n  /srv", {"content": "ls /srv"}),
        ("content: |\n  # first\n  a: b #c", {"content": "# first\na: b #c\n"}),
        ("content: !!str 5", {"content": "5"}),
        ("content: x\nname: 1.10  # the release", {"content": "x", "name": "1.10"}),
        (
            "content: x\nenv: {A: 1.10, B: True, C: 007}",
            {"content": "x", "env": {"A": "1.10", "B": "True", "C": "007"}},
        ),
        ("content: x\nargs: [--port, +80, no]", {"content": "x", "args": ["--port", "+80", "no"]}),
        ("content: x\nonEach: yes\ntimeout:", {"content": "x", "onEach": True}),
        (
            "content: a:b\ntype: CALL\nargs: [1.10, '1', ~]",
            {"content": "a:b", "type": "CALL", "args": [1.1, "1", None]},
        ),
        ("<<: [{retries: 1, name: n}, {retries: 2}]\nname: task\ncontent: x", {"content": "x", "retries": 1}),
    ],
)
def test_a_value_with_one_meaning_is_taken(fields: str, meant: dict[str, Any]) -> None:
    assert parse_workflow(with_task(fields), "f").document() == {"tasks": {"a": meant}}


@pytest.mark.usefixtures("_each_parser")
@pytest.mark.parametrize(
    ("fields", "line", "advice"),
    [
        ("content: ! grep -q x f", 3, "put it in quotes"),
        ("content: !Ref command", 3, "put it in quotes"),
        ('content: echo "status: ok"', 3, "put it in quotes"),
        ('content: echo "issue #5"', 3, "put it in quotes"),
        ("content: cut -d' #' -f1", 3, "put it in quotes"),
        ('content: [echo, say "a, b"]', 3, "put it in quotes"),
        ("content: [ -f /x ]", 3, "put it in quotes"),
        ("content: [ -f /x ] && y", 3, "put it in quotes"),
        ("content: &>log run", 3, "put it in quotes"),
        ("content: > out.txt", 3, "put it in quotes"),
        ("content: {{ command }}", 3, "put it in quotes"),
        ('content: "$HOME/x" --all', 3, "put it in quotes as a whole"),
        ('content: "grep \\d"', 3, "use single quotes"),
        ('content: "echo hi\nname: b', 3, "add the closing quote"),
        ('content: "echo hi\nname: "b"', 3, "add the closing quote"),
        ("content: “echo hi”", 3, "use straight ones"),
        ("content: cd /srv\n  make", 3, "content: |"),
        ("content: 'cd /srv\n  make'", 3, "content: |"),
        ("content: #!/bin/bash\n  make", 3, "content: |"),
        ("content: >\n  #!/bin/bash\n  make", 3, "content: |"),
        ("content: |\ncd /srv\nmake", 4, "indent the lines"),
        ("content:make\nname: b", 3, "put a space after the colon"),
        ("content: x\n name: b", 4, "indentation"),
        ("content: x\ncontent: y", 4, "the key 'content' occurs twice (first in line 3)"),
        ("content: x\nname: Build #5", 4, "put it in quotes"),
        ("content: x\nenv:\n  COLOUR: #fff", 5, "put it in quotes"),
        ("content: x\nenv:\n  PASSWORD: &s3cret", 5, "put it in quotes"),
        ("content: x\nenv:\n  PASSWORD: *s3cret", 5, "put it in quotes"),
        ("content: x\nenv:\n  PASSWORD: !s3cret", 5, "put it in quotes"),
        ("content: x\nenv: {HOSTS: a,b}", 4, "put it in quotes"),
        ("content: x\nenv: {PORT:80}", 4, "put a space after the colon"),
        ("content: x\nenv:\n  EMPTY:", 5, '"" is an empty text'),
        ("content: x\nneeds: [b", 4, "a bracket or comma is missing"),
        ("content: x\ntimeout: 10:30", 4, "like 90s, 5m or 1h30m"),
        ("content: x\ncwd: ~", 4, "absolute path"),
        ("content: x\nargs: -a -b", 4, "write a list"),
        ("content: x\nretryDelay: 1\nretry_delay: 2", 5, "did you mean 'retryDelay'?"),
        ("content: x\nname: a\x1bb", 4, "U+001B"),
    ],
)
def test_a_value_that_yaml_would_change_is_refused_with_its_line(fields: str, line: int, advice: str) -> None:
    message = refused(with_task(fields))
    assert message.startswith("f.yaml")
    assert f"line {line}" in message
    assert advice in message
    assert "s3cret" not in message


@pytest.mark.usefixtures("_each_parser")
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("tasks:\n\ta: {content: x}", "line 2: it is indented with a tab"),
        ("tasks:\n\xa0\xa0a: {content: x}", "line 2: it has a non-breaking or wide space"),
        ("workflowId:\xa0a\n\n# all\nx-a: &a", "line 1: it has a non-breaking or wide space"),
        ('// all tasks\n{\n"tasks": {}}', "line 1, column 1: JSON has no comments"),
        ('{"workflowId": "a b", "tasks": {"a": {"content": "x"}}}', "workflowId: must be up to 84 letters"),
        ("```yaml\ntasks: {a: {content: x}}\n```", "line 1: remove the Markdown fence"),
        ("tasks:\n  a: {content: x}\n b: {content: y}", "line 3: its indentation does not fit"),
        ("tasks\n  a: {content: x}", "line 1: a colon is missing"),
        ("tasks:\n  a: {content: x}\n  a: {content: y}", "line 3: the key 'a' occurs twice (first in line 2)"),
        ("tasks:\n  1: {content: x}\n  '1': {content: y}", "line 3: the key '1' occurs twice"),
        (
            '{"tasks": {"a": {"content": "\\"a\\": {"},\n"\\u0061": {}}}',
            "line 2: the key 'a' occurs twice (first in line 1)",
        ),
        ('{\n  // all tasks\n  "tasks": {}}', "line 2, column 3: JSON has no comments"),
        ('{"tasks": {"é": {"content": "C:\\dir"}}}', "line 1, column 33: write a backslash inside a text twice"),
        (
            '{"tasks": {"a": {"content": "x"\n"name": "y"}}}',
            "line 2, column 1: a comma or a closing bracket is missing",
        ),
        ("tasks: &all {a: *all}", "no value above has that anchor"),
        (BOMB, "more than 500,000 values"),
        (f"x-a: &a {'x' * 100_000}\nx-b: [{'*a, ' * 101}]", "10,000,000 characters"),
        pytest.param("[" * 50_000, "more than 200 levels", marks=pytest.mark.long),
        pytest.param("tasks: " + "[" * 50_000, "more than 200 levels", marks=pytest.mark.long),
        ("- " * 50_000, "more than 200 levels"),
        (f"x-a: &a {'[' * 150}{']' * 150}\nx-b: {'[' * 150}*a{']' * 150}", "line 2: lists and objects are nested"),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_a_broken_file_is_refused_in_plain_words(text: str, message: str) -> None:
    assert message in refused(text)


@pytest.mark.parametrize(
    "text",
    [
        "x-usual: &usual {retries: 2}\ntasks:\n  1: {<<: *usual, content: x}\n  b: {content: y, needs: 1}",
        "tasks: {1: {content: x, retries: '2'}, b: {content: y, needs:[1]}}",
        '{"tasks": {"1": {"content": "x", "retries": 2,}, "b": {"content": "y", "needs": "1"},}}',
        "\ufeff---\r\ntasks:\r\n  1: {content: x, retries: 2}  \r\n  b: {content: y, needs: [1]}\r\n...\r\n\x1a",
    ],
)
def test_a_workflow_can_be_written_in_several_ways(text: str) -> None:
    tasks = {"1": {"content": "x", "retries": 2}, "b": {"content": "y", "needs": ["1"]}}
    assert parse_workflow(text, "f").document() == {"tasks": tasks}


def test_a_workflow_too_large_to_store_is_refused() -> None:
    text = f"x-a: &a {{content: {'x' * 900_000}}}\ntasks: {{a: *a, b: *a, c: *a}}"
    assert "at most 2,500,000 are allowed" in refused(text)


def test_a_file_is_read_only_up_to_the_limit() -> None:
    file = io.BytesIO(b" " * (MAX_FILE + 100))
    with pytest.raises(BadText, match="larger than 10,000,000 bytes"):
        read_file(file)
    assert file.tell() == MAX_FILE + 1


@pytest.mark.parametrize(
    "text",
    [
        f"scheduleId: 1.10\n{HOURLY}",
        f"x-a: 1\n---\nid: 1.10\nx-note: b\n{HOURLY}",
        "x-usual: &usual {every: 1h}\nschedules:\n  1.10: {<<: *usual, task: {content: x}}",
        '{"scheduleId": 1.10, "every": "1h", "task": {"content": "x"}}',
    ],
)
def test_the_id_of_a_schedule_stays_as_typed(text: str) -> None:
    assert [name for name, _ in parse_schedules(text, "f")] == ["1.10"]


@pytest.mark.usefixtures("_each_parser")
@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("scheduleId: a\ncron: */5 * * * *", "line 2: .*put it in quotes"),
        ("scheduleId: a\ncron: @daily", "line 2: .*put it in quotes"),
        ("scheduleId: a\ncron:\n  - * * * * *", "line 3: .*put it in quotes"),
        (f"scheduleId: a\n{HOURLY}scheduleId: b\n{HOURLY}", "line 4: the key 'scheduleId' occurs twice.*---"),
        (f"scheduleId: a\nid: b\n{HOURLY}", "`scheduleId` and `id` are the same field"),
        (f"scheduleId: a\n{HOURLY}running: false", r"'running' is not a field of a schedule.*line 4"),
        ("schedules: []\ntimezone: Asia/Tokyo", "line 2: 'timezone' beside `schedules` would have no effect"),
        ("schedules:\n  a: {scheduleId: b}", "line 2: the schedule 'a' has another id"),
        ("schedules:\n  a: backup", "line 2: 'a' is not a schedule"),
    ],
)
def test_no_part_of_a_file_of_schedules_is_dropped(text: str, message: str) -> None:
    with pytest.raises(InvalidSchedule, match=message):
        parse_schedules(text, "f")


@pytest.mark.parametrize(
    "command", ["tar czf /backup/all.tgz " + "/srv/data " * 40 + ".", "cd /srv\nmake\n", "a\tb " * 60]
)
def test_what_0_2_wrote_is_still_read(command: str) -> None:
    document = {"scheduleId": "a", "task": {"content": command}}
    assert parse_documents(yaml.safe_dump(document, allow_unicode=True, width=120), "f", InvalidSchedule) == [document]


@pytest.mark.parametrize(
    "script",
    [
        "cd /srv \nmake\n",
        "cd /srv\nmake ",
        "if true; then\n\tmake\t\n\t\nfi\n",
        "\tcd /srv\n\tmake\n",
        "cd /srv\n  \nmake\n \n",
        "echo 🎉 \necho 对账\u3000完成\n",
    ],
)
def test_a_script_with_tabs_or_trailing_spaces_is_a_block(script: str) -> None:
    document = {"task": {"content": script}}
    text = yaml_text([document])
    assert [line.removeprefix("    ") for line in text.splitlines()[2:]] == script.splitlines()
    assert parse_documents(text, "f", InvalidSchedule) == [document]


def test_a_field_can_be_added_after_a_script_that_ends_with_an_empty_line() -> None:
    document = {"task": {"content": "a\n \nb\n\n"}}
    text = yaml_text([document]) + "every: 1h\n"
    assert parse_documents(text, "f", InvalidSchedule) == [document | {"every": "1h"}]
    assert parse_documents(yaml_text([document, document]), "f", InvalidSchedule) == [document, document]


def test_a_script_that_no_block_can_hold_still_has_its_lines() -> None:
    document = {"task": {"content": 'if true; then\r\n  echo "对账 🎉"\r\nfi\r\n'}}
    text = yaml_text([document])
    lines = [line.strip() for line in text.splitlines()[2:]]
    assert lines == ["if true; then\\r\\n\\", '\\  echo \\"对账 🎉\\"\\r\\n\\', 'fi\\r\\n"']
    assert parse_documents(text, "f", InvalidSchedule) == [document]


SIGNS = st.text(st.sampled_from("ab1. \n\t:-#!&*'\"[]{},|>?%@\\~\xa0\x85“\r\ufeff\x1b中🎉"), max_size=30)


@pytest.mark.long
@settings(derandomize=True, max_examples=300, deadline=None)
@given(SIGNS, SIGNS)
def test_what_dts_writes_is_read_back(command: str, name: str) -> None:
    document = {"task": {"content": command, "name": name, "env": {name: command}, "args": [name]}}
    assert parse_documents(yaml_text([document]), "f", InvalidSchedule) == [document]


@settings(derandomize=True, max_examples=300, deadline=None)
@given(st.sampled_from(["", "{", "content: ", "env: {A: "]), SIGNS)
@pytest.mark.long
def test_any_text_is_read_or_refused_with_a_line(start: str, rest: str) -> None:
    try:
        message = "line " if isinstance(parse_documents(start + rest, "f", InvalidSchedule), list) else ""
    except InvalidSchedule as error:
        message = str(error).removeprefix("f can't be read: ")
    assert message.startswith("line ")
    assert "\n" not in message
