"""Lets commands take `release#42` in place of an id. Internal."""

from collections.abc import Callable
from functools import wraps
from typing import ParamSpec, TypeVar

import click

from dts_client.run_names import RunId, RunName
from dts_tools.cli.errors import NotFound

P = ParamSpec("P")
T = TypeVar("T")


class WorkflowRun(str):
    """The id of a workflow that was given by its number, so the user need not know that it is a workflow."""

    __slots__ = ()


def takes_runs(parameter: str, *, workflow: bool = False) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Replace names of runs in this parameter of a command by ids. With `workflow`, refuse a run that is a task."""

    def decorate(command: Callable[P, T]) -> Callable[P, T]:
        @wraps(command)
        def with_ids(*args: P.args, **values: P.kwargs) -> T:
            if isinstance(given := values[parameter], tuple):
                values[parameter] = tuple(_id_of(text, workflow=workflow) for text in given)
            elif isinstance(given, str):
                values[parameter] = _id_of(given, workflow=workflow)
            return command(*args, **values)

        return with_ids

    return decorate


def _id_of(text: str, *, workflow: bool) -> str:
    if not (name := RunName.parse(text)):
        return text
    if not (run := _find(name)):
        raise NotFound(f"there is no run {name}. `dts job history {name.job_id}` lists the runs of that job")
    if "workflowId" in run:
        return run["workflowId"] + name.step if name.step else WorkflowRun(run["workflowId"])
    if workflow or name.step:
        whole = name._replace(step="")
        raise NotFound(f"{whole} is a single task, not a workflow. `dts get {whole}` shows it")
    return run["taskId"]


def _find(name: RunName) -> RunId | None:
    from dts_client.resources import read_item
    from dts_tools.cli.connection import open_tasks

    ctx = click.get_current_context()
    with open_tasks(ctx, ctx.params.get("redis_url")) as place:
        if not place.api:
            from common.service import stage5

            return stage5.operations(place.service).job_run(name.job_id, name.number)
        if not (run := read_item(place.api, f"/api/v1/jobs/{name.job_id}/runs", str(name.number))):
            return None
        return RunId(workflowId=run["workflowId"]) if "workflowId" in run else RunId(taskId=run["taskId"])
