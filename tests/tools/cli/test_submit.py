"""`dts submit`: its options, safe repeats, --wait and --follow."""

import json
import os
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from common.domain.errors import Unanswered, Unavailable
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import DEFAULTS, Submission, Task
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.store.base import Limits
from common.store.tasks import TaskStore
from dts_client.status import Submitted
from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent


def only_task(dts: Dts) -> Task:
    (task,) = dts.place.store.page().tasks
    return task


def test_a_pipe_gets_only_the_new_task_id(dts: Dts) -> None:
    result = dts("submit", "echo hi")
    task = only_task(dts)
    assert (result.exit_code, result.stdout, result.stderr) == (ExitCode.OK, f"{task.task_id}\n", "")
    assert (task.spec.content, task.spec.type, task.status) == ("echo hi", "SHELL", Status.PENDING)


def test_every_option_reaches_the_task(dts: Dts) -> None:
    given = (
        "--name nightly --type python --timeout 2.5 --retries 3 --retry-delay 0.5 --max-retry-delay 0.5"
        " --backoff fixed --env A=1 --env B=x=y --arg --all"
        " --arg '' --output-limit 2048 --output-encoding GBK --on-agent-lost fail --label gpu=yes --label zone=a"
        " --strategy random --tag team=a --priority 9 --delay 60 --start-by 5 --memory 512MiB --processes 100"
        " --cwd /srv --task-id t1 --request-id r1 --limit db=2"
        " --notify https://example.com/hook"
    )
    result = dts("submit", "run", *shlex.split(given))
    assert result.stdout == "t1\n"
    task = only_task(dts)
    assert task.request_id == "r1"
    assert task.spec.model_dump() == DEFAULTS | {
        "name": "nightly", "type": "PYTHON", "content": "run", "args": ["--all", ""], "env": {"A": "1", "B": "x=y"},
        "timeout": 2.5, "retries": 3, "retry_delay": 0.5, "max_retry_delay": 0.5, "backoff": "fixed",
        "output_limit": 2048, "output_encoding": "gbk", "on_agent_lost": "fail",
        "labels": {"gpu": "yes", "zone": "a"}, "strategy": "random", "tags": {"team": "a"},
        "priority": 9, "delay": 60.0, "start_within": 5.0, "memory": 536_870_912, "processes": 100, "cwd": "/srv",
        "limits": {"db": 2}, "notify": {"url": "https://example.com/hook"},
    }  # fmt: skip


def test_rates_reach_the_task_and_one_above_the_ceiling_gets_a_warning(dts: Dts) -> None:
    for process in ("scheduler s1", "manager m1"):
        dts.place.store.announce(process, {*FEATURES, *STAGE_5_FEATURES}, 600)
    result = dts("submit", "--rate", "bank=999/m", "--rate", "mail=999/s", "date")
    assert only_task(dts).spec.rates == {"bank": "999/m", "mail": "999/s"}
    assert "warning: rates.mail" in result.stderr
    assert "rates.bank" not in result.stderr


def test_a_call_has_json_arguments(dts: Dts) -> None:
    dts("submit", "--type", "call", "shop:charge", "--args", '[17, "x"]', "--kwargs", '{"a": null}')
    spec = only_task(dts).spec
    assert (spec.type, spec.name, spec.args, spec.kwargs) == ("CALL", "shop:charge", [17, "x"], {"a": None})
    refused = dts("submit", "--type", "call", "shop:charge", "--args", "17 EUR")
    assert refused.exit_code == ExitCode.USAGE
    assert "--args: not JSON" in refused.stderr


def test_reuse_is_for_calls_only(dts: Dts) -> None:
    assert "reuse: only CALL tasks take it" in dts("submit", "--reuse", "--type", "shell", "true").stderr
    dts("submit", "--reuse", "shop:charge")
    assert (only_task(dts).spec.type, only_task(dts).spec.reuse) == ("CALL", True)


def test_a_start_time_needs_a_time_zone(dts: Dts) -> None:
    dts("submit", "run", "--start-at", "2099-11-07T03:00+01:00", "--start-by", "2099-11-07T04:00Z")
    assert only_task(dts).expires_at == only_task(dts).spec.start_by == "2099-11-07T04:00:00.000Z"
    assert only_task(dts).due_at == only_task(dts).spec.start_at == "2099-11-07T02:00:00.000Z"


