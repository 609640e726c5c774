"""On macOS, every command of `dts` either works or says that it needs Linux."""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from dts_tools.cli.linux_only import LINUX_ONLY
from dts_tools.cli.root import root
from dts_tools.lab.until import until
from tests.portable.commands import run_all
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.doc_pages import ROOT
from tests.support.macos import run_on_macos

pytestmark = pytest.mark.long

FILES = {
    "job.yaml": "jobId: greet\ntask: {content: echo hello}\n",
    "flow.yaml": "tasks:\n  first: {content: exit 1}\n",
    "schedule.yaml": "scheduleId: yearly\ncron: 0 0 1 1 *\ntask: {content: date}\n",
    "crontab": "0 0 1 2 * uptime\n",
    "value": "not a real password",
}
WITH_A_SERVER = {
    "login {url} --token-file {token}": 0,
    "submit --wait --task-id one 'echo hello'": 0,
    "get one": 0,
    "list": 0,
    "logs -f one": 0,
    "artifacts one": 0,
    "trace one": 0,
    "cancel one": 4,
    "retry one": 4,
    "schedule add daily --cron '0 0 * * *' date": 0,
    "schedule apply schedule.yaml": 0,
    "schedule import crontab --dry-run": 0,
    "schedule backfill yearly --from 2020-01-01T00:00Z --until 2020-01-02T00:00Z": 0,
    "schedule list": 0,
    "schedule next '0 0 * * *'": 0,
    "schedule get daily": 0,
    "schedule run daily": 0,
    "schedule pause daily": 0,
    "schedule resume daily": 0,
    "schedule remove daily": 0,
    "help": 0,
    "calendar add office": 0,
    "calendar create office": 4,
    "calendar set office --holiday 2027-01-01": 0,
    "calendar import office --country ZZ": 2,
    "calendar list": 0,
    "calendar get office": 0,
    "calendar remove office": 0,
    "workflow submit flow.yaml --id flow --wait": 1,
    "workflow list": 0,
    "get flow": 0,
    "wait flow": 1,
    "retry flow": 0,
    "cancel unknown": 3,
    "late": 0,
    "status": 0,
    "silence agent-lost:nobody --for 1h": 3,
    "notify list": 0,
    "notify test": 1,
    "apply job.yaml": 0,
    "run greet --wait": 0,
    "approve": 0,
    "reject one --yes": 4,
    "job list": 0,
    "job get greet": 0,
    "job files greet": 3,
    "job history greet": 0,
    "job pause greet --reason upgrade": 0,
    "job resume greet": 0,
    "job close greet --note done": 3,
    "job days": 0,
    "backfill unknown --days 2026-12": 3,
    "hook deliveries greet": 0,
    "hook send greet < value": 4,
    "secret add key < value": 0,
    "secret create key < value": 4,
    "secret set key --job greet < value": 0,
    "secret allow key --any-agent": 0,
    "secret list": 0,
    "secret rotate-key": 0,
    "secret remove key": 0,
    "job remove greet": 0,
    "token add maria --role viewer": 0,
    "token link maria": 0,
    "token list": 0,
    "token revoke maria": 0,
    "session list": 0,
    "session end --person maria": 3,
    "agent list": 0,
    "agent drain unknown": 3,
    "agent resume unknown": 3,
    "agent lost unknown --dry-run": 3,
    "agent token": 0,
    "agent tokens": 0,
    "agent give unknown --to default": 3,
    "agent share unknown --with default": 3,
    "agent accept unknown": 3,
    "agent unshare unknown": 3,
    "agent loans": 0,
    "agent label unknown role=db": 3,
    "agent revoke unknown": 3,
    "agent revoke-token 3f2a9c41d07b": 3,
    "project add billing": 0,
    "project set billing --max-running 2": 0,
    "project list": 0,
    "project get billing": 0,
    "project remove billing": 0,
    "audit": 0,
    "whoami": 0,
    "logout": 0,
}
"""Command lines in the order in which they run, with their exit codes."""
WITH_A_REDIS = {
    "infra install --only redis": 0,
    "infra up -d --only redis": 0,
    "infra status": 0,
    "infra env": 0,
    "redis PING": 0,
    "dlq list": 0,
    "dlq get 1": 3,
    "dlq replay 1": 3,
    "dlq remove 1": 3,
    "look --once": 0,
    "doctor": 0,
    "verify 1": 2,
    "archive off --yes": 0,
    "infra down --delete-data": 0,
}
ALONE = {
    "docs install": 0,
    "diff 1 2": 0,
    "read 2": 0,
    "completion zsh": 0,
    "simulate --seeds 1 --load 5": 0,
    "secret new-key secret.key": 0,
    "token add ci --role viewer --file tokens": 0,
    "token remove ci --file tokens": 0,
    "ps": 0,
    "env": 3,
    "fault kill agent-1": 3,
    "down": 0,
}
IN_OTHER_TESTS = ("learn", "tiny")
"""See test_course.py, and the tests of the tiny versions."""


