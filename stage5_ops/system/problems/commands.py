"""`dts status` and `dts silence`."""

import shlex
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
from click.core import ParameterSource

from common.text.formatting import plural
from dts_tools.cli.context_keys import API_URL
from dts_tools.cli.errors import NotFound, Unreachable
from dts_tools.cli.options import SECONDS, json_option, tasks_option
from dts_tools.output.console import Cell, on_terminal, print_details, print_json, print_line, print_note, print_table
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.base.data_option import data_option, default_path
from stage5_ops.base.target_option import has_server

if TYPE_CHECKING:
    from dts_tools.cli.connection import TaskConnection

COLUMNS = ("problemId", "since", "silencedUntil", "summary", "advice")
MOST_FAILING = 20
"""How many failing jobs get a line of their own."""
MOST_OLDER_AGENTS = 20
"""How many agents of older releases are named."""
SLOW = 15.0
"""After so many seconds without an answer, `dts status` prints advice. A request to a frozen API takes minutes."""
NO_ANSWER = (
    "If this lasts, run `dts status --data DIR` on its machine and read its log. "
    "If one of its processes is frozen, restart `dts server`."
)
LOCAL_ADVICE = (
    "This cluster was started by `dts up`: `dts ps` shows its processes, `dts fault start NAME` restarts a dead one, "
    "and `dts fault thaw NAME` resumes a frozen one."
)
PROCESS_PROBLEMS = ("store-down", "server-down", "no-leader", "agent-lost", "queue-stalled", "steps-stuck")
"""The kinds whose remedy is to restart a process. Their own advice is for `dts server` and for machines."""


@click.command(short_help="Show what is wrong, and what to do.")
@json_option
@tasks_option
@data_option
@click.pass_context
def status(ctx: click.Context, as_json: bool, redis_url: str | None, data: Path | None) -> None:
    """List the problems that need your attention, like a lost agent, a stuck schedule or a full disk (dts server).

    Run this first when something seems wrong. Each problem comes with advice on what to do, and `dts docs
    troubleshooting` explains each kind.

    \b
    Examples:
      dts status
      dts status --data /var/lib/dts-server
      dts status --json | jq -r '.problems[] | select(.silencedUntil == null).summary'

    The command uses your login or, on the server's machine, the server's data directory.

    On standard error, it also lists the jobs whose newest run has failed, the jobs with open work (work that still has
    to be repaired or closed), everything that is paused, and the agents that are stopping or are older than the
    server. These don't change the exit code.

    To stop the notifications about a problem for a day, run `dts silence ID --for 1d`.

    In a pipe the columns are: id, since, silenced until, summary, what to do.

    \b
    Exit codes: 0 no problems · 1 problems, also silenced ones · 2 the server is not of stage 5 ·
    4 not allowed · 5 no server
    """
    from dts_tools.cli.connection import local_stage
    from dts_tools.cli.problem_notes import note_no_receiver
    from stage5_ops.automation.open_work.terminal import describe_row, note_open_work, read_open_work
    from stage5_ops.automation.pause_records.terminal import note_paused_schedules, note_pauses, read_pauses

    with _open(ctx, redis_url, data) as connection:
        is_local = not data and local_stage(connection, redis_url)
        found = _read_problems(connection, LOCAL_ADVICE if is_local else NO_ANSWER)
        failing = _read_failing(connection)
        open_work = read_open_work(connection.http)
        paused = read_pauses(connection.http)
        older_agents = _read_older_agents(connection)
        stopping_agents = [] if as_json else _read_stopping_agents(connection)
        now = connection.clock.time()
    found = _with_local_advice(found) if is_local else found
    problems = found["problems"]
    owed = {row["jobId"]: describe_row(row) for row in open_work["jobs"]} if open_work else {}
    paused_jobs = {job for pause in paused["pauses"] if pause["state"] == "active" for job in pause["jobs"]}
    has_paused_jobs = paused["pausedSchedules"] or paused_jobs
    is_all_done = failing == [] and open_work is not None and not owed and not has_paused_jobs
    if as_json:
        print_json({**found, "failing": failing, "openWork": open_work, "olderAgents": older_agents, **paused})
    elif not problems:
        print_note(Cell("No problems.", "green") if is_all_done else "The system itself works.")
    elif on_terminal():
        for problem in problems:
            print_details(_details(problem, now))
            print_line("")
    else:
        print_table(COLUMNS, ([problem[name] or "-" for name in COLUMNS] for problem in problems))
    if not as_json:
        note_pauses(paused["pauses"])
        note_paused_schedules(paused)
        _note_failing(failing or [], owed, now)
        note_open_work(open_work, {job["name"] for job in (failing or [])[:MOST_FAILING]}, paused_jobs)
        _note_older_agents(older_agents or [])
        _note_stopping_agents(stopping_agents)
        _note_silences(found)
        _note_local_advice(problems if is_local else ())
    if not is_local:
        note_no_receiver(found)
    ctx.exit(ExitCode.FAILED if problems else ExitCode.OK)