def test_the_content_can_come_from_standard_input(dts: Dts) -> None:
    dts("submit", "-", stdin="date; uptime 任务\n")
    assert only_task(dts).spec.content == "date; uptime 任务\n"


@pytest.mark.parametrize(
    ("file_name", "kind"),
    [("clean.py", "PYTHON"), ("CLEAN.PY", "PYTHON"), ("clean.pyw", "PYTHON"), ("clean.sh", "SHELL"), ("v1.2", "SHELL")],
)
def test_a_file_sets_content_name_and_type(dts: Dts, tmp_path: Path, file_name: str, kind: str) -> None:
    (tmp_path / file_name).write_text("print(1)")
    dts("submit", "--file", str(tmp_path / file_name))
    spec = only_task(dts).spec
    assert (spec.content, spec.name, spec.type) == ("print(1)", file_name, kind)


@pytest.mark.parametrize(
    ("data", "content", "encoding"),
    [
        # The agent converts Windows line ends.
        (b"\xef\xbb\xbfset -e\r\ntrue", "set -e\r\ntrue", ""),
        ("echo 任务".encode("utf-16"), "echo 任务", ""),
        (b"# coding: gbk\necho \xd0\xa1", "# coding: gbk\necho 小", "gbk"),
        (b"# coding: latin-1\nprint(1)", "# coding: latin-1\nprint(1)", ""),
    ],
)
def test_a_script_is_read_by_its_byte_order_mark_or_its_coding_line(
    dts: Dts, tmp_path: Path, data: bytes, content: str, encoding: str
) -> None:
    (tmp_path / "x.sh").write_bytes(data)
    dts("submit", "--file", str(tmp_path / "x.sh"))
    spec = only_task(dts).spec
    assert (spec.content, spec.script_encoding) == (content, encoding)


@pytest.mark.parametrize(("saved", "written"), [("gbk", "gbk"), ("big5", "big5"), ("utf-16-le", "")])
def test_a_script_in_another_encoding_is_refused_until_that_is_named(
    dts: Dts, tmp_path: Path, saved: str, written: str
) -> None:
    script = tmp_path / "x.sh"
    script.write_text("echo 日本", saved)
    refused = dts("submit", "--file", str(script))
    assert refused.exit_code == 2
    assert "--script-encoding" in refused.stderr

    dts("submit", "--file", str(script), "--script-encoding", saved)
    spec = only_task(dts).spec
    assert (spec.content, spec.script_encoding) == ("echo 日本", written)


@pytest.mark.parametrize(
    ("file_name", "name"),
    [
        (b"caf\xe9.sh", "caf_.sh"),
        (b"a\tb.sh", "a_b.sh"),
        (b"x" * 240 + b".sh", "x" * 196 + "….sh"),
        ("备份.sh".encode(), "备份.sh"),
    ],
    ids=ascii,
)
def test_any_file_name_becomes_a_valid_task_name(dts: Dts, tmp_path: Path, file_name: bytes, name: str) -> None:
    file = os.fsencode(tmp_path) + b"/" + file_name
    with open(file, "w") as script:  # noqa: PTH123
        script.write("true")
    dts("submit", "--file", os.fsdecode(file))
    assert only_task(dts).spec.name == name


@pytest.mark.parametrize("suffix", [".rb", ".js", ".ps1", ".BAT", ".zsh", ".sql"])
def test_a_script_for_another_program_needs_a_first_line_or_a_type(dts: Dts, tmp_path: Path, suffix: str) -> None:
    script = tmp_path / f"clean{suffix}"
    script.write_text("puts 1")
    refused = dts("submit", "--file", str(script))
    assert refused.exit_code == ExitCode.USAGE
    assert f"no type for {suffix.lower()}; give the script a first line, or use --type" in refused.stderr
    assert dts("submit", "--file", str(script), "--type", "SHELL").exit_code == ExitCode.OK
    script.write_text("#!/usr/bin/env ruby\nputs 1")
    assert dts("submit", "--file", str(script)).exit_code == ExitCode.OK


