"""Checks that each run of a job is what its revision says: I22.

It reads the keys of jobs itself, so that a mistake in the code that builds runs can't hide here, too.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Set
from functools import lru_cache, partial
from typing import Any

from redis import Redis

from common.features.schedules.runs import SCHEDULED_AT
from common.features.stage5.flows.phases import UNRESOLVED
from common.features.stage5.flows.shared_values import PARTS, PLACEHOLDER
from common.features.stage5.flows.steps import REUSE
from common.features.stage5.trust import SHARED
from common.features.workflows.expansion import MACHINE, SHARD, SHARDS
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_client.marks import plain
from dts_tools.doctor.history.invariants import I22, Violation
from dts_tools.doctor.history.reader import BATCH
from dts_tools.doctor.history.references import ITEM, as_text, is_reference, with_elements
from dts_tools.doctor.history.spellings import in_decimals
from dts_tools.doctor.scanning import scan_members

Fields = Mapping[str, str]
_TEXTS, _JSON = ("cwd", "user", "files", "dependencies"), ("args", "http", "secrets", "secretFiles")
_READ = (
    *("job", "jobRevision", "jobParams", "createdAt", "workflow", "content", "argv", "type", "env", "kwargs"),
    *(*_TEXTS, *_JSON, "approval", "step", "attempt", "followed", "builtAt", "agent", UNRESOLVED, SHARED),
)
_CONTENT = _READ.index("content")
"""A task that has just left Redis for the archive has none."""
_WORDS = {"files": "bundle of files", "dependencies": "kind of dependencies"}
_TYPES = {"integer": (int,), "number": (int, float), "boolean": (bool,)}


def check_job_runs(redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each run that differs from its revision, unless that is no longer kept. Raises Unavailable."""
    with redis_errors():
        if not redis.exists(f"{keys.namespace}jobs:all"):
            return
    check = job_run_check(redis, keys)
    for task_id, task in _runs(redis, keys):
        yield from check(task_id, task)


def job_run_check(redis: Redis, keys: Keys) -> Callable[[str, Fields], Iterator[Violation]]:
    """Return a function that checks one run, by its id and its hash."""
    revision_of = lru_cache(maxsize=1000)(partial(_revision, redis, keys))
    reused_in = lru_cache(maxsize=1000)(partial(_reused_steps, redis, keys))

    def check(task_id: str, task: Fields) -> Iterator[Violation]:
        if "builtAt" in task:
            task = {**task, "createdAt": task["builtAt"]}
        try:
            revision = revision_of(task["job"], int(task["jobRevision"]))
            if "" < revision["until"] < task["createdAt"] and _may_be_pinned(redis, keys, task):
                revision = revision | {"until": ""}
            wrong = list(_differences(task_id, task, revision, reused_in))
        except (ValueError, KeyError, TypeError, AttributeError) as error:
            wrong = [f"it can't be read: {error!r}"]
        for seen in wrong:
            yield Violation(I22, task_id, f"job {task['job']}, revision {task.get('jobRevision')}: {seen}")

    return check


def _may_be_pinned(redis: Redis, keys: Keys, task: Fields) -> bool:
    """Return whether a task is in a child run with recorded revisions (I48), or may be in an archived one."""
    with redis_errors():
        pinned, creator = redis.hmget(keys.workflow(task.get("workflow", "")), "pinned", "createdBy")
    return bool(pinned) or (creator is None and "workflow" in task and "followed" in task)


def _runs(redis: Redis, keys: Keys) -> Iterator[tuple[str, Fields]]:
    seen: set[str] = set()
    for found in scan_members(redis, keys.all_tasks, BATCH):
        with redis_errors(), redis.pipeline(transaction=False) as pipe:
            for task_id in found:
                pipe.hmget(keys.task(task_id), *_READ)
            answers = pipe.execute(raise_on_error=False)
        for task_id, values in zip(found, answers, strict=True):
            if isinstance(values, list) and values[0] and values[_CONTENT] is not None and task_id not in seen:
                seen.add(task_id)
                yield task_id, {name: value for name, value in zip(_READ, values, strict=True) if value is not None}


def _revision(redis: Redis, keys: Keys, job_id: str, number: int) -> dict[str, Any]:
    """Return its `spec`, `since` and `until` when it was the newest, and the `newest` number; each if it is known."""
    job = f"{keys.namespace}job:{job_id}"
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.hget(job, "revision")
        pipe.hmget(f"{job}:revisions", str(number), f"{number}:about", f"{number + 1}:about")
        newest, (spec, about, following) = pipe.execute()
    since, until = (json.loads(entry)["updatedAt"] if entry else "" for entry in (about, following))
    return {"newest": int(newest or number), "spec": spec and json.loads(spec), "since": since, "until": until}