def every_command(group: click.Group = root, before: str = "") -> Iterator[str]:
    context = click.Context(group)
    for name in group.list_commands(context):
        command = group.get_command(context, name)
        if isinstance(command, click.Group):
            yield from every_command(command, f"{before}{name} ")
        if not isinstance(command, click.Group) or command.invoke_without_command:
            yield before + name


def begins(line: str, command: str) -> bool:
    return f"{line} ".startswith(f"{command} ")


def refused_commands() -> list[str]:
    return [command for command in every_command() if any(begins(command, name) for name in LINUX_ONLY)]


def assert_exit_codes(expected: dict[str, int], cwd: Path, **variables: str) -> dict[str, str]:
    ended = run_all(expected, cwd, **variables)
    wrong = [f"dts {line}: {ended[line]}" for line, code in expected.items() if ended[line][0] != code]
    assert not wrong, "\n".join(wrong)
    assert [output for _, output in ended.values() if "'/proc" in output or "Traceback" in output] == []
    return {line: output for line, (_, output) in ended.items()}


def test_every_command_is_either_run_as_on_macos_or_refused_there() -> None:
    lines = [*WITH_A_SERVER, *WITH_A_REDIS, *ALONE, *IN_OTHER_TESTS]
    working = {command for command in every_command() if any(begins(line, command) for line in lines)}
    unclassed = set(every_command()) - working - set(refused_commands())
    assert not unclassed, "run each in a table of this file, or add it to dts_tools/cli/linux_only.py"
    assert not working & set(refused_commands())


def test_the_documentation_names_the_commands_that_need_linux() -> None:
    rows = [row for row in (ROOT / "docs/install.md").read_text().splitlines() if row.endswith("| no |")]
    assert set(re.findall(r"`dts ([a-z ]+)`", "".join(rows))) == set(LINUX_ONLY)


def test_commands_that_need_linux_name_the_way_out_and_change_nothing(tmp_path: Path) -> None:
    ended = run_all([*refused_commands(), "up 1 -d", "up --help"], tmp_path)
    assert ended.pop("up --help")[0] == 0
    for line, (code, output) in ended.items():
        assert code == 2, line
        assert re.fullmatch(
            r"dts: `dts [a-z ]+` needs Linux, and this is macOS\. .*`dts docs install#platforms`.*\n", output
        )
    assert not list(tmp_path.iterdir())


def test_an_agent_says_that_it_needs_linux_before_it_looks_for_redis(tmp_path: Path) -> None:
    done = run_on_macos(sys.executable, "-m", "stage1_mvp", "agent", cwd=tmp_path)
    assert done.returncode == 1
    assert "An agent needs Linux, and this is macOS. Run it in the dev container" in done.stderr


def test_the_client_commands_and_the_client_work_with_a_server_on_linux(tmp_path: Path) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    with ServerProcess(tmp_path / "linux").start() as server:
        with server.client() as client:
            # The list may have `no-leader` for some seconds after the start.
            until(lambda: not client.problems(), within=60)
        token = server.data / "admin-token"
        lines = {line.format(url=server.url, token=token): code for line, code in WITH_A_SERVER.items()}
        assert assert_exit_codes(lines, tmp_path)["run greet --wait"].count("hello\n") == 1
        program = "from dts_client import Client; print(Client().run('echo hi', timeout=60).result.output)"
        done = run_on_macos(
            sys.executable, "-c", program, cwd=tmp_path, DTS_API_URL=server.url, DTS_API_TOKEN=server.token
        )
    assert done.stdout.strip() == "hi", done.stderr


def test_a_redis_of_dts_infra_starts_serves_commands_and_stops(tmp_path: Path) -> None:
    lines = list(WITH_A_REDIS.items())
    try:
        exports = assert_exit_codes(dict(lines[:4]), tmp_path)["infra env"]
        url = re.search(r"DTS_REDIS_URL='(.*)'", exports)[1]
        outputs = assert_exit_codes(dict(lines[4:-1]), tmp_path, DTS_REDIS_URL=url)
    finally:
        stopped = assert_exit_codes(dict(lines[-1:]), tmp_path)
    assert "can't run here, because they need Linux" in outputs["doctor"]
    assert "Stopped redis" in stopped["infra down --delete-data"]


def test_commands_without_a_server_work(tmp_path: Path) -> None:
    assert_exit_codes(ALONE, tmp_path)
