"""Opens the API for `dts approve` and `dts reject`, and prints requests."""

import json
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, cast

import click

from common.features.stage5.jobs.approval_reports import decision_text
from common.features.stage5.jobs.revisions import commit_text
from dts_client.approvals import Approvals
from dts_client.errors import NotAllowed
from dts_client.http import Http
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.errors import Refused
from dts_tools.cli.views.times import ago
from dts_tools.output.console import Cell, print_details, print_json, print_line, print_note, print_table
from stage5_ops.automation.approvals.answers import CoveredTask, NeededOutput, RequestDocument
from stage5_ops.base.approval_views import with_short_values
from stage5_ops.base.refusals import open_api
from stage5_ops.base.runs import RunRef

COLUMNS = ("id", "job", "task", "parameters", "started by", "expires", "yours to decide")
_WHY_NOT = {"OWN_APPROVAL": "no: your own", "FORBIDDEN": "no: your role"}
_SHORTENED = "{n} characters; --dry-run --json prints them all"
_SETTINGS = ("dependencies", "args", "kwargs", "env", "cwd", "user", "labels", "secrets", "secretFiles")


class ApprovalApi(Approvals):
    """The client's requests for approvals, on the connection of a command."""

    def __init__(self, connection: TaskConnection, api: Http) -> None:
        self.connection, self._http = connection, api

    def waiting(self) -> list[RequestDocument]:
        """Return the requests that wait."""
        return cast(list[RequestDocument], list(self.approvals()))

    def request(self, run_id: str) -> RequestDocument:
        """Return the request of a task or workflow."""
        return cast(RequestDocument, self.approval(run_id))

    def decide(self, verb: str, request: RequestDocument, comment: str) -> RequestDocument:
        """Approve or reject exactly this request. One that will be refused is sent too, so that it is audited."""
        refusal = request["refusal"]
        if not request["askedAt"]:
            raise Refused(refusal["detail"] if refusal else "it has not asked for approval yet")
        try:
            return cast(RequestDocument, self._decide(verb, request["taskId"], comment, request["askedAt"]))
        except NotAllowed as error:
            if not refusal:
                raise
            # The usual advice, to use another token, would be wrong here.
            raise Refused(refusal["detail"]) from error

    def now(self) -> float:
        """Return the time in seconds since 1970."""
        return self._http.clock.time()


@contextmanager
def open_approvals(ctx: click.Context) -> Iterator[ApprovalApi]:
    """Yield the approvals of the API that this command uses. Raises a CommandError without an API, or if it refuses."""
    with open_api(ctx, "only an API can identify who approves") as (connection, api):
        yield ApprovalApi(connection, api)


def print_waiting(requests: Sequence[RequestDocument], now: float, *, as_json: bool) -> None:
    """Print the requests that wait."""
    if as_json:
        print_json({"approvals": requests})
    elif requests:
        print_table(
            COLUMNS,
            (_row(one, now) for one in requests),
            elastic=["parameters"],
            optional=["yours to decide", "parameters", "started by", "expires", "task"],
        )
        print_note("`dts approve ID` shows one, and asks before it approves.")
    else:
        print_note("Nothing waits for approval.")


def print_request(request: RequestDocument, now: float) -> None:
    """Print all that a decision is for."""
    print_details(_request_details(request, now))
    for output in request.get("outputs", ()):
        print_line("")
        print_details(_output_details(output))
    if more := request.get("outputsNotShown"):
        print_line(f"It needs {more:,} more tasks; `dts get {request['workflowId']}` lists them.")
    for task in request["tasks"]:
        print_line("")
        print_details(_task_details(cast(CoveredTask, with_short_values(task, _SHORTENED)), request))


def _name(request: RequestDocument) -> str:
    return f"{request['jobId']}#{request['number']}" if request.get("number") else ""


def _row(request: RequestDocument, now: float) -> Sequence[Cell | str]:
    refusal = request["refusal"]
    return (
        request["taskId"],
        Cell(_name(request) or request["jobId"], plain=request["jobId"]),
        "(all)" if request["scope"] == "workflow" else request["name"] if request["workflowId"] else "",
        _pairs(request["params"]),
        request["startedBy"],
        Cell(ago(request["until"] or "", now), plain=request["until"]),
        _WHY_NOT.get(refusal["code"], "no") if refusal else "yes",
    )


def _request_details(request: RequestDocument, now: float) -> Iterator[tuple[str, Cell | str]]:
    yield "job", f"{request['jobId']}, revision {request['revision']}"
    if request.get("commit"):
        yield "commit", commit_text(request["commit"])
    yield "run", Cell(_name(request) or RunRef.of(request).id, plain=RunRef.of(request).id)
    yield from _parameters(request["params"])
    yield "started by", request["startedBy"]
    others = {"scheduled by": request["scheduledBy"], "retried by": [request["retriedBy"] or ""]}
    for name, people in {**others, "written by": request.get("writtenBy", [])}.items():
        if any(people):
            yield name, ", ".join(dict.fromkeys(people))
    yield "approval", " by ".join(filter(None, (request["state"], request["decidedBy"])))
    if request["comment"]:
        yield "comment", request["comment"]
    if request["state"] == "waiting" and (until := request["until"]):
        yield "expires", Cell(f"{until}  ({ago(until, now)})", plain=until)
    yield from (("decision", decision_text(decision)) for decision in request.get("decisions", ()))
    if approvers := request.get("approvedBefore"):
        yield "same work", f"approved before by {', '.join(approvers)}"
    yield from (("warning", Cell(warning["message"], "yellow")) for warning in request.get("warnings", ()))


def _output_details(output: NeededOutput) -> Iterator[tuple[str, str]]:
    yield "needed task", f"{output['name']} ({output['status']})"
    yield "output", "(it can't be read now)" if output["text"] is None else output["text"].rstrip("\n") or "(none)"
    if output["truncated"]:
        yield "all output", f"dts logs {output['taskId']}"


def _task_details(task: CoveredTask, request: RequestDocument) -> Iterator[tuple[str, str]]:
    yield "task", task["name"] + (f" ({task['count']} of them)" if task["count"] > 1 else "")
    if task["jobId"] != request["jobId"]:
        yield "job", f"{task['jobId']}, revision {task['revision']}"
        yield from _parameters(task["params"])
    if task.get("agents"):
        yield "machines", ", ".join(task["agents"])
    if task["needs"]:
        yield "needs", ", ".join(task["needs"]) + ("" if task["when"] == "success" else f" (when: {task['when']})")
    content = task["content"]
    label = "http" if task.get("http") else "command"
    yield (
        label if task["type"] == "SHELL" else task["type"],
        content if isinstance(content, str) else shlex.join(content),
    )
    if task.get("files"):
        yield "files", f"{task['files']}  (`dts job files {task['jobId']} -r {task['revision']}` lists them)"
    for name in _SETTINGS:
        if value := task.get(name):
            yield name, value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    for name, value in task.get("step", {}).items():
        yield name, json.dumps(value, ensure_ascii=False)
    once = task["onAgentLost"] == "fail" or task.get("maxLost") == 1
    again = "" if once else "; it also starts again if its agent is lost"
    yield "attempts", f"up to {task['attempts']}{again}" if task["attempts"] > 1 else f"1{again}"


def _parameters(params: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    # As JSON, so that a line break in a value can't look like another row.
    return (("param", f"{name} = {json.dumps(value, ensure_ascii=False)}") for name, value in params.items())


def _pairs(params: Mapping[str, Any]) -> str:
    return " ".join(f"{name}={json.dumps(value, ensure_ascii=False)}" for name, value in params.items())
