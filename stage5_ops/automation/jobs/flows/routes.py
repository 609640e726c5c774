"""The route that adds a left-out machine to a run."""

from pydantic import Field

from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import INVALID_BODY, INVALID_WORKFLOW, NOT_FOUND
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import ApiModel, ResponseSpec
from stage5_ops.automation.jobs.flows.operations import LeftOutMachines


class LeftOutMachine(ApiModel):
    """A machine that a run has left out."""

    machine: str = Field(min_length=1, max_length=200, description="the id of its agent")


class MachineAdded(LeftOutMachine):
    """The run has tasks for this machine."""

    workflow_id: str
    existed: bool = Field(description="true if an earlier request has added them")
    warnings: list[str] = Field(description="for example, that a newer run of the job has succeeded")


ROUTES = [
    plain_route(
        LeftOutMachines.retry_on_machine,
        ResponseSpec("The machine's tasks are stored.", MachineAdded),
        body=json_body(LeftOutMachine),
        problems=(NOT_FOUND, INVALID_BODY, INVALID_WORKFLOW),
        tag="workflows",
    )
]
