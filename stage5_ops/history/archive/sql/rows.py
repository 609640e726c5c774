"""Converts records to the values of columns, and back."""

import hashlib
import json
import re
import zlib
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.errors import CorruptTask
from common.domain.ids import task_id_of
from common.domain.query import Query, function_of
from common.domain.status import Status
from common.features.queries.search import pairs_in
from common.features.stage5.manual_waits import ManualWait, seconds_waited
from common.features.stage5.run_warnings import steps_without_machines
from common.features.workflows.dependencies import WorkflowTaskState, workflow_status
from common.text.timestamps import to_ms_or_zero
from dts_client.param_texts import as_text
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.objects.names import task_prefix
from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow

Row = dict[str, Any]
DAY_MS = 86_400_000
FUNCTION_MARK = "\t"
"""Precedes a call's function in the column `folded`. Names and ids can't have it."""
PARAM_MARK = "="
"""Precedes the value of a parameter in `task_tags`. No tag begins with it."""
MAX_INDEXED = 400
"""How many characters of a value are indexed. Valid ones are shorter; PostgreSQL refuses more than 2,700 bytes."""

_SCHEDULED = re.compile(r"(.+)\.\d+T\d+Z(?:\.run)?")
_json = json.JSONEncoder(separators=(",", ":")).encode
_DICTIONARY = (
    rb'"job":"","jobRevision":"1","jobParams":"{}","jobStartedBy":"","workflow":"","tags":"","needs":"","taskId":"'
    rb'","status":"FAILED","status":"SUCCESS","attempt":"1","digest":"","requestId":"","createdAt":"20Z","updatedAt":"'
    rb'","name":"","type":"SHELL","timeout":"3600","retries":"0","retryDelay":"1","outputLimit":"8388608",'
    rb'"onAgentLost":"requeue","content":"","agent":"","boot":"","startedAt":"","reason":"EXIT_CODE","exitCode":"0",'
    rb'"error":"","result":"","outputBytes":"","reported":"1","failures":"0","lost":"0","finishedAt":"'
    rb'["{\"at\":\"20Z\",\"verb\":\"submit\",\"from\":\"\",\"to\":\"PENDING\",\"attempt\":0,\"by\":\"'
    rb"Z\",\"verb\":\"assign\",\"from\":\"PENDING\",\"to\":\"SCHEDULED\",\"attempt\":1,\"by\":\"\",\"why\":\""
    rb"Z\",\"verb\":\"start\",\"from\":\"SCHEDULED\",\"to\":\"RUNNING\",\"agent\":\"\",\"boot\":\""
    rb'Z\",\"verb\":\"report\",\"from\":\"RUNNING\",\"to\":\"SUCCESS\",\"exitCode\":0,\"proof\":{\"by\":\"cgroup\"}}"]]'
)
"""Text that most tasks have, for zlib. Stored rows refer to it, so it must never change."""


def pack(value: object) -> bytes:
    """Return compressed JSON. It is ASCII, so NUL and surrogates survive."""
    # A small window: allocating the usual one takes longer than compressing a task.
    compressor = zlib.compressobj(3, wbits=13, memLevel=5, zdict=_DICTIONARY)
    return compressor.compress(_json(value).encode()) + compressor.flush()


def unpack(body: bytes, what: str) -> Any:
    """Read what `pack` returned. Raises CorruptTask."""
    try:
        decompressor = zlib.decompressobj(zdict=_DICTIONARY)
        text = decompressor.decompress(body)
        if not decompressor.eof:
            raise ValueError("its end is missing")
        return json.loads(text)
    except (zlib.error, ValueError) as error:
        raise CorruptTask(f"{what} can't be read back from the archive: {error}; restore it from a backup") from error


def task_row(task: ArchivedTask) -> Row:
    """Return the columns of `tasks`, except `id`."""
    stored = task.stored
    type_, name, agent, job, workflow = (
        text[:MAX_INDEXED] for text in (stored.type, stored.name, stored.agent, stored.job_id, stored.workflow_id)
    )
    return {
        "task_id": task.task_id,
        "created_ms": task.created_ms,
        "ended_ms": task.ended_ms,
        "revision": task.revision,
        "status": task.status[:MAX_INDEXED],
        "type": type_,
        "name": name,
        "folded": _folded(name, task.task_id, function_of(type_, stored.content[:MAX_INDEXED])),
        "agent": agent,
        "job": job or None,
        "workflow": workflow or None,
        "project": stored.project_text[:MAX_INDEXED],
        "prefix": task_prefix(*task.key) if _has_objects(task) else None,
    }