@click.command(short_help="Stop the messages about a problem for a time.")
@click.argument("problem_id", metavar="PROBLEM")
@click.option("--for", "length", type=SECONDS, help="How long, like 2h or 7d; at most 365d.")
@click.option("--end", is_flag=True, help="End the silence now.")
@json_option
@tasks_option
@data_option
@click.pass_context
def silence(
    ctx: click.Context, /, problem_id: str, length: float | None, end: bool, as_json: bool, **where: Any
) -> None:
    """Send no messages about PROBLEM for a time, and hide its banner. `dts status` still lists it, with its id.

    You can silence a problem before it begins, like agent-lost:NAME before a reboot. If the problem outlasts the
    silence, it is sent. This needs the role admin.

    \b
    Examples:
      dts silence agent-lost:db1 --for 2d
      dts silence agent-lost:db1 --end

    \b
    Exit codes: 0 done · 2 wrong usage · 3 the id is unknown · 4 not allowed · 5 no server
    """
    from dts_client.problems import request_silence
    from stage5_ops.base.problems import LONGEST_SILENCE, why_not_silenced

    if end == (length is not None):
        raise click.UsageError("give either --for with a duration, like --for 2h, or --end.")
    if length is not None and not 1 <= length <= LONGEST_SILENCE:
        raise click.UsageError("--for takes from 1s to 365d.")
    seconds = length or 0
    with _open(ctx, **where) as connection:
        exists = request_silence(connection.http, problem_id, seconds)
    if not exists:
        raise NotFound(why_not_silenced(problem_id))
    if as_json:
        print_json({"problemId": problem_id, "seconds": seconds})
    elif end:
        print_note(f"{problem_id} is no longer silenced.")
    else:
        print_note(f"Silenced. To undo this, run `dts silence {shlex.quote(problem_id)} --end`.")


def _read_problems(connection: TaskConnection, advice: str) -> Any:
    """Return the list of problems. If the server can't give it, raise an error with this advice."""
    from dts_client.errors import NotConnected, Unavailable, Unready, Untrusted
    from dts_client.problems import PATH

    if not connection.api:
        # The advice is about a server that does not answer.
        return connection.http.ask("GET", PATH)
    note = threading.Timer(SLOW, print_note, [f"The server has not answered yet. {advice}"])
    note.start()
    try:
        return connection.http.ask("GET", PATH)
    except NotConnected, Unready, Untrusted:
        raise
    except Unavailable as error:
        raise Unreachable(f"the server can't list its problems: {str(error).rstrip('.')}. {advice}") from error
    finally:
        note.cancel()