def test_a_program_is_not_taken_for_a_script(dts: Dts) -> None:
    refused = dts("submit", "--file", sys.executable)
    assert refused.exit_code == ExitCode.USAGE
    assert "send it with --include" in " ".join(refused.stderr.split())


def test_argv_runs_a_list_without_a_shell(dts: Dts) -> None:
    dts("submit", "--argv", "--", "ls", "-l", "/a b")
    assert only_task(dts).spec.content == ["ls", "-l", "/a b"]


WRONG = [
    ([], "Nothing to run"),
    (["echo", "hi"], "CONTENT is one argument"),
    (["x", "--file", "{file}"], "either CONTENT or --file"),
    (["--file", "{folder}/none"], "No such file"),
    (["--file", "{binary}"], "is not UTF-16 text"),
    (["--file", "/dev/zero"], "NUL"),
    (["  "], "content: must not be empty"),
    (["x" * 1_000_001], "at most 1,000,000"),
    (["x", "--timeout", "ten"], "is not a duration; write seconds"),
    (["x", "--timeout", "nan"], "timeout"),
    (["x", "--retries", "-1"], "retries"),
    (["x", "--priority", "10"], "priority: must be at most 9"),
    (["x", "--start-at", "tomorrow"], "must be a time with its zone"),
    (["x", "--start-at", "2026-11-07T03:00Z", "--delay", "1"], "give one"),
    (["x", "--start-by", "0"], "must be more than 0"),
    (["x", "--start-by", "tomorrow"], "must be a time with its zone"),
    (["x", "--start-at", "2099-11-07T03:00Z", "--start-by", "2099-11-07T03:00Z"], "it could never start"),
    (["x", "--memory", "much"], "memory: "),
    (["x", "--processes", "0"], "processes: must be at least 1"),
    (["x", "--env", "NAME"], "not NAME=VALUE"),
    (["x", "--env", "1A=x"], "env"),
    (["x", "--task-id", "a b"], "is not a valid task id: it must begin with a letter"),
    (["x", "--timeout", "0"], "every task has a time limit, 1h by default and 30d at most"),
    (["x", "--name", "a\x1bb"], "name: must not contain control characters"),
    (["x", "--follow", "--json"], "use --wait with --json"),
]


@pytest.mark.parametrize(("words", "message"), WRONG, ids=lambda value: str(value)[:30])
def test_an_invalid_task_is_refused_and_nothing_is_submitted(
    dts: Dts, tmp_path: Path, words: list[str], message: str
) -> None:
    (tmp_path / "a.sh").write_text("echo")
    (tmp_path / "a.bin").write_bytes(b"\xff\xfe\x00")
    places = {"file": tmp_path / "a.sh", "binary": tmp_path / "a.bin", "folder": tmp_path}
    result = dts("submit", *(word.format(**places) for word in words))
    assert result.exit_code == ExitCode.USAGE
    assert message in result.stderr
    assert result.stdout == ""
    assert dts.place.store.page().tasks == []


def test_json_prints_id_answer_and_status(dts: Dts) -> None:
    printed = json.loads(dts("submit", "echo hi", "--json", "--task-id", "t1").stdout)
    assert printed == {"taskId": "t1", "answer": "OK", "status": "PENDING"}


def test_submitting_the_same_id_again_creates_no_second_task(dts: Dts, agent: FakeAgent) -> None:
    first = dts("submit", "echo hi", "--request-id", "r1")
    agent.takes()
    agent.succeeds()
    second = dts("submit", "echo hi", "--request-id", "r1")
    assert (second.exit_code, second.stdout) == (ExitCode.OK, first.stdout)
    printed = json.loads(dts("submit", "echo hi", "--request-id", "r1", "--json").stdout)
    assert (printed["answer"], printed["status"]) == ("SAME", "SUCCESS")


@pytest.mark.parametrize("option", ["--task-id", "--request-id"])
@pytest.mark.parametrize("how", [(), ("--wait",), ("--follow",), ("--json",), ("--wait", "--json")])
def test_a_repeated_id_prints_that_nothing_new_was_started(
    dts: Dts, agent: FakeAgent, option: str, how: tuple[str, ...]
) -> None:
    dts("submit", "date", option, "nightly")
    agent.takes()
    agent.succeeds()
    old = only_task(dts)
    again = dts("submit", "date", option, "nightly", *how)
    assert again.exit_code == ExitCode.OK
    assert f"Nothing new was started: task {old.task_id} was submitted" in again.stderr
    assert f"at {old.created_at}, and is SUCCESS." in again.stderr
    assert ("Its output follows." in again.stderr) == bool({"--wait", "--follow"} & set(how))
    assert f"To run it again, submit it with a new id, like {option} nightly-$(date +%F)." in again.stderr


