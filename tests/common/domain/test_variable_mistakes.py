"""A script that reads a variable which it will not have gets a warning, and one that has taken care of it gets none."""

import re
from typing import Any

import pytest

from common.domain.task import Submission
from common.features.admission.checks import mistakes_of_task
from common.features.admission.variables import VARIABLES
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.schedule import Schedule
from common.features.workflows.mistakes import mistakes_of_workflow
from common.features.workflows.workflow import Workflow
from dts_client.task_rules import UNTYPED_JOB
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from tests.support.doc_pages import ROOT

FILES = "sha256:" + "a" * 64


def warnings(content: Any, **fields: Any) -> list[str]:
    steps = {"first": {"content": "true"}, "it": {"content": content, **fields}}
    return [mistake.why for mistake in mistakes_of_workflow(Workflow.of({"tasks": steps}))]


@pytest.mark.parametrize(
    ("name", "mend"),
    [
        ("TASK_SHARD", {"shards": 2}),
        ("TASK_NEEDS", {"needs": ["first"]}),
        ("TASK_FILES", {"files": FILES}),
        ("TASK_RETURN", {"returns": "text"}),
        ("TASK_API_TOKEN", {"submits": True}),
        ("TASK_PARAMS", {"params": {"days": [1]}}),
        ("PARAM_DAY", {"params": {"day": 1}}),
        ("PARAM_ITEM", {"forEach": [1]}),
        ("TASK_SCHEDULED_AT", {"env": {"TASK_SCHEDULED_AT": "2027-03-28T01:00:00Z"}}),
    ],
)
def test_a_variable_of_dts_needs_its_field(name: str, mend: dict[str, Any]) -> None:
    for content in (
        f'ls "${name}"',
        f"echo $(printenv {name})",
        ["printenv", name],
        f"xargs sh -c 'ls ${{{name}}}'",
        f"#!/usr/bin/python3\nprint(os.getenv('{name}'))",
    ):
        (warning,) = warnings(content)
        assert warning.startswith(f"${name} is set only")
        assert warnings(content, **mend) == []


@pytest.mark.parametrize(
    ("content", "advice"),
    [
        ("#!/bin/bash\nprintenv HOSTNAME", "read DTS_AGENT"),
        ("#!/usr/bin/python3\nprint(os.environ['UID'])", "not in the environment"),
        ("ping $TASK_MACHINE", "read $DTS_AGENT"),
        ("cp a $TASK_ARTIFACT/", "mean ${TASK_ARTIFACTS}?"),
        ("echo $DTS_TASK_ID", "mean ${TASK_ID}?"),
        ("touch $TASK_ID_done", "mean ${TASK_ID}?"),
    ],
)
def test_a_wrong_name_leads_to_the_right_one(content: str, advice: str) -> None:
    (warning,) = warnings(content)
    assert advice in warning


@pytest.mark.parametrize(
    "content",
    [
        "HOSTNAME=$(hostname); echo $HOSTNAME",
        "echo ${HOSTNAME:-$(hostname)} ${TASK_SHARD:-} ${TASK_MACHINE:?} $((${RANDOM:-1} + 1))",
        "while read -r NAME UID; do echo $UID; done",
        "ssh a 'echo $HOSTNAME' \"\\$UID\" printenv HOSTNAME # $RANDOM",
        """echo "$(ssh "$(cat host)" 'echo $HOSTNAME')" $$UID""",
        "bash <<'END'\necho $HOSTNAME\nEND",
        "tar cf backup-$HOSTNAME-$RANDOM.tar .",
        '[ -z "$TASK_NEEDS" ] || ls $TASK_NEEDS',
        "#!/bin/bash\nexport HOSTNAME; printenv HOSTNAME",
        "#!/usr/bin/perl\nprint $UID",
        "#!/usr/bin/python3\nif 'TASK_SHARD' in os.environ: print(os.environ['TASK_SHARD'], '$UID')",
        ". ./config; echo $PARAM_DAY $TASK_NAMES",
        "echo $TASK_QUEUE $DTS_API_URL $TASK_RUN $TASK_ARTIFACTS",
        "dts submit --returns text 'date > $TASK_RETURN'",
        ["kubectl", "exec", "web", "--", "sh", "-c", "echo $HOSTNAME"],
    ],
)
def test_a_script_that_has_its_variables_gets_no_warning(content: Any) -> None:
    assert warnings(content) == []


def test_a_constant_number_gets_no_file_but_a_value_of_another_step_may() -> None:
    steps = {
        "first": {"content": "true", "returns": "json"},
        "constant": {"content": "cat $TASK_PARAMS/n", "params": {"n": 1}},
        "reference": {"content": "cat $TASK_PARAMS/n", "params": {"n": {"task": "first"}}},
    }
    assert [mistake.path[1] for mistake in mistakes_of_workflow(Workflow.of({"tasks": steps}))] == ["constant"]


def test_a_task_has_the_variables_of_its_workflow_schedule_and_job() -> None:
    task = {"content": "ls $TASK_FILES"}
    assert list(mistakes_of_workflow(Workflow.of({"files": FILES, "tasks": {"a": task}}))) == []
    assert mistakes_in(Job.of({"files": FILES, "task": task})) == []
    scheduled = {"content": "ls $TASK_FILES/$TASK_SCHEDULED_AT"}
    assert list(mistakes_of_schedule(Schedule.of({"cron": "@daily", "files": FILES, "task": scheduled}))) == []
    assert len(list(mistakes_of_task(Submission.of(**scheduled)))) == 2


@pytest.mark.parametrize(
    ("fields", "missing"),
    [
        ({}, []),
        ({"after": {"job": "build"}}, ["TASK_MACHINE", "TASK_NEEDS"]),
        ({"schedule": {"cron": "@daily"}}, ["TASK_MACHINE", "TASK_NEEDS", "TASK_AFTER_RUN"]),
    ],
)
def test_a_job_that_starts_by_itself_lacks_the_variables_of_a_step(fields: dict[str, Any], missing: list[str]) -> None:
    job = Job.of({"task": {"content": "echo $TASK_MACHINE $TASK_NEEDS $TASK_AFTER_RUN"}, **fields})
    assert [mistake.written for mistake in mistakes_in(job)] == missing


def test_a_step_on_each_machine_is_told_which_variable_names_its_machine() -> None:
    (mistake,) = mistakes_in(Job.of({"workflow": {"tasks": {"a": {"content": "ping $TASK_MACHINE", "onEach": True}}}}))
    assert "read $DTS_AGENT" in mistake.why


@pytest.mark.parametrize(("name", "value"), [("X", "$X"), ("X", "${X}"), ("X", "${X:-1}"), ("no_proxy", "$no_proxy")])
def test_a_variable_that_names_itself_leads_to_the_passthrough(name: str, value: str) -> None:
    (warning,) = warnings("true", env={name: value})
    assert f"DTS_ENV_PASSTHROUGH={name}." in warning


def test_the_table_has_exactly_the_variables_that_the_source_names() -> None:
    folders = ("common/executors", "common/features", "stage5_ops/agents", "dts_client")
    files = [path for folder in folders for path in (ROOT / folder).rglob("*.py") if path.parent.name != "admission"]
    named = {name for path in files for name in re.findall(r'"(TASK_[A-Z_]*[A-Z])"', path.read_text())}
    # That one is only for the code of dts itself.
    assert named - {UNTYPED_JOB} == {name for name in VARIABLES if name.startswith("TASK_")}