def _folded(name: str, task_id: str, function: str) -> str:
    """A function is there twice: in lower case for `search` and the index, and unchanged for the filter `name`."""
    text = f"{name}\n{task_id}".casefold()
    return text if function in ("", name) else f"{text}\n{function.casefold()}{FUNCTION_MARK}{function}"


def tag_text(name: str, value: str) -> str:
    """Return a tag as it is stored in `task_tags`."""
    text = json.dumps([name, value], ensure_ascii=False, separators=(",", ":"))
    return text if len(text) <= MAX_INDEXED else hashlib.sha256(text.encode(errors="surrogatepass")).hexdigest()


def tags_of(task: ArchivedTask) -> set[str]:
    """Return a task's rows in `task_tags`. As in Redis, tags that can't be read match no filter."""
    bundle = {task.stored.files[:MAX_INDEXED]} - {""}
    tags = {tag_text(name, value) for name, value in pairs_in(task.stored.tags_json).items()}
    return bundle | tags | param_tags(pairs_in(task.stored.job_params_json))


def param_tags(params: Mapping[str, object]) -> set[str]:
    """Return the values of parameters as they are stored in `task_tags`."""
    return {PARAM_MARK + tag_text(name, as_text(value)) for name, value in params.items()}


def wanted_tags(query: Query) -> list[str]:
    """Return the rows in `task_tags` that a task must have to match the query."""
    return [*(tag_text(name, value) for name, value in query.tags.items()), *sorted(param_tags(query.params))]


def task_run(task: ArchivedTask, workflow_job: str | None) -> Row | None:
    """Return a task's row in `runs`, or None if it is not a run. A step of a workflow can be a run of another job."""
    job = task.stored.job_id[:MAX_INDEXED]
    schedule = None if task.stored.workflow_id else _schedule_of(task.task_id)
    owners = {"job": job if job and job != workflow_job else None, "schedule": schedule}
    if not any(owners.values()):
        return None
    run = {
        "run": RunRef("task", task.task_id).member,
        "project": task.stored.project_text[:MAX_INDEXED],
        "created_ms": task.created_ms,
        "status": task.status[:MAX_INDEXED],
    }
    return run | owners | _times([task])


def workflow_run(workflow: ArchivedWorkflow, members: Sequence[ArchivedTask], count: int) -> Row:
    """Return a workflow's row in `runs`, given its archived steps, and the `count` of all its archived tasks."""
    run = {"run": RunRef("workflow", workflow.workflow_id).member, "created_ms": workflow.created_ms, "status": ""}
    run |= {"job": workflow.stored.job_id[:MAX_INDEXED] or None, "schedule": _schedule_of(workflow.workflow_id)}
    run["project"] = workflow.stored.project_text[:MAX_INDEXED]
    if count < len(workflow.stored.names) or not members:
        return run | _times(members) | {"finished_ms": None}
    incomplete = {
        task_id_of(workflow.workflow_id, step) for step in steps_without_machines(workflow.stored.warnings_json)
    }
    states = [
        WorkflowTaskState(
            "", Status(task.status), 1, task.stored.cause, lacks_machine=task.task_id.rpartition(".")[0] in incomplete
        )
        for task in members
        if task.status in Status.__members__
    ]
    return run | _times(members, workflow.stored.manual_waits) | {"status": str(workflow_status(states))}


def is_run(workflow_id: str, job: str | None) -> bool:
    """Return whether a workflow is a run of a job or schedule."""
    return bool(job or _schedule_of(workflow_id))


def _has_objects(task: ArchivedTask) -> bool:
    return any(output.key for output in task.outputs) or any(name.startswith("artifacts") for name in task.fields)


def _schedule_of(run_id: str) -> str | None:
    found = _SCHEDULED.fullmatch(run_id)
    return found[1] if found else None


def _times(tasks: Sequence[ArchivedTask], waits: Sequence[ManualWait] = ()) -> Row:
    started = [ms for task in tasks if (ms := to_ms_or_zero(task.stored.started_at))]
    finished = [to_ms_or_zero(task.stored.finished_at) or task.ended_ms for task in tasks]
    waited = seconds_waited(waits, min(started) / 1000, max(finished) / 1000) if started else 0
    return {
        "started_ms": min(started, default=None),
        "finished_ms": max(finished, default=None),
        "waited_ms": round(waited * 1000) or None,
    }
