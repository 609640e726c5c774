"""The fields of workflows, steps and references."""

from collections.abc import Iterable

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake
from common.features.stage5.flows.references import Condition
from common.features.workflows.mistakes import mistakes_of_workflow
from common.features.workflows.rollouts import Reached
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow
from tests.stage5.automation.field_rows.table import Counts, Fields, Refused, Table, Warned, fields_of

TRUE, EACH = {"content": "true"}, {"onEach": True}
ALWAYS, FAILURE = {"when": "always"}, {"when": "failure"}
REACHED = {"onEach": {"reached": "deploy"}}
UNCLEAR = {**EACH, **FAILURE, "needs": ["build", "deploy"]}
JOB = {"job": "report", "content": None}
BUILD = {"task": "build"}
OTHER_STEPS = {
    "build": {**TRUE, "returns": "text"},
    "lint": {**TRUE, "returns": "json", "allowFailure": True},
    "deploy": {**TRUE, **EACH},
    "tidy": {**TRUE, **ALWAYS, "needs": "build", "returns": "text"},
    "alarm": {**TRUE, **FAILURE, "needs": "build"},
}


def check_workflow(fields: Fields) -> Iterable[Mistake]:
    return mistakes_of_workflow(Workflow.of({"tasks": OTHER_STEPS, **fields}))


def check_step(fields: Fields) -> Iterable[Mistake]:
    return check_workflow({"tasks": {**OTHER_STEPS, "step": {**TRUE, **fields}}})


def given(value: object) -> Fields:
    return {"params": {"tag": value}}


def only_if(**comparison: object) -> Fields:
    return {"onlyIf": {**BUILD, **comparison}}


STEP: list[Warned | Counts] = [
    Warned("needs", {"needs": "tidy"}, "whether or not", {"needs": ["build", "tidy"]}),
    Warned("needs", {"needs": "tidy"}, "whether or not", given({"task": "tidy"})),
    Warned("needs", {"needs": "alarm"}, "whether or not", {"needs": "alarm", **ALWAYS}),
    Refused("job", {**JOB, "timeout": 5}, "change the job itself", JOB),
    Warned("params", given("{task: build}"), "plain data", given(BUILD)),
    Refused("params", {**given("a"), "env": {"PARAM_TAG": "b"}}, "also set", given("a")),
    Refused("shards", {"shards": 2, **EACH}, "can't be combined", {"shards": 2}),
    Warned("onEach", {"onEach": ["web*"]}, "plain text", {"onEach": ["web1"]}),
    Warned("onEach", {**EACH, "strategy": "random"}, "no effect", {"shards": 2, "strategy": "random"}),
    Warned("onEach", {**EACH, "maxLost": 3}, "first time", {**EACH, "maxLost": 3, "onAgentLost": "wait"}),
    Refused("onlyIf", only_if(), "needs the type boolean", only_if(equals="yes")),
    Refused("forEach", {"forEach": BUILD}, "needs the type list", {"forEach": [1, 2]}),
    Refused("atOnce", {"atOnce": 1}, "single task", {**EACH, "atOnce": 1}),
    Warned("stopAfter", {**EACH, "stopAfter": 1}, "add `atOnce`", {**EACH, "stopAfter": 1, "atOnce": 2}),
    Refused("undoes", {"undoes": "deploy"}, "when: failure", {**FAILURE, "undoes": "deploy"}),
    Warned("undoes", UNCLEAR, "undoes: [deploy]", {**UNCLEAR, "undoes": "deploy"}),
    Refused("requireAll", {"requireAll": True}, "requires onEach", {**EACH, "requireAll": True}),
    Refused("allowFailure", {**EACH, "allowFailure": True, "stopAfter": 1}, "remove one", {"allowFailure": True}),
    Warned("allowFailure", {**FAILURE, "needs": "lint"}, "does not start", {**FAILURE, "needs": ["lint", "build"]}),
]
REFERENCE: list[Warned | Counts] = [
    Refused("task", given({"task": "deploy"}), "returns no value", given(BUILD)),
    Refused("from", given({"from": "item"}), "only a job", {**given({"from": "item"}), "forEach": [1]}),
    Refused("at", given({**BUILD, "at": "/a"}), "finds nothing", given(BUILD)),
    Refused("default", given({"task": "lint"}), "may be missing", given({"task": "lint", "default": 0})),
    Warned("default", {**ALWAYS, **given(BUILD)}, "add a `default`", {**ALWAYS, **given({**BUILD, "default": ""})}),
    Warned("default", {**ALWAYS, **only_if(equals="a")}, "add a `default`", {**ALWAYS, **given({"task": "tidy"})}),
    Refused("equals", only_if(equals=1), "needs the type", only_if(equals="1")),
    Refused("notEquals", only_if(equals="a", notEquals="b"), "can't be combined", only_if(notEquals="b")),
    Refused("reached", REACHED, "after a successful rollout", {**REACHED, **FAILURE, "undoes": "deploy"}),
]
WORKFLOW: list[Warned | Counts] = [
    Counts("workflowId", "the same id with other fields is a conflict"),
    Refused("tasks", {"tasks": {"a": {**TRUE, "requestId": "r"}}}, "workflowId", {"workflowId": "r"}),
    Warned("defaults", {"defaults": {"retries": 2}, "tasks": {"a": JOB}}, "no task gets", {"defaults": {"retries": 2}}),
    Warned("notify", {"notify": {"url": "mailto:a@example.com", "after": 3}}, "count together", {}),
    Counts("lateAfter", "only a shorter one of its job or schedule overrules it; see their rows"),
    Counts("files", "each step without its own gets them; see the row of a job's `files`"),
    Refused("project", {"tasks": {"a": {**TRUE, "project": "shop"}}}, "beside `tasks`", {"project": "shop"}),
]
TABLES = [
    Table("step", fields_of(WorkflowTaskSpec, TaskSpec) | {"needs"}, check_step, STEP),
    Table("reference", fields_of(Condition) | fields_of(Reached), check_step, REFERENCE),
    Table("workflow", fields_of(Workflow), check_workflow, WORKFLOW),
]
