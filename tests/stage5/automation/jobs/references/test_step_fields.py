"""The fields of steps: what a run fills in when it is built, and what is refused before any run."""

import re
from typing import Any

import pytest
from jsonschema_rs import Draft7Validator

from common.domain.errors import InvalidJob, InvalidWorkflow
from common.domain.task import Submission
from common.features.stage5.flows.references import BadValue, Condition, Reference
from common.features.upgrades.versions import FEATURES
from common.features.workflows.files import parse_workflow
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.apply.schema import file_schema
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from tests.stage5.automation.jobs.references.conftest import System

pytestmark = pytest.mark.long

FILE = """tasks:
  silent: {content: date}
  word: {content: date, returns: text}
  pages: {content: ls, returns: lines}
  step:
    content: date
    env: {PARAM_USED: x}
    %s
"""
PARAMS = {
    "text": {"default": "$(id) x"},
    "region": {"choices": ["eu", "us"], "default": "eu"},
    "hosts": {"type": "list", "of": "agent", "default": ["a", "b"]},
    "note": {"optional": True},
}
TEXT, REGION, HOSTS, NOTE = ({"from": name} for name in PARAMS)


def job_with(**step: Any) -> Job:
    return Job.of({"params": PARAMS, "workflow": {"tasks": {"step": {"content": "date", **step}}}})


def run_of(job: Job, **params: Any) -> Any:
    return build_run(Revision("job", 1, Job.of(job.document())), RunRequest("run", "ann", 0, params))


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("forEach: {task: page}", "forEach: there is no task 'page' in this workflow; did you mean 'pages'?"),
        ("params: {a: {task: step}}", "params.a: its tasks would wait for each other for ever: step needs step"),
        ("params: {a: {task: silent}}", "params.a: 'silent' returns no value"),
        ("params: {a: {task: word, at: tag}}", "params.a.at: 'tag' is not a JSON pointer"),
        ("params: {a: {task: pages, at: /tag}}", "params.a: {task: pages, at: /tag} finds nothing"),
        ("params: {a: {task: word, path: /a}}", "params.a.path: is not a field of this reference"),
        ("params: {a: {task: word, from: a}}", "params.a: a reference has either"),
        ("params: {a: {from: item}}", "params.a: only a job has parameters"),
        ("params: {a-b: 1}", "params: 'a-b' can't be the name"),
        ("params: {used: 1}", "params.used: is also set in env"),
        ('params: {a: "\\0"}', "params.a: a variable can have"),
        ("forEach: {task: word}", "forEach: needs the type list, but {task: word} has the type text"),
        ("forEach: pages", "forEach: write one of these"),
        ("onlyIf: {task: word}", "onlyIf: needs the type boolean"),
        ("onlyIf: {task: word, equals: 3}", "onlyIf: needs the type number"),
        ("onlyIf: {task: word, equals: null}", "onlyIf.equals: must be a text"),
        ("onEach: {task: pages}", "onEach: the agents are chosen when the run starts"),
        ("onEach: []", "onEach: list 1 to"),
        ("onEach: [a, a]", "onEach: list 1 to"),
        ("atOnce: 2", "atOnce: this step is a single task"),
        ("requireAll: true", "requireAll: requires onEach"),
    ],
)
def test_a_mistake_in_a_workflow_is_refused_with_its_line(line: str, message: str) -> None:
    with pytest.raises(InvalidWorkflow, match=rf"^w.yaml: tasks.step.{re.escape(message)}.* \(line 8\)$"):
        parse_workflow(FILE % line, "w.yaml")


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ({"env": {"A": {"from": "regoin"}}}, "env.A: .* did you mean 'region'"),
        ({"env": {"A": {"task": "step"}}}, "env.A: takes only"),
        ({"labels": {"role": TEXT}}, "labels.role: 'text' chooses machines"),
        ({"onEach": TEXT}, "onEach: 'text' chooses machines"),
        ({"content": [TEXT]}, "content.0: .* would run as a program"),
        ({"content": ["bash", "-ec", TEXT]}, "content.2: .* would run as a program"),
        ({"content": ["rm", NOTE]}, "content.1: needs a value in each run"),
        ({"content": ["rm", {"from": "item"}], "forEach": HOSTS}, "content.1: only the `params`"),
        ({"forEach": TEXT}, "forEach: needs the type list"),
        ({"onlyIf": REGION | {"equals": "asia"}}, "onlyIf.equals: .* one of eu, us"),
    ],
)
def test_a_parameter_must_fit_its_place(step: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidJob, match=f"^workflow.tasks.step.{message}"):
        job_with(**step)


def test_parameters_become_whole_arguments_variables_and_labels() -> None:
    task = {"content": ["echo", TEXT, HOSTS, "{from: text}"], "env": {"A": TEXT, "B": NOTE}, "labels": {"in": REGION}}
    document = {"jobId": "job", "params": PARAMS, "task": task}
    Draft7Validator(file_schema()).validate(document)
    run: Submission = run_of(Job.of(document), region="us")
    assert run.content == ["echo", "$(id) x", "a", "b", "{from: text}"]
    assert (run.env["A"], "B" in run.env, run.labels) == ("$(id) x", False, {"in": "us"})


