"""Validation of submissions, and its error messages."""

import json
from typing import Any

import pytest

from common.domain.errors import InvalidTask, Rejected
from common.domain.task import Submission, TaskSpec
from common.domain.task_fields import TOO_LARGE_HINT
from common.domain.task_limits import MAX_CONTENT

NOON = "2026-11-07T12:00:00Z"


def refused(raw: bytes | str) -> str:
    with pytest.raises(InvalidTask) as error_text:
        Submission.parse(raw)
    return str(error_text.value)


def parse(**values: Any) -> Submission:
    return Submission.parse(json.dumps({"content": "true"} | values))


def test_a_submission_needs_only_content() -> None:
    task = Submission.parse(b'{"content": "echo hi"}')
    assert (task.name, task.type, task.content) == ("task", "SHELL", "echo hi")
    assert (task.args, task.env, task.retries, task.timeout) == ([], {}, 0, 3600)
    assert (task.task_id, task.request_id) == (None, None)


def test_all_fields_are_accepted() -> None:
    task = parse(
        taskId="a.B-9_",
        requestId="order 66 / “七”",
        name="hello",
        type="MY_TYPE2",
        content=["echo", "", "日本語\n"],
        args=["-x"],
        env={"A": "1", "_b2": ""},
        timeout=0.5,
        retries=3,
        retryDelay=2,
        outputLimit=2048,
        onAgentLost="fail",
        priority=9,
        startAt="2026-11-07t03:00:00.1+01:00",
    )
    assert (task.task_id, task.request_id) == ("a.B-9_", "order 66 / “七”")
    assert task.content == ["echo", "", "日本語\n"]
    assert (task.timeout, task.retry_delay, task.output_limit, task.on_agent_lost) == (0.5, 2.0, 2048, "fail")
    assert (task.priority, task.start_at) == (9, "2026-11-07T02:00:00.100Z")


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        (b"", "not JSON: the message is empty, where JSON is expected"),
        (b"\xef\xbb\xbf\r\n", "not JSON: the message is empty, where JSON is expected"),
        (b"hello", "not JSON"),
        (b'{"content": "x"', "not JSON"),
        (b'{"content": "x"} {}', "not JSON"),
        (b"{'content': 'x'}", "not JSON"),
        (b'{"content": "\xff\xfe"}', "not JSON: the message is not UTF-8 text: line 1"),
        ('{"content": "echo 你好"}'.encode("gbk"), "not JSON: the message is not UTF-8 text: line 1"),
        (b'{"content": "\\ud800"}', "not JSON"),
        (b'{"content": "x\x00"}', "not JSON"),
        ('{"content": "x"}'.encode("utf-16"), "not JSON: the message is not UTF-8 but UTF-16"),
        ('{"content": "x"}'.encode("utf-16-le"), "not JSON: the message has NUL bytes, so it is binary, or UTF-16"),
        (b"[" * 100_000 + b"]" * 100_000, "not JSON"),
        (b'{"content":' * 50_000, "not JSON"),
        ('{"content": "\ud800"}', "unicode"),
        (b"[]", "an object"),
        (b'["content"]', "an object"),
        (b"null", "an object"),
        (b"5", "an object"),
        (b'"content"', "an object"),
        (b"{}", "content: Field required"),
        (b" " * (2 * MAX_CONTENT + 1), "2,000,001 bytes long; at most 2,000,000"),
    ],
    ids=lambda value: repr(value)[:40],
)
def test_an_invalid_submission_is_refused(raw: bytes | str, message: str) -> None:
    assert message in refused(raw)


