"""Record: a task of the test mode, made from the document that a server would get."""

from copy import deepcopy
from datetime import UTC, datetime
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any

from dts_client.errors import InvalidTask
from dts_client.http import Document, Refused
from dts_client.status import Status
from dts_client.task_rules import FAILURE_WITHOUT_NEEDS
from dts_client.undo_order import WORK, OrderedStep, awaited_steps, undo_order

DEFAULTS: Document = {
    "name": "task",
    "type": "SHELL",
    "timeout": 3600.0,
    "retries": 0,
    "retryDelay": 1.0,
    "backoff": "exponential",
    "outputLimit": 8 << 20,
    "onAgentLost": "requeue",
    "priority": 4,
    "delay": 0.0,
    "when": "success",
    **dict.fromkeys(("reuse", "sandbox", "submits"), False),
    **dict.fromkeys(("content", "outputEncoding", "strategy", "scriptEncoding", "user", "files"), ""),
    **dict.fromkeys(("maxRetryDelay", "startAt", "startBy", "startWithin", "memory", "processes", "cwd", "notify")),
    **dict.fromkeys(("dependencies", "lateAfter", "maxLost", "returns", "http")),
    **{name: [] for name in ("args", "needs", "retryOn", "encoded")},
    **{name: {} for name in ("kwargs", "env", "labels", "tags", "limits", "rates", "secrets", "secretFiles")},
}
"""The fields of a task. A test compares them with the server's."""
CHILD_RULES = dict.fromkeys(DEFAULTS, "free") | dict.fromkeys(
    ("labels", "notify", "user", "secrets", "secretFiles", "sandbox", "files"), "inherited"
)
"""A test compares these with the server's, too."""
STEP_FIELDS = (
    *("params", "forEach", "onlyIf", "allowFailure", "undoes"),
    *("atOnce", "stopAfter", "job", "shards", "onEach", "requireAll"),
)
_IDS = ("taskId", "requestId", "project", "traceparent", "tracestate")
_UNSET = ("agent", "boot", "requestId", "startedAt", "finishedAt", "progress")
_RESULT = ("result", "reason", "exitCode", "error", "outputBytes", "returned")


class Record:
    """`sent` has the submitted fields, and `task` is the document that the API would return. Raises InvalidTask."""

    def __init__(self, task_id: str, sent: Document, workflow: str = "") -> None:
        if unknown := sent.keys() - {*DEFAULTS, *(STEP_FIELDS if workflow else _IDS)}:
            raise InvalidTask(f"{min(unknown)}: is not a field of a task; `dts docs fields` lists them")
        self.task_id, self.sent = task_id, sent
        self.task: Document = deepcopy(DEFAULTS) | dict.fromkeys(_UNSET + _RESULT)
        self.task |= {name: value for name, value in sent.items() if name not in STEP_FIELDS}
        self.update(taskId=task_id, status=Status.PENDING, workflow=workflow, createdAt=now())
        self.update(attempt=0, failures=0, lost=0, cancelRequested=False, type=self.task["type"].upper())
        _check_used_fields(self.task)
        self.followers: list[Record] = []
        self.awaited: list[Record] = []
        """The steps that a rollback or clean-up waits for, beside its needs."""
        self.work: list[Record] = []
        """Those of them whose failure starts a rollback."""
        self.artifacts: Path | None = None
        """The $TASK_ARTIFACTS of its last attempt."""
        self.step: Record | None = None
        """The step with `forEach`, if this is one of its items."""
        self.parent: Record | None = None
        """The task with `submits` that has submitted it."""
        self.held = False
        self.items: list[Record] = []
        self.expanded = False
        """Whether it is a step whose items have been created."""
        self.cause: Record | None = None
        """The failed or cancelled task that keeps its followers from running."""

    @property
    def status(self) -> Status:
        return Status(self.task["status"])

    @property
    def runnable(self) -> bool:
        return self.task["type"] == "CALL" and not (self.sent.get("shards") or self.sent.get("onEach"))

    def descends_from(self, ancestor: "Record") -> bool:
        parent = (self.step or self).parent
        while parent and parent is not ancestor:
            parent = (parent.step or parent).parent
        return parent is not None

    def update(self, **fields: Any) -> None:
        # A new dict, because other threads may be reading the old one.
        self.task = self.task | fields | {"updatedAt": now()}

    def end(self, status: Status, **fields: Any) -> None:
        allowed = status is Status.FAILED and (self.step or self).sent.get("allowFailure")
        self.cause = None if status is Status.SUCCESS or allowed else self
        self.update(status=status, finishedAt=now(), result="", outputBytes=0, backgroundEnded=0, **fields)

    def skip(self, why: str, cause: "Record | None" = None) -> None:
        self.end(Status.CANCELLED, reason="SKIPPED", error=why)
        self.cause = cause