def test_after_a_failed_task_it_explains_how_to_run_it_again(dts: Dts) -> None:
    dts("submit", "date", "--task-id", "nightly")
    dts("cancel", "nightly")
    assert "To run it again: `dts retry nightly`." in dts("submit", "date", "--task-id", "nightly").stderr


@pytest.mark.parametrize("option", ["--request-id", "--task-id"])
def test_an_id_of_another_task_is_a_conflict(dts: Dts, option: str) -> None:
    first = dts("submit", "echo hi", option, "x1").stdout.strip()
    second = dts("submit", "echo ho", option, "x1", "--json")
    assert second.exit_code == ExitCode.REFUSED
    assert json.loads(second.stdout) == {"taskId": first, "answer": "CONFLICT", "status": None}
    assert f"`dts get {first}`" in second.stderr


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_a_full_queue_refuses_tasks(dts: Dts) -> None:
    dts.place = type(dts.place)(TaskStore(dts.place.redis, limits=Limits(pending=1)), dts.place.redis, dts.clock)
    assert dts("submit", "echo 1").exit_code == ExitCode.OK
    refused = dts("submit", "echo 2")
    assert refused.exit_code == ExitCode.REFUSED
    assert "the task queue is full" in refused.stderr


class LossyService(TaskStore):
    """Carries out requests, but loses the first `lost` answers."""

    lost = 1

    def submit(self, submissions: Sequence[Submission], actor: str, ids: IdGenerator) -> list[Submitted]:
        answers = super().submit(submissions, actor, ids)
        self.lost -= 1
        if self.lost >= 0:
            raise Unanswered("Redis is unavailable")
        return answers


@pytest.mark.parametrize("options", [[], ["--request-id", "r1"], ["--task-id", "t1"]])
def test_after_a_lost_answer_the_request_is_repeated_and_creates_one_task(dts: Dts, options: list[str]) -> None:
    dts.place = type(dts.place)(LossyService(dts.place.redis), dts.place.redis, dts.clock)
    result = dts("submit", "echo hi", *options)
    assert (result.exit_code, result.stdout) == (ExitCode.OK, f"{only_task(dts).task_id}\n")


def test_its_own_repeated_request_is_not_reported_as_an_earlier_one(dts: Dts) -> None:
    dts.place = type(dts.place)(LossyService(dts.place.redis), dts.place.redis, dts.clock)
    assert json.loads(dts("submit", "echo hi", "--json").stdout)["answer"] == "OK"


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_if_no_answer_comes_it_explains_how_to_repeat_the_request(dts: Dts) -> None:
    store = LossyService(dts.place.redis)
    store.lost = 100
    dts.place = type(dts.place)(store, dts.place.redis, dts.clock)
    result = dts("submit", "echo hi")
    assert result.exit_code == ExitCode.UNREACHABLE
    assert f"submit the same again with --task-id {only_task(dts).task_id}" in result.stderr


def test_wait_prints_the_output_and_reports_the_result_on_stderr(dts: Dts, agent: FakeAgent) -> None:
    dts.clock.acts.extend([agent.takes, lambda: agent.succeeds("hi\nho")])
    result = dts("submit", "--wait", "--task-id", "t1", "echo hi")
    assert (result.exit_code, result.stdout) == (ExitCode.OK, "hi\nho")
    assert result.stderr.startswith("task t1\nt1 SUCCESS after ")
    assert result.stderr.endswith(" on agent-1, attempt 1\n")


def test_wait_ends_with_1_if_the_task_fails(dts: Dts, agent: FakeAgent) -> None:
    dts.clock.acts.extend([agent.takes, lambda: agent.fails(3, "exit\x1b code 3")])
    result = dts("submit", "--wait", "false")
    assert result.exit_code == ExitCode.FAILED
    assert "FAILED EXIT_CODE 3" in result.stderr
    assert "– exit\\x1b code 3" in result.stderr