def _with_local_advice(found: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the list of problems with advice for a cluster of `dts up`."""
    problems = []
    for problem in found["problems"]:
        advice = LOCAL_ADVICE if problem["kind"] in PROCESS_PROBLEMS else problem["advice"]
        problems.append({**problem, "advice": advice})
    return {**found, "problems": problems}


def _read_failing(connection: TaskConnection) -> list[Mapping[str, str]] | None:
    """Return None if they can't be read. That must not hide the problems, which may be the reason."""
    from dts_client.errors import DtsError
    from dts_client.problems import PATH

    try:
        return list(connection.http.ask("GET", f"{PATH}/failing-jobs")["failing"])
    except DtsError as error:
        print_note(f"warning: the failing jobs can't be listed: {error}")
        return None


def _read_older_agents(connection: TaskConnection) -> list[Mapping[str, str]] | None:
    """Return None if they can't be read, like `_read_failing`."""
    from dts_client.errors import DtsError
    from dts_client.problems import PATH

    try:
        return list(connection.http.ask("GET", f"{PATH}/older-agents")["agents"])
    except DtsError as error:
        print_note(f"warning: the releases of the agents can't be checked: {error}")
        return None


def _note_older_agents(agents: Sequence[Mapping[str, str]]) -> None:
    if not agents:
        return
    names = ", ".join(f"{agent['agent']} ({agent['version']})" for agent in agents[:MOST_OLDER_AGENTS])
    if others := agents[MOST_OLDER_AGENTS:]:
        names += f" and {len(others)} more"
    server_version = agents[0]["serverVersion"]
    print_note(f"These agents are older than the server ({server_version}): {names}. Upgrade them: `dts docs upgrade`")


def _read_stopping_agents(connection: TaskConnection) -> list[Mapping[str, Any]]:
    """Return the agents whose stop waits for running tasks."""
    from dts_client.errors import DtsError
    from stage5_ops.base.agent_api.protocol import WHILE_STOPPING

    try:
        agents = connection.http.ask("GET", "/api/v1/agents")["agents"]
    except DtsError:
        # The request for the agents' releases has warned already.
        return []
    return [agent for agent in agents if agent["unready"] in WHILE_STOPPING and agent["holds"]]


def _note_stopping_agents(agents: Sequence[Mapping[str, Any]]) -> None:
    for agent in agents:
        name, tasks = agent["agent"], plural(agent["holds"], "running task")
        print_note(f"Agent {name} is stopping, and waits for {tasks}: `dts list --agent {name} --status RUNNING`")


def _note_local_advice(problems: Sequence[Mapping[str, Any]]) -> None:
    if problems and not any(problem["kind"] in PROCESS_PROBLEMS for problem in problems):
        print_note(LOCAL_ADVICE)


def _note_silences(found: Mapping[str, Any]) -> None:
    present = {problem["problemId"] for problem in found["problems"]}
    for silenced in found.get("silences", ()):
        if silenced["problemId"] not in present:
            print_note(f"{silenced['problemId']} is silenced until {silenced['silencedUntil']}.")


def _note_failing(failing: Sequence[Mapping[str, str]], owed: Mapping[str, str], now: float) -> None:
    from dts_tools.cli.views.times import ago

    for job in failing[:MOST_FAILING]:
        if job.get("missed"):
            cause = "it missed its time"
            command = shlex.join(["dts", "schedule", "get", job["name"]])
        else:
            cause = "last"
            command = shlex.join(["dts", "logs", job["run"]])
        text = f"The {job['kind']} {job['name']} is failing, {cause} {ago(job['finishedAt'], now)}: {command}"
        if job["name"] in owed:
            text += f"   # open work: {owed[job['name']]}"
        print_note(Cell(text, "yellow"))
    if others := [job["name"] for job in failing[MOST_FAILING:] if job["name"] not in owed]:
        print_note(Cell(f"Also failing: {', '.join(others)}", "yellow"))


def _details(problem: Mapping[str, Any], now: float) -> Iterator[tuple[str, Cell | str]]:
    from dts_tools.cli.views.times import ago
    from stage5_ops.base.problems import split_id

    if project := split_id(problem["problemId"])[0]:
        yield "project", project
    yield "problem", Cell(problem["summary"], "yellow" if problem["silencedUntil"] else "bold red")
    yield "what to do", problem["advice"]
    if problem["since"]:
        yield "began", ago(problem["since"], now)
    if problem["silencedUntil"]:
        yield "silenced", f"until {problem['silencedUntil']}"
    yield "id", problem["problemId"]
    yield "more", f"dts docs troubleshooting#{problem['kind']}"


@contextmanager
def _open(ctx: click.Context, redis_url: str | None, data: Path | None) -> Iterator[TaskConnection]:
    """Open --data, or the server that other commands use, or else the default data directory."""
    from dts_client.http import Misdirected, Refused
    from dts_tools.cli.connection import local_stage, open_tasks
    from stage5_ops.base.refusals import WrongInput

    if data and (ctx.meta.get(API_URL) or ctx.get_parameter_source("redis_url") is ParameterSource.COMMANDLINE):
        raise click.UsageError("--data can't be combined with --api-url or --redis-url: name one server.")
    if not data and not has_server(ctx, redis_url):
        data = default_path()
        if not (data / "server.json").exists():
            raise Unreachable("no server is set. Run `dts login URL`, or on the server's machine add --data DIR")
    try:
        with _open_directory(data) if data else open_tasks(ctx, redis_url) as connection:
            if not data and (stage := local_stage(connection, redis_url)) in range(1, 5):
                advice = "`dts ps` shows its processes, and `dts doctor` checks it"
                raise WrongInput(f"stage {stage} runs here, and only stage 5 lists problems. {advice}")
            yield connection
    except Refused as refused:
        if refused.code != "NOT_FOUND" or isinstance(refused, Misdirected):
            raise
        advice = "that needs `dts server` or stage 5. On stage 4, use `dts doctor`"
        raise WrongInput(f"this API can't list problems: {advice}") from None


@contextmanager
def _open_directory(data: Path) -> Iterator[TaskConnection]:
    from common.clock import SystemClock
    from common.domain.tracing import called_by
    from dts_tools.cli.connection import Connection, current_caller
    from stage5_ops.access.tokens.direct import service_of_directory
    from stage5_ops.base.data_directory import DataDirectory

    directory = DataDirectory(data)
    if not directory.has_server():
        advice = f"Start its service, or run `dts server{directory.option}`"
        raise Unreachable(f"the server of {directory.path} is not running, so no task starts. {advice}")
    with service_of_directory(data) as service, called_by(current_caller()):
        yield Connection(service, SystemClock())


COMMANDS = [status, silence]
