"""Routes: answers the requests of clients in the test mode, as the REST API would."""

import json
import uuid
from collections import Counter
from collections.abc import Mapping
from urllib.parse import unquote

from dts_client.http import Document, Refused
from dts_client.inheritance import child_task, child_workflow
from dts_client.status import Status
from dts_client.testing.parents import asking_parent, with_files_of
from dts_client.testing.records import CHILD_RULES, Record, now, steps_of
from dts_client.testing.runner import Runner


class NeedsServer(AssertionError):
    """The test mode does not answer this request. Not a DtsError, which the application might catch."""


class Routes:
    """Thread-safe."""

    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        self._requests: dict[str, str] = {}
        self.stored: dict[str, dict[str, Document]] = {"jobs": {}, "schedules": {}, "workflows": {}}

    def answer(self, method: str, path: str, headers: Mapping[str, str], data: bytes | None) -> Document:  # noqa: C901, PLR0912
        """Return the JSON of the answer. Raises the errors of `Http.ask`, NeedsServer and NeverEnds."""
        body, waits = json.loads(data or "{}"), "wait=" in headers.get("Prefer", "")
        route = path.rpartition("/api/v1/")[2]
        parent = asking_parent(self._runner.records, f"{method} {route}", headers)
        match [method, *map(unquote, route.split("/"))]:
            case ["GET", kind, name, *_] if parent and not self._exists(name, parent):
                raise _not_found(kind[:-1], name)
            case ["POST", "tasks:batch"]:
                tasks = [self._inheriting(task, parent) for task in body["tasks"]]
                return {"results": [self._submit(task, parent) for task in tasks]}
            case ["POST", "tasks:cancel"]:
                records = map(self._runner.records.get, body["taskIds"])
                return {"results": [{"status": self._runner.cancel(record) if record else 404} for record in records]}
            case ["GET", "tasks", task_id]:
                return self._task(task_id, waits=waits)
            case ["POST", "workflows"]:
                return self._submit_workflow(self._inheriting(body, parent), parent)
            case ["GET", "workflows", workflow_id]:
                return self._workflow(workflow_id, waits=waits)
            case ["DELETE", "workflows", workflow_id]:
                self._runner.cancel_workflow(workflow_id)
                return self._workflow(workflow_id, waits=False)
            case ["GET", "workflows", workflow_id, "steps"]:
                return {"steps": self._workflow(workflow_id, waits=waits)["tasks"]}
            case ["POST", "bundles", _, "pieces"]:
                return {"done": True}
            case ["PUT", "jobs" | "schedules" as kind, name]:
                self.stored[kind][name] = {f"{kind[:-1]}Id": name, **body}
                return self.stored[kind][name]
            case ["GET", "jobs" | "schedules" as kind, name]:
                return self._find(kind, name)
            case ["POST", "schedules", name, "run"]:
                return self._run_schedule(self._find("schedules", name))
            case ["POST", "jobs", name, "runs"]:
                return self._record_run(name, body)
        raise NeedsServer(f"the test mode does not answer {method} {path}; test this call with a real server")

    def _exists(self, name: str, parent: Record | None) -> bool:
        """Return whether there is a task with this id or, for a parent, a task or workflow among its descendants."""
        record = self._runner.records.get(name)
        if parent and (workflow := self.stored["workflows"].get(name)):
            record = self._runner.records[f"{name}.{min(workflow['tasks'])}"]
        return record is not None and (not parent or record.descends_from(parent))

    def _inheriting(self, sent: Document, parent: Record | None) -> Document:
        if not parent:
            return sent
        around = {"project": "default", **self.stored["workflows"].get(parent.task["workflow"], {})}
        fields = parent.task | {
            name: parent.task.get(name) or around.get(name) for name in ("project", "files", "notify")
        }
        return (child_workflow if "tasks" in sent else child_task)(fields, with_files_of(fields, sent), CHILD_RULES)

    def _find(self, kind: str, name: str) -> Document:
        if name not in self.stored[kind]:
            raise _not_found(kind[:-1], name)
        return self.stored[kind][name]

    def _task(self, task_id: str, *, waits: bool) -> Document:
        if not (record := self._runner.records.get(task_id)):
            raise _not_found("task", task_id)
        if waits:
            self._runner.check_wait([record])
        return record.task

    def _submit(self, sent: Document, parent: Record | None = None) -> Document:
        with self._runner.lock:
            task_id = sent.get("taskId") or uuid.uuid4().hex
            if request_id := sent.get("requestId"):
                task_id = self._requests.setdefault(f"{sent.get('project') or 'default'}={request_id}", task_id)
            if earlier := self._runner.records.get(task_id):
                status = 200 if earlier.sent == sent else 409
                return {"taskId": task_id, "status": status, "problem": {"code": "ID_TAKEN"}}
            record = Record(task_id, sent)
            record.parent = parent
            if unknown := [need for need in record.task["needs"] if not self._exists(need, parent)]:
                return {"taskId": unknown[0], "status": 422, "problem": {"code": "UNKNOWN_NEED"}}
            self._runner.add([record])
        self._runner.run([record])
        return {"taskId": task_id, "status": 201}

    def _submit_workflow(self, sent: Document, parent: Record | None = None) -> Document:
        workflow_id = sent.get("workflowId") or uuid.uuid4().hex
        if sent.get("defaults"):
            raise NeedsServer("the test mode does not apply the `defaults` of a workflow; write them in each task")
        steps = steps_of(workflow_id, sent["tasks"])
        for step in steps:
            step.parent = parent
            step.update(project=sent.get("project"))
        earlier = self.stored["workflows"].setdefault(workflow_id, sent)
        if earlier is sent:
            self._runner.add(steps)
            self._runner.run(steps)
        elif earlier != sent:
            raise Refused({"code": "ID_TAKEN", "detail": f"another workflow has the id {workflow_id}"}, 409)
        return self._workflow(workflow_id, waits=False)

    def _workflow(self, workflow_id: str, *, waits: bool) -> Document:
        self._find("workflows", workflow_id)
        records = [record for record in list(self._runner.records.values()) if record.task["workflow"] == workflow_id]
        if waits:
            self._runner.check_wait(records)
        counts = Counter(record.status for record in records)
        if all(status.final for status in counts):
            ends = {record.cause.status for record in records if record.cause}
            status = next((end for end in (Status.FAILED, Status.CANCELLED) if end in ends), Status.SUCCESS)
        else:
            status = Status.PENDING if counts.keys() == {Status.PENDING} else Status.RUNNING
        return {"workflowId": workflow_id, "status": status, "counts": counts, "tasks": list(map(_step, records))}

    def _run_schedule(self, schedule: Document) -> Document:
        time = now().partition(".")[0] + "Z"

        def scheduled(task: Document) -> Document:
            return task | {"env": {**task.get("env", {}), "TASK_SCHEDULED_AT": time}}

        if workflow := schedule.get("workflow"):
            steps = {name: scheduled(step) for name, step in workflow["tasks"].items()}
            return self._submit_workflow(workflow | {"tasks": steps})
        if "task" in schedule:
            return self._submit(scheduled(schedule["task"]))
        return self._record_run(schedule["job"], schedule)

    def _record_run(self, job_id: str, body: Document) -> Document:
        answer = self._submit({"name": job_id, "requestId": body.get("requestId")})
        if answer["status"] == 201:
            job = {"jobId": job_id, "revision": 1, "params": body.get("params", {}), "startedBy": "test"}
            self._runner.records[answer["taskId"]].update(job=job)
        return {"taskId": answer["taskId"], "existed": answer["status"] != 201}


def _step(record: Record) -> Document:
    task = record.task
    name, *needs = (task_id.removeprefix(f"{task['workflow']}.") for task_id in (record.task_id, *task["needs"]))
    shown = ("taskId", "status", "when", "attempt", "agent", "startedAt", "finishedAt", "error")
    allowed = {"failureAllowed": True} if record.status is Status.FAILED and not record.cause else {}
    return {"name": name, "needs": needs, "skipped": task["reason"] == "SKIPPED", **allowed} | {
        key: task[key] for key in shown
    }


def _not_found(kind: str, name: str) -> Refused:
    return Refused({"code": "NOT_FOUND", "detail": f"there is no {kind} {name}"}, 404)
