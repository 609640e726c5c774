"""The field `files`: its values, what tasks inherit, and which agents get them."""

from typing import Any

import pytest

from common.domain.errors import Rejected
from common.domain.task import Submission
from common.features.schedules import runs as schedules
from common.features.schedules.schedule import Schedule
from common.features.stage5.fields import PROJECT
from common.features.upgrades.agents import fields_lacking, fields_used, lacks_only_uv
from common.features.upgrades.versions import FIELDS, FILES, features_used
from common.features.workflows.expansion import expand_tasks
from common.features.workflows.workflow import Workflow
from common.text.syntax.values import BadSyntax
from common.text.syntax.yaml_reader import parse_yaml
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.system.pages.fields import form_values, submission_of

A, B, C = (f"sha256:{letter * 64}" for letter in "abc")
TASK: dict[str, Any] = {"content": "./run", "dependencies": "project"}
STEPS = {"own": TASK | {"files": C}, "shard": TASK | {"shards": 2}}


def files_of(run: Submission | Workflow) -> list[str]:
    return [task.files for task in (expand_tasks(run, "w") if isinstance(run, Workflow) else [run])]


@pytest.mark.parametrize(
    ("runs", "expected", "unused"),
    [
        ({"task": TASK}, [A], []),
        ({"task": TASK | {"files": C}}, [C], [("files",)]),
        ({"workflow": {"tasks": STEPS}}, [C, A, A], []),
        ({"workflow": {"tasks": STEPS, "files": B}}, [C, B, B], [("files",)]),
    ],
)
def test_a_task_gets_the_nearest_files(runs: dict[str, Any], expected: list[str], unused: list[object]) -> None:
    job = Job.of(Job.of({"files": A, **runs}).document())
    schedule = Schedule.of(Schedule.of({"every": "1h", "files": A, **runs}).document())

    assert files_of(build_run(Revision("j", 1, job), RunRequest("r", "ann", 0))) == expected
    assert files_of(schedules.build_run(schedule, "s", schedules.PendingRun(0))) == expected
    assert [mistake.path for mistake in mistakes_in(job) + mistakes_in(schedule)] == unused * 2
    assert set(job.bundles) == {A, *expected}
    assert features_used((), (), [schedule]) == [FILES]


@pytest.mark.parametrize("files", [["a.py"], "a.py", {"include": ["a"]}, [], 1, A.upper(), f"{A}\n", "sha256:../a"])
def test_only_the_id_of_a_bundle_is_stored(files: object) -> None:
    with pytest.raises(Rejected, match=r"^files: must be the id .* `dts apply`.* upload the files$"):
        Submission.of(content="true", files=files)
    with pytest.raises(Rejected, match=r"^workflow\.files: must be the id"):
        Job.of({"workflow": {"tasks": STEPS, "files": files}})


def test_a_project_needs_files_and_a_built_in_type() -> None:
    with pytest.raises(Rejected, match=r"^dependencies: `project` needs `files`"):
        Submission.of(**TASK)
    with pytest.raises(Rejected, match=r"^task\.dependencies: `project` needs"):
        Job.of({"task": TASK})
    with pytest.raises(Rejected, match=r"^workflow\.tasks\.shard\.dependencies: `project` needs"):
        Schedule.of({"every": "1h", "workflow": {"tasks": STEPS}})
    with pytest.raises(Rejected, match=r"^tasks\.shard\.dependencies: `project` needs"):
        files_of(Workflow.of({"tasks": STEPS}))
    with pytest.raises(Rejected, match="only SHELL, PYTHON, CALL tasks"):
        Submission.of(**TASK, files=A, type="HTTP")


def test_an_old_agent_is_told_from_one_without_uv() -> None:
    used = fields_used(Submission.of(**TASK, files=A))
    old, new = (used & fields_lacking({"fields": ",".join([*FIELDS, own])}) for own in ("dependencies", FILES))
    assert old == {FILES, PROJECT}
    assert (lacks_only_uv(old), lacks_only_uv(new)) == (False, True)


def test_the_form_that_submits_a_task_again_keeps_its_files() -> None:
    form = form_values(TASK | {"files": A})
    assert submission_of(form, "") == (Submission.of(**TASK, files=A), {})
    assert list(submission_of(form | {"files": "a.py"}, "")[1]) == ["files"]


@pytest.mark.parametrize("files", ["[., !tests/]", "[!tests/, .]", "[., !**/*.md ]", "[., !测试/]", "\n- .\n- !tests/"])
def test_an_exclusion_without_quotes_is_explained(files: str) -> None:
    with pytest.raises(BadSyntax, match=r"reads a ! at the start .* put it in quotes"):
        parse_yaml(f"files: {files}\ntask: {{content: a}}\n")