def test_wait_ends_with_1_if_the_task_is_cancelled_before_its_start(dts: Dts) -> None:
    dts.clock.acts.append(lambda: dts.place.store.cancel(["t1"], "test"))
    result = dts("submit", "--wait", "--task-id", "t1", "false")
    assert (result.exit_code, result.stdout, result.stderr) == (ExitCode.FAILED, "", "task t1\nt1 CANCELLED\n")


def test_wait_includes_retries(dts: Dts, agent: FakeAgent) -> None:
    dts.clock.acts.extend([agent.takes, agent.fails, agent.takes, lambda: agent.succeeds("second")])
    result = dts("submit", "--wait", "--retries", "1", "--retry-delay", "0", "flaky")
    assert (result.exit_code, result.stdout) == (ExitCode.OK, "second")


def test_wait_with_json_prints_the_whole_task(dts: Dts, agent: FakeAgent) -> None:
    dts.clock.acts.extend([agent.takes, lambda: agent.succeeds("hi")])
    printed = json.loads(dts("submit", "--wait", "--json", "echo hi").stdout)
    wanted = {"status": "SUCCESS", "answer": "OK", "result": "hi", "exitCode": 0, "agent": "agent-1", "attempt": 1}
    assert {name: printed[name] for name in wanted} == wanted


def test_follow_prints_the_output_of_all_attempts_live(dts: Dts, agent: FakeAgent) -> None:
    dts.clock.acts.extend(
        [
            agent.takes,
            lambda: agent.prints("one\n"),
            lambda: agent.prints("tw"),
            agent.fails,
            agent.takes,
            lambda: agent.prints("again "),
            lambda: agent.succeeds("done"),
        ]
    )
    result = dts("submit", "--follow", "--task-id", "t1", "--retries", "1", "--retry-delay", "0", "flaky")
    assert (result.exit_code, result.stdout) == (ExitCode.OK, "one\ntwagain done")
    assert result.stderr.splitlines()[:2] == ["task t1", "attempt 2"]


@pytest.mark.long
def test_waiting_survives_a_short_outage(dts: Dts, agent: FakeAgent) -> None:
    def goes() -> None:
        dts.server.connected = False

    def comes_back() -> None:
        dts.server.connected = True

    dts.clock.acts.extend([agent.takes, goes, lambda: None, comes_back, lambda: agent.succeeds("hi")])
    result = dts("submit", "--wait", "echo hi")
    assert (result.exit_code, result.stdout) == (ExitCode.OK, "hi")


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_waiting_fails_if_the_server_stays_unavailable(dts: Dts) -> None:
    def goes() -> None:
        dts.server.connected = False

    dts.clock.acts.append(goes)
    result = dts("submit", "--wait", "echo hi")
    assert result.exit_code == ExitCode.UNREACHABLE
    assert 30 < dts.clock.now < 31


def test_ctrl_c_while_waiting_prints_that_the_task_continues(dts: Dts) -> None:
    def interrupt() -> Any:
        raise KeyboardInterrupt

    dts.clock.acts.append(interrupt)
    result = dts("submit", "--wait", "--task-id", "t1", "echo hi")
    assert result.exit_code == ExitCode.INTERRUPTED
    assert "`dts cancel t1` stops it" in result.stderr


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_without_a_server_it_explains_how_to_start_one(dts: Dts) -> None:
    dts.place = None  # type: ignore[assignment]
    result = dts("submit", "echo hi")
    assert result.exit_code == ExitCode.UNREACHABLE
    assert "`dts up 1 -d` starts stage 1" in result.stderr


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_an_unavailable_server_is_not_asked_again(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    asked: list[int] = []

    def refuse(*_: object) -> list[Submitted]:
        asked.append(1)
        raise Unavailable("Redis is unavailable")

    monkeypatch.setattr(dts.place.store, "submit", refuse)
    assert dts("submit", "echo hi").exit_code == ExitCode.UNREACHABLE
    assert len(asked) == 1


def test_two_labels_in_one_option_are_refused(dts: Dts) -> None:
    refused = dts("submit", "--label", "role=db，zone=b", "true")
    assert refused.exit_code == 2
    assert "give --label once for each" in refused.stderr