@pytest.mark.parametrize(
    ("field", "value", "message"),
    [
        ("content", "", "must not be empty"),
        ("content", " \n\t", "must not be empty"),
        ("content", [], "must not be an empty list"),
        ("content", ["", "x"], "must not be empty"),
        ("content", None, "required"),
        ("content", 5, "valid string"),
        ("content", ["x", None], "content.1"),
        ("content", {"cmd": "x"}, "valid string"),
        ("content", "a\0b", "NUL bytes"),
        ("content", ["a", "b\0"], "NUL bytes"),
        ("content", "x" * (MAX_CONTENT + 1), "1,000,001 bytes long; at most 1,000,000"),
        ("content", "é" * (MAX_CONTENT // 2 + 1), "1,000,002 bytes long"),
        ("content", ["x"] * 10_001, "at most 10000 items"),
        ("args", "x", "args: Input should be a valid array"),
        ("args", [[1]], "args.0"),
        ("kwargs", {"a": 1}, "kwargs: only CALL tasks take them"),
        ("args", ["\0"], "args: must not contain NUL"),
        ("args", ["x"] * 10_001, "at most 10000 items"),
        ("env", [], "env: Input should be an object"),
        ("env", {"A": None}, "env.A"),
        ("env", {"A": "\0"}, "env: must not contain NUL"),
        ("env", {"A=B": "x"}, "env: the name 'A=B' must be the name of a variable"),
        ("tags", {"a:b": "x"}, "tags: the name 'a:b' must have 1 to 63 characters, none of them ':'"),
        ("tags", {"a": "x\x1by"}, "tags.a: must have at most 200 characters and no control characters"),
        ("labels", {"zone": "a,b"}, "labels.zone: must have at most 200 characters, none of them ','"),
        ("strategy", "Best!", "strategy: must be the name of a strategy, like least-load"),
        ("env", {"": "x"}, "env: the name '' must be"),
        ("env", {"A\0": "x"}, "env: the name 'A\\x00' must be"),
        ("env", {"1A": "x"}, "env: the name '1A' must be"),
        ("name", "", "name: must not be empty"),
        ("name", "x" * 201, "name: must have at most 200"),
        ("name", "two\nlines", "name: must not contain control characters"),
        ("name", "\x1b[31mred", "name: must not contain control characters"),
        ("name", False, "name: Input should be a valid string"),
        ("type", "", "type: must be a word like SHELL"),
        ("type", "../SHELL", "type: must be a word like SHELL"),
        ("taskId", "", "taskId: must begin with a letter or digit"),
        ("taskId", "a:b", "taskId: must begin with a letter or digit"),
        ("taskId", "a/../b", "taskId: must begin with a letter or digit"),
        ("taskId", "a\n", "taskId: must begin with a letter or digit"),
        ("taskId", "-rf", "taskId: must begin with a letter or digit"),
        ("taskId", "日本", "taskId: must begin with a letter or digit"),
        ("taskId", "x" * 129, "taskId: must begin with a letter or digit"),
        ("taskId", False, "taskId: Input should be a valid string"),
        ("requestId", "", "requestId: must not be empty"),
        ("requestId", "x" * 201, "requestId: must have at most 200"),
        ("timeout", "ten", "timeout: Input should be a valid number"),
        ("timeout", "10:30", "timeout: Input should be a valid number"),
        ("timeout", True, "timeout: Input should be a valid number"),
        ("timeout", 0, "timeout: must be more than 0"),
        ("timeout", -1, "timeout: must be more than 0"),
        ("timeout", float("nan"), "timeout: Input should be a finite number"),
        ("timeout", float("inf"), "timeout: Input should be a finite number"),
        ("timeout", 31 * 86_400, "timeout: must be at most 2592000"),
        ("retries", True, "retries: Input should be a valid integer"),
        ("retries", 1.5, "retries: Input should be a valid integer"),
        ("retries", "010", "retries: Input should be a valid integer"),
        ("retries", -1, "retries: must be at least 0"),
        ("retries", 10**30, "retries: must be at most 100"),
        ("retryDelay", False, "retryDelay: Input should be a valid number"),
        ("retryDelay", -0.1, "retryDelay: must be at least"),
        ("retryDelay", float("-inf"), "retryDelay: Input should be a finite number"),
        ("maxRetryDelay", -1, "maxRetryDelay: must be at least 0"),
        ("backoff", "linear", "backoff: Input should be 'exponential' or 'fixed'"),
        ("memory", 1000, "memory: must be at least 1048576"),
        ("memory", "1KiB", "memory: must be at least 1048576"),
        ("memory", "512 apples", "memory: "),
        ("memory", "", "memory: "),
        ("memory", True, "memory: Input should be a valid integer"),
        ("memory", 1e7 + 0.5, "memory: Input should be a valid integer"),
        ("memory", "9" * 400, "memory: "),
        ("memory", "9" * 400 + "e9MiB", "memory: "),
        ("cwd", "srv/app", "cwd: must be the absolute path of a directory on the agent's machine, like /srv/app"),
        ("cwd", "/\0", "cwd: must be the absolute path"),
        ("scriptEncoding", "klingon", "'klingon' is not a character encoding; use one like gbk"),
        ("processes", 0, "processes: must be at least 1"),
        ("outputLimit", 0, "outputLimit: must be at least"),
        ("outputLimit", 2**40, "outputLimit: must be at most"),
        ("onAgentLost", "retry", "onAgentLost: Input should be 'requeue', 'fail' or 'wait'"),
        ("priority", 10, "priority: must be at most 9"),
        ("priority", -1, "priority: must be at least 0"),
        ("priority", 4.5, "priority: Input should be a valid integer"),
        ("delay", -1, "delay: must be at least 0"),
        ("delay", 30 * 86_400 + 1, "delay: must be at most 2592000"),
        ("startAt", "2026-11-07T03:00:00", "startAt: must be a time with its zone, like 2026-11-07T03:00:00Z"),
        ("startAt", "2026-11-07", "startAt: must be a time with its zone"),
        ("startAt", "soon", "startAt: must be a time with its zone"),
        ("startAt", "", "startAt: must be a time with its zone"),
        ("startAt", "0001-01-01T00:00:00+23:00", "startAt: must be a time with its zone"),
        ("startBy", "2026-11-07T03:00:00", "startBy: must be a time with its zone"),
        ("startWithin", 0, "startWithin: must be more than 0"),
        ("startWithin", 30 * 86_400 + 1, "startWithin: must be at most 2592000"),
        ("startAt", 1_800_000_000, "startAt: Input should be a valid string"),
        ("timout", 5, "'timout' is not a field of a task (did you mean 'timeout'?)"),
        ("task_id", "a", "(did you mean 'taskId'?)"),
        ("status", "SUCCESS", "'status' is not a field of a task"),
        ("shards", 3, "'shards' is a field of tasks in workflows: submit a workflow with this task"),
        ("𝓍", 1, "is not a field of a task"),
    ],
    ids=lambda value: repr(value)[:30],
)
def test_an_invalid_value_is_refused_with_the_field_name(field: str, value: Any, message: str) -> None:
    assert message in refused(json.dumps({"content": "true"} | {field: value}, ensure_ascii=False))


@pytest.mark.parametrize(
    ("written", "field", "meant"),
    [
        ('"retries": 2.0', "retries", 2),
        ('"priority": 9.0', "priority", 9),
        ('"memory": 1e7', "memory", 10_000_000),
        ('"timeout": 60', "timeout", 60.0),
        ('"env": null', "env", {}),
        ('"args": null', "args", []),
        ('"timeout": null', "timeout", 3600.0),
        ('"name": null', "name", "task"),
        ('"type": "python"', "type", "PYTHON"),
        ('"type": " Shell "', "type", "SHELL"),
        ('"type": null', "type", "SHELL"),
    ],
)
def test_json_values_may_be_written_in_several_ways(written: str, field: str, meant: Any) -> None:
    task = Submission.parse(f'\ufeff{{"content": "true", {written}}}'.encode())
    assert getattr(task, field) == meant
    assert type(getattr(task, field)) is type(meant)
    fields = json.loads(f"{{{written}}}")
    assert Submission.of(content="true", **fields).digest() == task.digest() == parse(**{field: meant}).digest()


@pytest.mark.parametrize(
    "name",
    ["夜间\u3000备份", "5\u00a0km", "👨\u200d👩\u200d👧 family", "क्\u200dष", "می\u200cخواهم", "🏴󠁧󠁢󠁥󠁮󠁧󠁿", "\ue0b0 prompt"],
)
def test_names_and_tags_may_be_in_any_language(name: str) -> None:
    task = parse(name=name, tags={name: name, "owner": "Ann Lee <ann@example.com>, ops"}, labels={name: name})
    assert (task.name, task.tags[name], task.labels) == (name, name, {name: name})


def test_invisible_characters_around_a_name_are_removed() -> None:
    task = parse(name="backup\r\n", tags={"owner ": " Ann\r"})
    assert (task.name, task.tags) == ("backup", {"owner": "Ann"})
    # This is how it was stored in earlier versions.
    assert parse(name="backup ").name == "backup "


@pytest.mark.parametrize(
    ("field", "guesses"),
    [
        ("name", "taskName task_name jobName title NAME"),
        ("type", "taskType TASK_TYPE executor"),
        ("content", "command script code taskCommand executionContent shellCommand"),
        ("timeout", "timeoutSeconds taskTimeout"),
        ("retries", "retryCount retry_count maxRetries maxRetryCount retryLimit taskRetryCount"),
        ("retryDelay", "retryInterval"),
        ("taskId", "id jobId TASK_ID"),
    ],
)
def test_a_guessed_field_is_refused_with_the_right_name(field: str, guesses: str) -> None:
    for guess in guesses.split():
        assert f"(did you mean {field!r}?)" in refused(f'{{"content": "true", "{guess}": 1}}'.encode())


def test_all_errors_are_reported_at_once() -> None:
    error_text = refused(b'{"content": " ", "timeout": -1, "retrys": 1}')
    assert "content: must not be empty; timeout: " in error_text
    assert "'retrys' is not a field of a task (did you mean 'retries'?)" in error_text


@pytest.mark.parametrize(
    ("times", "message"),
    [
        ({"startAt": NOON, "delay": 1}, "startAt and delay can't be combined: give one of them"),
        (
            {"startBy": NOON, "startWithin": 1},
            "startBy and startWithin can't be combined",
        ),
        ({"startAt": NOON, "startBy": NOON}, "startBy is not after startAt: it could never start"),
        ({"startAt": NOON, "startBy": "2026-11-07T12:59:59+01:00"}, "startBy is not after startAt"),
    ],
)
def test_contradictory_times_are_refused(times: dict[str, Any], message: str) -> None:
    assert message in refused(json.dumps({"content": "x"} | times))


def test_content_args_and_env_share_one_size_limit() -> None:
    part = "x" * 333_333
    parse(content=part, args=[part], env={"A": part[1:]})
    error_text = refused(json.dumps({"content": part, "args": [part], "env": {"AA": part}}))
    assert (
        error_text
        == f"content, args and env are 1,000,001 bytes together; at most 1,000,000 are allowed. {TOO_LARGE_HINT}"
    )


@pytest.mark.parametrize(
    "raw",
    [
        b'{"content": "x", "' + b"k" * 1_900_000 + b'": 1}',
        b'{"content": [' + b"1," * 900_000 + b"1]}",
        b'{"content": "x", ' + b",".join(b'"k%d": 1' % number for number in range(120_000)) + b"}",
        b'{"content": "x", "env": {' + b",".join(b'"1k%d": ""' % number for number in range(100_000)) + b"}}",
        b'{"content": "x", "timeout": ' + b"9" * 1_000_000 + b"}",
        b'{"content": "x", "name": "' + b"x" * 1_900_000 + b'"}',
    ],
    ids=["a long name", "a long list", "many names", "much environment", "a long number", "a long text"],
)
@pytest.mark.long
def test_large_invalid_input_is_refused_with_a_short_message(raw: bytes) -> None:
    """It must also be fast: quadratic work would exceed the time limit of the test."""
    assert len(refused(raw)) < 3000


def test_python_values_follow_the_same_rules() -> None:
    assert Submission.of(content="x", retry_delay=2).retry_delay == 2
    for wrong in ({"timeout": "ten"}, {"retries": True}, {"content": "\ud800"}, {"name": "\ud800"}, {"colour": "blue"}):
        with pytest.raises(InvalidTask):
            Submission.of(**{"content": "x"} | wrong)
    assert issubclass(InvalidTask, Rejected)


SAME = {"content": "x", "env": {"A": "1", "B": "2"}}


@pytest.mark.parametrize(
    "raw",
    [
        '{"env": {"B": "2", "A": "1"}, "content": "x"}',
        '{"content": "\\u0078", "env": {"A": "1", "B": "2"}}',
        '{"content": "x", "env": {"A": "1", "B": "2"}, "timeout": 3600, "retries": 0, "args": [], "name": "task"}',
        '{"content": "x", "env": {"A": "1", "B": "2"}, "timeout": 3600.0, "retryDelay": 1e0}',
        '{"content": "x", "env": {"A": "1", "B": "2"}, "taskId": "t", "requestId": "r"}',
        '{"content": "x", "env": {"A": "1", "B": "2"}, "priority": 4, "startAt": null, "delay": 0}',
    ],
)
def test_equal_requests_have_the_same_digest(raw: str) -> None:
    assert Submission.parse(raw).digest() == parse(**SAME).digest()


@pytest.mark.parametrize(
    ("text", "size"), [("512MiB", 2**29), ("1.5GiB", 3 * 2**29), ("2MB", 2_000_000), (2**20, 2**20)]
)
def test_memory_is_a_number_of_bytes_or_has_a_unit(text: Any, size: int) -> None:
    assert parse(memory=text).memory == size
    assert parse(memory=text).digest() == parse(memory=size).digest()


def test_a_time_has_the_same_digest_in_every_time_zone() -> None:
    error_text = (
        "2026-11-07T03:00:00Z",
        "2026-11-07T03:00Z",
        "2026-11-07T04:00:00.000+01:00",
        "2026-11-06T22:00:00-05:00",
    )
    assert len({parse(startAt=text).digest() for text in error_text}) == 1


@pytest.mark.parametrize(
    "changed",
    [
        {"content": "y"},
        {"content": ["x"]},
        {"content": '["x"]'},
        {"env": {"A": "1"}},
        {"env": {"A": "2", "B": "1"}},
        {"name": "other"},
        {"type": "PYTHON"},
        {"args": [""]},
        {"timeout": 1},
        {"retries": 1},
        {"retryDelay": 0},
        {"outputLimit": 2048},
        {"outputEncoding": "gbk"},
        {"onAgentLost": "fail"},
        {"labels": {"gpu": "yes"}},
        {"strategy": "random"},
        {"tags": {"team": "a"}},
        {"maxRetryDelay": 0},
        {"backoff": "fixed"},
        {"memory": 2**30},
        {"processes": 9},
        {"cwd": "/srv"},
        {"scriptEncoding": "latin-1"},
        {"priority": 5},
        {"startAt": "2026-11-07T03:00:00Z"},
        {"delay": 1},
        {"startBy": "2026-11-07T03:00:00Z"},
        {"startWithin": 1},
        {"lateAfter": 1},
        {"sandbox": True},
        {"maxLost": 1},
        {"submits": True},
        {"returns": "json"},
        {"rates": {"bank": "1/s"}},
        {"content": "", "http": {"url": "https://example.org"}},
        {"files": "sha256:" + "a" * 64},
        {"limits": {"db": 1}},
        {"needs": ["a"]},
        {"when": "always"},
        {"notify": {"url": "https://example.com/"}},
    ],
    ids=str,
)
def test_different_requests_have_different_digests(changed: dict[str, Any]) -> None:
    assert parse(**SAME | changed).digest() != parse(**SAME).digest()


@pytest.mark.parametrize(
    ("asked", "digest"),
    [
        ({"content": "echo hi"}, "84a5abf0c4dc1e74ce656d0b"),
        ({"content": ["a", "b"], "retries": 3, "env": {"X": "1"}, "tags": {"a": "b"}}, "0465f9f7f29401cc18a4ae7e"),
        ({"content": "x", "outputLimit": 2048, "priority": 7}, "fc1801c9881495d4a5eadbe6"),
    ],
)
def test_a_request_stored_by_an_earlier_version_is_recognised(asked: dict[str, Any], digest: str) -> None:
    assert parse(**asked).digest() == digest


@pytest.mark.parametrize(("name", "known"), [("GBK", "gbk"), ("latin1", "iso8859-1"), ("UTF8", ""), ("", "")])
def test_an_encoding_can_have_any_of_its_names(name: str, known: str) -> None:
    assert parse(content="x", outputEncoding=name).output_encoding == known


@pytest.mark.parametrize("name", ["hex", "rot13", "nosuch", "undefined", "a\0b", "é"])
def test_an_unknown_encoding_is_refused(name: str) -> None:
    with pytest.raises(InvalidTask, match="not a character encoding"):
        parse(content="x", outputEncoding=name)


def test_only_ids_and_the_project_are_not_fields_of_the_task() -> None:
    # tests/common/store/test_codec.py checks that each field of the task changes the digest.
    assert set(Submission.model_fields) - set(TaskSpec.model_fields) == {"task_id", "request_id", "project"}


def test_a_spec_from_trusted_values_equals_a_validated_one() -> None:
    spec = TaskSpec(content=["echo", "hi"], env={"A": "1"}, retries=3)
    same = TaskSpec.trusted(**{name: getattr(spec, name) for name in TaskSpec.model_fields})
    assert same == spec
    assert same.digest() == spec.digest()
    assert same.model_copy(update={"name": "other"}) == spec.model_copy(update={"name": "other"})
    with pytest.raises(ValueError, match="frozen"):
        same.name = "other"


def test_digests_of_earlier_versions_are_still_valid() -> None:
    # Computed before `cwd` and `scriptEncoding` existed.
    assert Submission.parse('{"content":"echo hi"}').digest() == "84a5abf0c4dc1e74ce656d0b"
    whole = '{"content":["a","b"],"env":{"A":"é"},"memory":"1GiB","processes":4,"priority":7,"name":"x"}'
    assert Submission.parse(whole).digest() == "8140c1394950dab304ae9361"


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"kwargs": [1]}, "kwargs: Input should be an object"),
        ({"args": ["x" * MAX_CONTENT]}, "at most 1,000,000 are allowed"),
    ],
)
def test_an_invalid_call_is_refused(fields: dict[str, object], message: str) -> None:
    assert message in refused(json.dumps({"type": "CALL", "content": "shop:charge", **fields}))


def test_the_content_of_a_call_is_left_to_its_executor() -> None:
    # Agents may have another executor of that name, as they could before dts had one.
    assert parse(type="CALL", content="[7]").content == "[7]"


def test_the_arguments_of_a_call_are_any_json() -> None:
    task = parse(type="call", content="shop.billing:Shop.charge", args=[17, None, {"a": [1.5]}], kwargs={"b": True})
    assert (task.type, task.args, task.kwargs) == ("CALL", [17, None, {"a": [1.5]}], {"b": True})