def _reused_steps(redis: Redis, keys: Keys, workflow_id: str) -> list[str]:
    with redis_errors():
        origin = redis.hget(keys.workflow(workflow_id), "rerunOf")
    return list(json.loads(origin)["reused"]) if origin else []


def _differences(
    task_id: str, task: Fields, revision: Mapping[str, Any], reused_in: Callable[[str], list[str]]
) -> Iterator[str]:
    if int(task["jobRevision"]) > revision["newest"]:
        yield f"the job has only {revision['newest']} revisions"
    if not (job := revision["spec"]):
        return
    # The run of a machine has the revision with which its rollout began (I40).
    until = "" if MACHINE in json.loads(task.get("env") or "{}") else revision["until"]
    if not revision["since"] <= task["createdAt"] <= (until or task["createdAt"]):
        yield f"that was not the newest revision at {task['createdAt']}, when the run was created"
    params, plan = json.loads(task["jobParams"]), json.loads(task.get("step") or "{}")
    filled = not (plan.get("kind") or UNRESOLVED in task or task.get("attempt") == "0")
    late = _late_params(plan) if plan.get("named") and not filled else set()
    yield from _wrong_params(params, job.get("params", {}), late)
    name = task_id.removeprefix(f"{task.get('workflow')}.").partition(".")[0]
    spec = job.get("task") or job["workflow"]["tasks"].get(name)
    if spec is None:
        yield f"its workflow has no task {name}"
        return
    if plan.get("kind") == REUSE:
        yield from _wrong_reuse(task)
    else:
        yield from _wrong_command(task, spec, job, late)
        if job.get("workflow") and "approval" not in task:
            yield from _lacking_approvals(name, job["workflow"]["tasks"], reused_in(task["workflow"]))
        if filled and not spec.get("job"):
            yield from _other_constants(task, spec, params)


def _wrong_reuse(task: Fields) -> Iterator[str]:
    """A step that takes its result from an earlier run has no command to compare, or to approve."""
    if task.get("agent"):
        yield "an agent got a step that only reuses a result"


def _lacking_approvals(name: str, steps: Mapping[str, Any], reused: list[str]) -> Iterator[str]:
    """An approval also guards the later steps, so they need a new one if its step is reused."""
    guards = {step for step in reused if steps[step].get("approval") is not None}
    earlier: set[str] = set()
    newly_found = {name}
    while guards and newly_found:
        newly_found = {need for step in newly_found for need in steps[step].get("needs", ())} - earlier
        earlier |= newly_found
    for guard in sorted(guards & earlier):
        yield f"the step follows the reused step {guard}, and lacks a new approval"


def _wrong_command(task: Fields, spec: Mapping[str, Any], job: Mapping[str, Any], late: Set[str]) -> Iterator[str]:
    # I25 checks only tasks that record an approval.
    if (job.get("approval") is not None or spec.get("approval") is not None) and "approval" not in task:
        yield "the run lacks the job's approval"
    if spec.get("job") != json.loads(task.get("step") or "{}").get("job"):
        yield "the step starts another job"
    elif not spec.get("job"):
        yield from _other_fields(task, spec, job, late)


def _late_params(plan: Mapping[str, Any]) -> set[str]:
    """Return the parameters of a named job that come from other steps, or from an item."""
    references = {name: value for name, value in plan.get("params", {}).items() if is_reference(value)}
    gets_item = "forEach" in plan and all(reference.get("from") != ITEM for reference in references.values())
    return {*references, *([ITEM] if gets_item else ())}


def _other_constants(task: Fields, spec: Mapping[str, Any], params: Mapping[str, Any]) -> Iterator[str]:
    """Compare the parameters of a step that are known when its run is created. I33 and I34 have the others."""
    actual = _actual(task)
    for name, written in spec.get("params", {}).items():
        if is_reference(written) and (written.get("task") or (written["from"] == ITEM and "forEach" in spec)):
            continue
        value = params[written["from"]] if is_reference(written) else written
        kwargs = with_elements(actual["kwargs"] or {}, name)
        given = kwargs.get(name, actual["env"].get(f"PARAM_{name.upper()}"))
        same = value in (given, plain(given)) if name in kwargs else in_decimals(given) == in_decimals(as_text(value))
        if not same and not (task.get(SHARED) and given == PLACEHOLDER):
            yield f"the step has another value for its parameter {name}"


