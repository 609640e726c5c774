"""Each command on runs takes what any command prints, whoever types it."""

import json
import re
import shlex

import pytest
from click.testing import CliRunner, Result

from dts_tools.cli.root import root
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.access.tokens.operations import issue
from tests.stage5.system.projects.conftest import Server, apply

pytestmark = pytest.mark.long

JOB = "shop-report"
WORK = {
    "task": "task: {content: date}",
    "steps": "workflow: {tasks: {build: {content: date}, test: {content: date, shards: 2}}}",
}
CALLERS = {
    "admin": ("admin", [], []),
    "member": ("operator", [], ["shop"]),
    "runner": ("runner", [JOB], ["shop"]),
}
READERS = {"get": 0, "get --history --explain": 0, "logs": 0, "logs --json": 0, "logs -f": 1, "wait": 1, "trace": 0}
"""With their exit codes for a cancelled run."""


class Shell:
    def __init__(self, server: Server, caller: str) -> None:
        role, jobs, projects = CALLERS[caller]
        made = issue(
            server.service, f"a-{caller}", role, None, "test", jobs=jobs, projects=projects, all_projects=not projects
        )
        self._env = {"DTS_API_URL": server.url, "DTS_API_TOKEN": made["token"]}

    def __call__(self, line: str, code: int = 0) -> Result:
        done = CliRunner().invoke(root, line, env=self._env)
        assert done.exit_code == code, f"dts {line}\n{done.output}"
        return done

    def ids(self, line: str) -> list[str]:
        return [row.split("\t")[0] for row in self(line).stdout.splitlines()]


@pytest.fixture(params=WORK)
def work(request: pytest.FixtureRequest, server: Server) -> str:
    server.admin.add_project("shop")
    schedule = f"scheduleId: shop-yearly\ncron: 0 0 1 1 *\noverlap: queue\n{WORK[request.param]}"
    apply(server.admin, f"jobId: {JOB}\n{WORK[request.param]}", schedule)
    return request.param


@pytest.mark.parametrize("caller", CALLERS)
def test_each_command_takes_what_each_command_prints(server: Server, work: str, caller: str) -> None:
    dts = Shell(server, caller)
    printed = [*dts.ids(f"run {JOB}"), *dts.ids(f"job history {JOB}"), *dts.ids("list"), f"{JOB}#1", f"{JOB} #1"]
    if work == "steps":
        printed += [f"{JOB}#1.{dts.ids(f'get {JOB}#1')[-1]}", f"{JOB} #1 / build", f"{printed[0]}.test"]
    if caller != "runner":
        printed += [*dts.ids("schedule run shop-yearly"), *dts.ids("workflow list"), *dts.ids("submit date")]

    for name in map(shlex.quote, dict.fromkeys(printed)):
        dts(f"cancel {name}")
        for command, code in READERS.items():
            dts(f"{command} {name}", code)
        # These find it. But without an archive no task has files, and nothing needs an approval.
        is_task = "taskId" in json.loads(dts(f"get {name} --json").stdout)
        dts(f"artifacts {name}", ExitCode.REFUSED if is_task else 0)
        dts(f"approve --yes {name}", ExitCode.REFUSED)
        if caller == "runner":
            server.admin.retry(dts.ids("list --status CANCELLED"))
        else:
            dts(f"retry {name}")
        assert dts.ids("list --status CANCELLED") == []


@pytest.mark.usefixtures("work")
@pytest.mark.parametrize("caller", CALLERS)
def test_a_name_reads_the_newest_run_and_changes_none(server: Server, caller: str) -> None:
    dts = Shell(server, caller)
    assert "has no runs" in dts(f"logs {JOB}", ExitCode.NOT_FOUND).stderr
    _, newest = (dts.ids(f"run {JOB}")[0] for _ in range(2))

    shown = dts(f"get {JOB} --json")
    assert newest in json.loads(shown.stdout).values()
    assert f"is {JOB}#2" in shown.stderr

    offered = re.findall(r"^  dts (cancel \S+)", dts(f"cancel {JOB}", ExitCode.NOT_FOUND).stderr, re.MULTILINE)
    assert offered == [f"cancel {JOB}#2", f"cancel {JOB}#1"]
    assert dts.ids("list --status CANCELLED") == []
    assert not any("refused" in entry for entry in server.admin.audit())


@pytest.mark.usefixtures("work")
def test_the_name_of_a_schedule_or_task_reads_its_newest_run(server: Server) -> None:
    dts = Shell(server, "member")
    for name, start in {"shop-yearly": "schedule run shop-yearly", "'my sum'": "submit -n 'my sum' date"}.items():
        (run,) = dts.ids(start)
        assert f"is {run}." in dts(f"get {name}").stderr
        assert f"dts cancel {run} " in dts(f"cancel {name}", ExitCode.NOT_FOUND).stderr