def _check_used_fields(task: Document) -> None:
    if type(task["retries"]) is not int or not 0 <= task["retries"] <= 100:
        raise InvalidTask("retries: must be a whole number from 0 to 100")
    if task["when"] not in ("success", "failure", "always"):
        raise InvalidTask("when: must be success, failure or always")
    if task["when"] == "failure" and not task["needs"]:
        raise InvalidTask(FAILURE_WITHOUT_NEEDS)
    if not isinstance(task["env"], dict) or not all(isinstance(value, str) for value in task["env"].values()):
        raise InvalidTask("env: must map names to text; use str(value)")


def now() -> str:
    """Return the time as the API writes it."""
    return datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def names_in(step: Document, field: str) -> list[str]:
    """Return the steps in a field like `needs`, which may be one name instead of a list."""
    names = step.get(field, [])
    return [names] if isinstance(names, str) else list(names)


def sources_of(step: Document) -> list[str]:
    """Return the names of the steps whose values a step uses."""
    return [name for value in references_of(step) for name in _sources_in(value)]


def references_of(step: Document) -> list[Document]:
    """Return the references of a step to other steps."""
    values: list[Any] = [*step.get("params", {}).values(), step.get("forEach"), step.get("onlyIf")]
    return [value for value in values if _sources_in(value)]


def _sources_in(value: object) -> list[str]:
    return [value["task"], *_sources_in(value.get("default"))] if isinstance(value, dict) and "task" in value else []


def steps_of(workflow_id: str, steps: Document) -> list[Record]:
    """Return a record for each step of a workflow. Raises Refused."""
    needs: dict[str, list[str]] = {}
    for name, step in steps.items():
        listed = [*names_in(step, "needs"), *names_in(step, "undoes")]
        if step.get("when") == "failure" and not listed:
            raise _invalid(f"tasks.{name}: {FAILURE_WITHOUT_NEEDS}")
        if step.get("undoes") and step.get("when") not in ("failure", "always"):
            advice = "write `when: failure` beside it for a rollback, or `when: always` for a clean-up"
            raise _invalid(f"tasks.{name}.undoes: {advice}")
        needs[name] = list(dict.fromkeys([*listed, *sources_of(step)]))
        if unknown := needs[name] - steps.keys():
            raise _invalid(f"tasks.{name}: needs {min(unknown)!r}, which is not a task of this workflow")
    try:
        TopologicalSorter(needs).prepare()
    except CycleError as error:
        raise _invalid(f"the tasks need each other in a circle: {' -> '.join(error.args[1])}") from None
    used, records = {source for step in steps.values() for source in sources_of(step)}, []
    for name, step in steps.items():
        fields = {"name": name, **step, "needs": [f"{workflow_id}.{need}" for need in needs[name]]}
        if name in used and "forEach" not in step:
            fields.setdefault("returns", "json")
        records.append(Record(f"{workflow_id}.{name}", fields, workflow_id))
    _add_undo_order(dict(zip(steps, records, strict=True)), needs)
    return records


def _add_undo_order(records: dict[str, Record], needs: dict[str, list[str]]) -> None:
    steps = {}
    for name, record in records.items():
        undoes = names_in(record.sent, "undoes")
        lists_needs = not set(undoes).isdisjoint(names_in(record.sent, "needs"))
        allows_failure = bool(record.sent.get("allowFailure"))
        steps[name] = OrderedStep(needs[name], record.task["when"], undoes, lists_needs, allows_failure)
    order = undo_order(steps)
    work = [records[name] for name in order.get(WORK, ())]
    for name in order.keys() & records.keys():
        records[name].awaited = [records[other] for other in awaited_steps(order, order[name])]
        records[name].work = work if WORK in order[name] else []


def _invalid(why: str) -> Refused:
    return Refused({"code": "INVALID_WORKFLOW", "detail": why}, 400)
