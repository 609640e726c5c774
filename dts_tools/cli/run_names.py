"""Lets commands take `release#42` in place of an id. Internal."""

from collections.abc import Callable, Mapping
from functools import wraps
from typing import Any, cast

import click

from dts_client.run_names import RunName
from dts_tools.cli.errors import NotFound
from dts_tools.cli.options import F


class WorkflowRun(str):
    """The id of a workflow that was given by its number, so the user need not know that it is a workflow."""

    __slots__ = ()


def takes_runs(parameter: str, *, workflow: bool = False) -> Callable[[F], F]:
    """Replace names of runs in this parameter of a command by ids. With `workflow`, refuse a run that is a task."""

    def decorate(command: F) -> F:
        @wraps(command)
        def with_ids(*args: Any, **values: Any) -> Any:
            if isinstance(given := values[parameter], tuple):
                values[parameter] = tuple(_id_of(text, workflow=workflow) for text in given)
            elif given:
                values[parameter] = _id_of(given, workflow=workflow)
            return command(*args, **values)

        return cast(F, with_ids)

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


def _find(name: RunName) -> Mapping[str, str] | None:
    from dts_client.resources import read_item
    from dts_tools.cli.connection import open_tasks

    ctx = click.get_current_context()
    with open_tasks(ctx, ctx.params.get("redis_url")) as place:
        if place.api:
            return read_item(place.api, f"/api/v1/jobs/{name.job_id}/runs", str(name.number))
        # An operation of stage 5, which the service finds at run time.
        found: Mapping[str, str] | None = cast(Any, place.tasks).job_run(name.job_id, name.number)
        return found
