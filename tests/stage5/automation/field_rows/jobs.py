"""The fields of a job, and of its parameters, `approval`, `hook` and `after`."""

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.jobs.after import After
from stage5_ops.automation.jobs.approval import Approval
from stage5_ops.automation.jobs.hook import Hook
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job, JobTask, JobWorkflow, JobWorkflowTask
from stage5_ops.automation.jobs.parameters import Parameter
from tests.stage5.automation.field_rows.table import Counts, Fields, Refused, Table, Warned, fields_of

ZONE, TIME = {"timezone": "Asia/Tokyo"}, "2030-01-01T00:00:00Z"
FILES, OTHER_FILES = ({"files": f"sha256:{digit * 64}"} for digit in "12")
THIRD_FAILURE = {"notify": {"url": "mailto:a@example.com", "after": 3}}
PARAMS = {
    "dry": {"type": "boolean", "default": False},
    "hosts": {"type": "list", "default": []},
    "tag": {"default": ""},
}
INTEGER = {"type": "integer"}


def task(content: str = "true", **fields: object) -> Fields:
    return {"task": {"content": content, **fields}}


def step(**fields: object) -> Fields:
    return {"task": None, "workflow": {"tasks": {"a": {"content": "true", **fields}}}}


def check_job(fields: Fields) -> list[Mistake]:
    return mistakes_in(Job.of({**task(), "params": PARAMS, **fields}))


JOB: list[Warned | Counts] = [
    Counts("jobId", "it is the job's name"),
    Counts("title", "it is only shown"),
    Counts("description", "it is only shown"),
    Warned("params", task("echo $PARAM_TAGS"), "did you mean", task("echo $PARAM_TAG")),
    Warned("params", task("for h in $PARAM_HOSTS; do :; done"), "is JSON", task("for h in $PARAM_TAG; do :; done")),
    Warned("params", task('[ -n "$PARAM_DRY" ]'), "both alike", task('[ -n "$PARAM_TAG" ]')),
    Warned("params", task('[ "$PARAM_DRY" = 1 ]'), "both alike", task('[ "$PARAM_DRY" = true ]')),
    Warned("params", task("rsync ${PARAM_DRY:+-n} a b"), "both alike", task("if $PARAM_DRY; then exit; fi")),
    Warned("params", {"params": {"db_password": {}}}, "`secrets`", {"params": {"password_file": {}}}),
    Warned("timezone", ZONE, "{TZ: Asia/Tokyo}", {**ZONE, "params": {"days": {"type": "list", "of": "date"}}}),
    Warned("timezone", {"timezone": "EST", "params": {"day": {"type": "date"}}}, "America/New_York", {}),
    Warned("files", {**FILES, **task(**OTHER_FILES)}, "no task gets them", FILES),
    Refused("task", task(startAt=TIME), "only one run", task(delay=5)),
    Warned("workflow", step(startAt=TIME), "only one run", step(delay=5)),
    Warned("workflow", step(startBy=TIME), "only one run", step(startWithin=5)),
    Warned("workflow", step(onEach=True, onAgentLost="requeue"), "`wait` or `fail`", step(onEach=True)),
    Refused(
        "schedule", {**ZONE, "schedule": {"cron": "@daily"}}, "too", {**ZONE, "schedule": {"cron": "@daily", **ZONE}}
    ),
    Counts("after", "it adds a way to start the job. Its leaders are checked when it is saved"),
    Warned("lateAfter", {"lateAfter": 60, **task(lateAfter=90)}, "no effect", {"lateAfter": 60, **step(lateAfter=30)}),
    Refused("notify", {**THIRD_FAILURE, **task(notify="mailto:b@example.com")}, "in one place", THIRD_FAILURE),
    Counts("hook", "it adds a way to start the job"),
    Refused("approval", task(approval=True), "beside `task`", step(approval=True)),
    Counts("oneAtATime", "the runs of any job can overlap"),
    Counts("repair", "it decides which failures stay open, for any job"),
    Counts("once", "it refuses repeats, however the job is started"),
    Counts("formerly", "it keeps the old id from being used, also on a server that never had it"),
    Counts("anyInput", "it is a permission, which any workflow or follower can come to need"),
    Refused("keep", {"keep": "6m"}, "at least one hour", {"keep": "26w"}),
]
PARAMETER: list[Warned | Counts] = [
    Refused("type", {"default": False}, "type: boolean", {"type": "boolean", "default": False}),
    Refused("of", {"of": "date"}, "only for", {"type": "list", "of": "date"}),
    Counts("title", "it is only shown"),
    Counts("description", "it is only shown"),
    Refused("default", {"choices": ["a"], "default": "b"}, "default is invalid", {"choices": ["a"], "default": "a"}),
    Refused("optional", {"optional": True, "allowEmpty": False}, "does not fit", {"optional": True}),
    Refused("multiline", {"type": "list", "multiline": True}, "only for", {"multiline": True}),
    Refused("pattern", {**INTEGER, "pattern": "1+"}, "only for", {"pattern": "1+"}),
    Refused("maxLength", {**INTEGER, "maxLength": 3}, "only for", {"maxLength": 3}),
    Refused("allowLeadingDash", {**INTEGER, "allowLeadingDash": False}, "only for", {"allowLeadingDash": True}),
    Refused("allowEmpty", {**INTEGER, "allowEmpty": True}, "only for", {"allowEmpty": True}),
    Refused("min", {"type": "list", "min": 1}, "only for", {**INTEGER, "min": 1}),
    Refused("max", {"max": 1}, "only for", {**INTEGER, "max": 1}),
    Refused("choices", {"type": "text", "choices": ["a"]}, "only for", {"choices": ["a"]}),
    Refused("labels", {"labels": {"a": "b"}}, "only for", {"type": "agent", "labels": {"a": "b"}}),
]
APPROVAL: list[Warned | Counts] = [
    Counts("role", "the higher role of a step and its job applies, and the request names it"),
    Refused("within", {"within": 4}, "must be a duration", {"within": "4h"}),
]
HOOK: list[Warned | Counts] = [
    Refused("secret", {"secret": "whsec_abc"}, "not its value", {"secret": "github"}),
    Refused("params", {"params": {"ref": "/ref"}}, "no parameter", {"params": {"tag": "/ref"}}),
    Refused("only", {"only": {"ref": "v*"}}, "pointer", {"only": {"/ref": "refs/tags/v*"}}),
    Counts("events", "senders have their own names, and each filtered delivery shows its event"),
]
AFTER: list[Warned | Counts] = [
    Counts("job", "the server refuses an unknown job, and a circle"),
    Counts("when", "every run can end in each way, and a start that fails is reported as follower-stuck"),
    Warned("params", {"params": {"tag": "{from: tag}"}}, "plain data", {"params": {"tag": {"from": "tag"}}}),
]
ONLY_IN_JOBS = (
    fields_of(JobTask, TaskSpec) | fields_of(JobWorkflowTask, WorkflowTaskSpec) | fields_of(JobWorkflow, Workflow)
)
TABLES = [
    Table("job", fields_of(Job) | ONLY_IN_JOBS, check_job, JOB),
    Table("parameter", fields_of(Parameter), lambda fields: check_job({"params": {"a": fields}}), PARAMETER),
    Table("approval", fields_of(Approval), lambda fields: check_job({"approval": fields}), APPROVAL),
    Table("hook", fields_of(Hook), lambda fields: check_job({"hook": {"secret": "a", **fields}}), HOOK),
    Table("after", fields_of(After), lambda fields: check_job({"after": {"job": "a", **fields}}), AFTER),
]