def test_a_run_is_a_plain_workflow_with_the_values_of_its_job() -> None:
    job = job_with(onEach=HOSTS, onlyIf=REGION | {"equals": "us"}, params={"text": REGION})
    step = Workflow.of(run_of(job).document()).tasks["step"]
    assert (step.on_each, step.only_if, step.params) == (["a", "b"], False, {"text": "eu"})
    assert run_of(job, region="us").tasks["step"].only_if is True
    with pytest.raises(InvalidParams, match="hosts"):
        run_of(job, hosts=[])


def test_a_value_that_is_used_too_often_for_one_task_is_refused() -> None:
    with pytest.raises(InvalidParams, match="give shorter values"):
        run_of(job_with(content=["echo", *[TEXT] * 2000]), text="x" * 1000)


def test_constants_arrive_as_they_are_written(system: System) -> None:
    text = "tasks: {a: {content: date, params: {v: 1.10}}, b: {type: CALL, content: 'm:f', params: {v: [1.10]}}}"
    system.service.submit_workflow("w", parse_workflow(text, "w.yaml"), "ann")
    assert (system.task("w.a").spec.env, system.task("w.b").spec.kwargs) == ({"PARAM_V": "1.10"}, {"v": [1.1]})


def test_the_item_has_one_name() -> None:
    command = 'echo "$PARAM_ITEM" "$PARAM_HOST"'
    for params, unset in (({}, "PARAM_HOST"), ({"host": {"from": "item"}}, "PARAM_ITEM")):
        job = job_with(content=command, forEach=HOSTS, params=params)
        assert [mistake.written for mistake in mistakes_in(job)] == [unset]


def test_null_is_a_value_and_one_is_not_true() -> None:
    assert Reference(task="a", at="/a~1b/0").select({"a/b": [None]}) is None
    with pytest.raises(ValueError, match="same type"):
        Condition(task="a", equals=True).holds(1)
    with pytest.raises(BadValue, match="nothing at /1"):
        Reference(task="a", at="/1").select(["x"])


@pytest.mark.parametrize(
    ("step", "message"),
    [
        ({"params": {"n": {"task": "pages"}}}, "step.params.n: needs the type number"),
        ({"params": {"n": {"from": "item"}}, "forEach": {"task": "lists"}}, "step.forEach: needs the type number"),
        ({"params": {"n": {"from": "item"}}, "forEach": [1, "x"]}, "step.forEach: the parameter 'n' takes"),
        ({"params": {"n": 1}, "forEach": [1]}, "'item' .*does not exist"),
    ],
)
def test_a_named_job_checks_what_is_known_of_late_values(system: System, step: dict[str, Any], message: str) -> None:
    system.put_job("pages", task={"content": "ls", "returns": "lines"})
    system.put_job("count", params={"n": {"type": "integer"}}, task={"content": "date"})
    lists = {"content": "ls", "returns": "lines", "shards": 2}
    tasks = {"pages": {"job": "pages"}, "lists": lists, "step": {"job": "count", **step}}
    with pytest.raises(InvalidJob, match=message):
        system.put_job("outer", workflow={"tasks": tasks})
    with pytest.raises(InvalidWorkflow, match=message):
        system.submit(tasks)


def test_a_job_cannot_stop_returning_a_value_that_another_uses(system: System) -> None:
    system.put_job("pages", task={"content": "ls", "returns": "lines"})
    system.put_job("all", workflow={"tasks": {"a": {"job": "pages"}, "b": {"content": "id", "forEach": {"task": "a"}}}})
    with pytest.raises(InvalidJob, match="'a' returns no value"):
        system.put_job("pages", task={"content": "ls"})


def test_these_fields_are_refused_while_a_manager_of_stage_4_runs(system: System) -> None:
    system.store.announce("manager m4", FEATURES, 600)
    steps: list[dict[str, Any]] = [{"params": {"a": 1}}, {"onlyIf": False}, {"forEach": []}, {"onEach": ["a"]}]
    for step in (*steps, {"allowFailure": True}, {"shards": 2, "atOnce": 1}):
        with pytest.raises(InvalidWorkflow, match="manager m4"):
            system.submit({"a": {"content": "date", **step}})


def test_a_parameter_as_the_script_of_a_shell_is_refused_after_any_options(system: System) -> None:
    params = {"text": {}, "flag": {"choices": ["-e", "-x"]}}
    for options in ("-c --", "-c -", "-c -e", "-c +x -o pipefail --", "-co pipefail", "-Eec", "--norc -c -O extglob"):
        shell = ["env", "/bin/bash", *options.split()]
        with pytest.raises(InvalidJob, match="would run as a program"):
            system.put_job("j", params=params, workflow={"tasks": {"a": {"content": [*shell, TEXT]}}})
        system.put_job("j", params=params, task={"content": [*shell, 'echo "$1"', "bash", TEXT]})
        system.put_job("j", params=params, task={"content": [*shell, {"from": "flag"}]})
    with pytest.raises(InvalidJob, match="would run as a program"):
        system.put_job("j", params=params, task={"content": ["sh", "-c", {"from": "flag"}, TEXT]})


def test_a_parameter_that_another_program_may_run_is_a_mistake() -> None:
    def is_found(command: str) -> bool:
        job: dict[str, Any] = {"params": {"text": {}}, "task": {"content": [*command.split(), TEXT]}}
        return any("would run as a program" in mistake.why for mistake in mistakes_in(Job.of(job)))

    for command in ("python3 -u -c", "/usr/bin/perl -e", "sh", "bash --", "sudo", "env"):
        assert is_found(command), command
    for command in ("bash count.sh -c --", "flock lock grep -c --", "python3 a.py -c", "./install bash"):
        assert not is_found(command), command
