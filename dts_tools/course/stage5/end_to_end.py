"""Helpers for checks in which all programs work together: API, service, scheduler, agent and manager."""

import json

from dts_tools.course.check_run import CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.stage4.providers import FIRST, start_providers, with_service
from dts_tools.course.stage4.requests import AS_JSON, CREATED, PATH, Reply, post
from dts_tools.course.tasks import JournaledTask
from dts_tools.lab.fair_clock import poll_until

ONE_OF_EACH = ("api-1", "scheduler-1", "manager-1", "agent-1")
ACCEPTED_WITHIN = 15.0
"""The time limit for an API to accept tasks again after an outage of Redis, in seconds."""
ENDED_WITHIN = 20.0
"""The time limit for a task, in seconds. It is enough if all programs have just started or lost a server."""


def start_with_service(trial: CheckRun, *names: str) -> None:
    """Start these programs, after a provider if the student has written the service."""
    start_providers(trial, *with_service(trial, FIRST))
    trial.start_all(*names)


def submitted(trial: CheckRun, task: JournaledTask) -> JournaledTask:
    """Submit a task to the API, and repeat the request until it is accepted."""
    shown = json.dumps({"taskId": task.id, "content": task.shown}, ensure_ascii=False)
    trial.did(f"curl 127.0.0.1:{trial.programs['api-1'].port}{PATH} {AS_JSON} -d '{shown}'")
    reply = Reply(0)

    def accepted() -> bool:
        nonlocal reply
        body = {"taskId": task.id, "requestId": task.id, "content": task.content}
        reply = post(trial, body, quiet=True)
        return reply.status in CREATED or bool(trial.gave_up())

    poll_until(accepted, ACCEPTED_WITHIN, every=0.2)
    trial.expect("accepted", reply.is_one_of(CREATED), within=0)
    return task


def ended(trial: CheckRun, *tasks: JournaledTask, status: str = "SUCCESS") -> Expectation:
    """Expect this final status of all tasks."""

    def look() -> tuple[bool, str]:
        found = {task.id: str(trial.redis.hget(task.key, "status") or "") for task in tasks}
        return set(found.values()) == {status}, "\n".join(f"{name} {seen}".strip() for name, seen in found.items())

    return Expectation("\n".join(f"{task.id} {status}" for task in tasks), look)