def _other_fields(task: Fields, spec: Mapping[str, Any], job: Mapping[str, Any], late: Set[str]) -> Iterator[str]:
    actual, expected = _actual(task), _expected(spec, json.loads(task["jobParams"]) | dict.fromkeys(late))
    for fields in (actual, expected):
        _drop_step_params(fields, spec, late)
        fields.update(env=in_decimals(fields["env"]), content=in_decimals(fields["content"]))
    for name in _referred_by_functions(job) - actual["kwargs"].keys() - spec.get("kwargs", {}).keys():
        expected["kwargs"].pop(name, None)
    for part in PARTS if task.get(SHARED) else ():
        # Items share these entries of their step, which is checked itself.
        expected[part] |= {name: PLACEHOLDER for name in expected[part] if actual[part].get(name) == PLACEHOLDER}
    expected["files"] = spec.get("files") or job.get("workflow", {}).get("files") or job.get("files")
    # Only names, because the values may be long or private.
    if names := [name for name in expected if (expected[name] or None) != (actual[name] or None)]:
        yield f"the run has another {' and '.join(_WORDS.get(name, name) for name in names)}"


def _referred_by_functions(job: Mapping[str, Any]) -> set[str]:
    """Return the parameters that some function refers to. The other functions of the job don't get them."""
    return {
        written.get("from")
        for step in job.get("workflow", {}).get("tasks", {}).values()
        if step.get("type") == "CALL"
        for written in (*step.get("params", {}).values(), *map(step.get, ("forEach", "onlyIf", "onEach")))
        if is_reference(written)
    }


def _wrong_params(params: Mapping[str, Any], declared: Mapping[str, Any], late: Set[str]) -> Iterator[str]:
    for name in sorted((params.keys() ^ declared.keys()) - late):
        yield f"the parameter {name} is {'not declared' if name in params else 'missing'}"
    for name in sorted((params.keys() & declared.keys()) - late):
        if not _takes(declared[name], params[name]):
            yield f"the parameter {name} has a value that it does not accept"


def _takes(rules: Mapping[str, Any], value: Any) -> bool:
    if rules["type"] == "list":
        of_items = {**rules, "type": rules.get("of", "text"), "optional": False}
        return isinstance(value, list) and all(_takes(of_items, item) for item in value)
    if value is None:
        return bool(rules.get("optional"))
    return (
        type(value) in _TYPES.get(rules["type"], (str,))
        and value in rules.get("choices", [value])
        and rules.get("min", value) <= value <= rules.get("max", value)
    )


def _drop_step_params(fields: dict[str, Any], spec: Mapping[str, Any], late: Set[str]) -> None:
    """Remove the parameters that a step has beside those of its job, and the placeholders of the `late` ones."""
    names = (*late, *spec.get("params", ()), *([ITEM] if "forEach" in spec else ()))
    own = {name.partition(".")[0].upper() for name in names}
    fields["kwargs"] = {name: value for name, value in (fields["kwargs"] or {}).items() if name.upper() not in own}
    for name in own:
        fields["env"].pop(f"PARAM_{name}", None)
    placeholders = [{"from": name} for name in late]
    fields["env"] = {
        name: text for name, text in fields["env"].items() if spec.get("env", {}).get(name) not in placeholders
    }
    if isinstance(words := spec.get("content"), list) and any(word in placeholders for word in words):
        # A list parameter can become any number of words, so only those before it have a known position.
        fields["content"] = fields["content"][: next(at for at, word in enumerate(words) if isinstance(word, dict))]


def _actual(task: Fields) -> dict[str, Any]:
    env = json.loads(task.get("env") or "{}")
    return {
        "content": json.loads(task["content"]) if task.get("argv") else task["content"],
        "env": _without_added(env),
        **{name: task.get(name) for name in ("type", *_TEXTS)},
        **{name: json.loads(task.get(name) or "null") for name in ("kwargs", *_JSON)},
    }


def _expected(spec: Mapping[str, Any], params: Mapping[str, Any]) -> dict[str, Any]:
    def filled(written: Any) -> Any:
        return params[written["from"]] if isinstance(written, dict) else written

    env = {name: as_text(filled(text)) for name, text in spec.get("env", {}).items() if filled(text) is not None}
    variables = {f"PARAM_{name.upper()}": as_text(value) for name, value in params.items()}
    if isinstance(content := spec.get("content"), list):
        content = [
            as_text(item) for word in map(filled, content) for item in (word if isinstance(word, list) else [word])
        ]
    gets_kwargs = spec.get("type") == "CALL" or "http" in spec
    return {
        **{name: spec.get(name) for name in (*_TEXTS, *_JSON)},
        "content": content,
        "type": spec.get("type", "SHELL"),
        "env": _without_added(env | variables),
        "kwargs": {**spec.get("kwargs", {}), **params} if gets_kwargs else None,
    }


def _without_added(env: Mapping[str, str]) -> dict[str, str]:
    """Leave out the variables that schedules and workflows set."""
    return {name: value for name, value in env.items() if name not in (SCHEDULED_AT, MACHINE, SHARD, SHARDS)}
