"""The environment of a task: variables, directory and file descriptors."""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from common.domain.status import Status
from tests.common.executors.conftest import Start, with_each_group_kind

pytestmark = with_each_group_kind

SHOW = "import json, os; print(json.dumps(dict(os.environ)))"


def environment(start: Start, environ: Mapping[str, str], *passthrough: str, **spec: Any) -> dict[str, str]:
    attempt = start(SHOW, python=True, settings={"environ": environ, "passthrough": passthrough}, **spec)
    assert attempt.result().status is Status.SUCCESS
    seen: dict[str, str] = json.loads(attempt.log)
    seen.pop("LC_CTYPE", None)  # Python sets this if it finds no locale.
    return seen


def test_an_empty_environment_is_completed(start: Start) -> None:
    seen = environment(start, {})
    assert sorted(seen) == [
        "DTS_AGENT",
        "DTS_BOOT",
        "HOME",
        "LOGNAME",
        "PATH",
        "PWD",
        "PYTHONUNBUFFERED",
        "SHELL",
        "TASK_ATTEMPT",
        "TASK_ID",
        "TASK_NAME",
        "TASK_PROGRESS",
        "TMPDIR",
        "USER",
    ]
    assert "/usr/bin" in seen["PATH"].split(":")


def test_the_variables_of_the_attempt_are_set(start: Start) -> None:
    attempt = start('echo "$TASK_ID $TASK_ATTEMPT $TASK_NAME $DTS_AGENT $DTS_BOOT"', name="hello")
    attempt.result()
    assert attempt.log == f"{attempt.task.task_id} 3 hello agent-1 boot-1\n"


def test_settings_and_secrets_of_the_agent_are_not_inherited(start: Start) -> None:
    secrets = {"DTS_REDIS_URL": "redis://:secret@host", "AWS_SECRET_ACCESS_KEY": "s", "LD_PRELOAD": "", "TMPDIR": "/x"}
    seen = environment(start, secrets)
    assert not secrets.keys() & (seen.keys() - {"TMPDIR"})
    assert seen["TMPDIR"] != "/x"


def test_language_time_zone_and_home_are_inherited(start: Start) -> None:
    environ = {"HOME": "/home/me", "LANG": "C.UTF-8", "LC_TIME": "C", "TZ": "UTC", "PATH": "/usr/bin:/bin"}
    assert environ.items() <= environment(start, environ).items()


def test_variables_named_in_the_passthrough_setting_are_inherited(start: Start) -> None:
    seen = environment(start, {"PROXY": "p", "OTHER": "o"}, "PROXY", "ABSENT")
    assert seen["PROXY"] == "p"
    assert not {"OTHER", "ABSENT"} & seen.keys()


def test_a_task_can_set_all_variables_except_the_reserved_ones(start: Start) -> None:
    own = {"PATH": "/mine", "HOME": "/h", "TMPDIR": "/t", "GREETING": "žluť", "TASK_ID": "forged", "DTS_BOOT": "forged"}
    seen = environment(start, {"PATH": "/usr/bin"}, env=own)
    assert seen["TASK_ID"].startswith("t-")
    assert seen["DTS_BOOT"] == "boot-1"
    for name in ("PATH", "HOME", "TMPDIR", "GREETING"):
        assert seen[name] == own[name]


def test_commands_are_searched_in_the_path_of_the_task(start: Start) -> None:
    result = start(["true"], env={"PATH": "/nowhere"}).result()
    assert result.error == "command not found: 'true'; it is in no directory of PATH=/nowhere"


def test_a_task_runs_in_its_private_directory(start: Start, context: Any) -> None:
    attempt = start("pwd; stat -c %a .; ls -A; echo $TMPDIR; echo $HOME")
    assert attempt.result().status is Status.SUCCESS
    directory, mode, *others = attempt.log.splitlines()
    assert (mode, others) == ("700", [directory, directory])
    assert Path(directory).parent.resolve() == context.work_dir


@pytest.mark.parametrize("umask", [0o000, 0o077])
def test_the_directory_is_private_and_writable_whatever_the_umask(start: Start, umask: int) -> None:
    before = os.umask(umask)
    try:
        attempt = start("stat -c %a .")
        attempt.result()
    finally:
        os.umask(before)
    assert attempt.log == "700\n"


def test_no_file_descriptor_of_the_agent_is_inherited(start: Start, tmp_path: Any) -> None:
    with (tmp_path / "secret").open("w") as secret:
        os.set_inheritable(secret.fileno(), True)
        attempt = start("import os; print(sorted(int(fd) for fd in os.listdir('/proc/self/fd'))[:4])", python=True)
        attempt.result()
    assert attempt.log == "[0, 1, 2, 3]\n"
