"""Finding and reading the files of `dts apply`, their source, their diff, and the schema for editors."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from jsonschema_rs import Draft7Validator

from common.service.diff import changed_fields
from dts_client.apply_files import files_document
from dts_client.errors import Rejected
from stage5_ops.automation.apply.models import AppliedFile
from stage5_ops.automation.apply.reader import read_files
from stage5_ops.automation.apply.schema import file_schema
from stage5_ops.automation.apply.sources import Source

pytestmark = pytest.mark.long

JOB = "jobId: a\ntask: {content: 'true'}\n"
EXAMPLES = Path(__file__).parents[4] / "examples"


def read(*texts: str) -> tuple[list[str], list[str]]:
    found, errors = read_files([AppliedFile(name=f"f{number}", text=text) for number, text in enumerate(texts)])
    return [" ".join(key) for key in found], [f"{one.file}:{one.line}: {one.message}" for one in errors]


def git(*words: str | Path) -> None:
    subprocess.run(
        ["git", "-c", "user.name=a", "-c", "user.email=a@example.com", *words], check=True, capture_output=True
    )


def test_a_folder_is_read_without_hidden_files_copies_and_circles(tmp_path: Path) -> None:
    names = ("a.yaml", "sub/b.YML", "c.json", "README.md", ".github/ci.yml", "a.yaml~", "#a.yaml#", "a.yaml.orig")
    for name in (*names, "dts.schema.json"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(JOB)
    (tmp_path / ".#a.yaml").symlink_to("somebody@host.123")
    (tmp_path / "0-link.yaml").symlink_to("a.yaml")
    (tmp_path / "sub/up").symlink_to("..")

    files = files_document([tmp_path, tmp_path / "c.json"], "ops")["files"]

    assert [str(Path(file["name"]).relative_to(tmp_path)) for file in files] == ["a.yaml", "c.json", "sub/b.YML"]


def test_a_broken_link_is_an_error_because_its_jobs_would_be_pruned(tmp_path: Path) -> None:
    (tmp_path / "shared").symlink_to("missing")
    with pytest.raises(Rejected, match="shared can't be read"):
        files_document([tmp_path], "ops")


@pytest.mark.needs("git")
@pytest.mark.parametrize(
    "url",
    [
        "git@Example.com:acme/ops.git",
        "https://ci:t0ken@example.com/acme/ops",
        "ssh://git@example.com:2222/acme/ops.git/",
    ],
)
def test_all_addresses_of_a_repository_are_one_source(tmp_path: Path, url: str) -> None:
    git("init", tmp_path)
    git("-C", tmp_path, "remote", "add", "origin", url)
    git("-C", tmp_path, "remote", "add", "fork", "https://example.com/me/ops")
    (tmp_path / "jobs").mkdir()
    (tmp_path / "jobs/a.yaml").write_text(JOB)

    found = files_document([tmp_path / "jobs"], None)

    assert (found["source"], found["paths"], found["files"][0]["path"]) == (
        "example.com/acme/ops",
        ["jobs"],
        "jobs/a.yaml",
    )


@pytest.mark.needs("git")
def test_clones_and_work_trees_share_a_source_and_other_repositories_do_not(tmp_path: Path) -> None:
    for name in ("one/ops", "two/ops"):
        git("init", tmp_path / name)
        git("-C", tmp_path / name, "commit", "--allow-empty", "-m", "a")
    git("clone", tmp_path / "one/ops", tmp_path / "clone")
    git("-C", tmp_path / "clone", "worktree", "add", tmp_path / "tree")

    one, clone, tree, two = (
        files_document([tmp_path / name], None)["source"] for name in ("one/ops", "clone", "tree", "two/ops")
    )

    assert one == clone == tree != two
    with pytest.raises(Rejected, match="apply each by itself"):
        files_document([tmp_path / "one/ops", tmp_path / "two/ops"], None)


@pytest.mark.parametrize(("folder", "given"), [(".", "current"), (".", "current/a.yaml"), ("current", ".")])
def test_a_link_to_the_current_release_stays_one_source(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, folder: str, given: str
) -> None:
    for release in ("1", "2"):
        (tmp_path / release).mkdir()
        (tmp_path / release / "a.yaml").write_text(JOB)
        (tmp_path / "current").unlink(missing_ok=True)
        (tmp_path / "current").symlink_to(release)
        monkeypatch.chdir(tmp_path / folder)
        monkeypatch.setenv("PWD", str(tmp_path / folder))

        found = files_document([given], None)

        assert f"/{found['files'][0]['path']}" == f"{tmp_path}/current/a.yaml"
        # Version 0.5.0 recorded the real path.
        assert all(Source("s", found["paths"]).owns(f"s/{tmp_path}/{one}/a.yaml") for one in ("current", release))


def test_a_part_of_a_source_owns_only_its_own_files() -> None:
    marks = ["r//jobs/a.yaml", "r//jobs/db/b.yaml", "r//jobs2/c.yaml", "r2//jobs/a.yaml", "r", ""]

    def owned(*paths: str) -> list[str]:
        return list(filter(Source("r", paths or None).owns, marks))

    assert (owned("jobs/a.yaml"), owned("jobs"), owned(""), owned()) == (marks[:1], marks[:2], marks[:3], ["r"])


def test_documents_lists_and_mappings_define_jobs_and_schedules() -> None:
    texts = (
        f"{JOB}---\nscheduleId: a\nevery: 1h\njob: a\n",
        '[{"jobId": "b", "task": {"content": "true"}}]',
        "x-task: &t {content: 'true'}\njobs:\n  007: {task: *t}\nschedules:\n- {id: c, every: 1h, task: *t}\n",
        "# nothing yet\n",
    )
    assert read(*texts) == (["job a", "schedule a", "job b", "job 007", "schedule c"], [])


def test_all_errors_are_reported_with_file_and_line() -> None:
    _, errors = read(
        "jobId: x\ntask:\n  content: a\n  retrys: 1\n  timeout: soon\n",
        '{\n\t"jobId": "y",\n\t"task": {"content": "\\ud83d\\ude00",\n\t\t"cwd": "here"}\n}',
        "jobId: z\ntask: [\n",
        "\nservices: {}\n",
        JOB,
        f"\n{JOB}",
    )
    assert sorted(error.partition(" ")[0] for error in errors) == ["f0:4:", "f0:5:", "f1:4:", "f2:3:", "f3:2:", "f5:2:"]
    assert "also defined in f4:1" in errors[-1]


def test_a_diff_shows_that_a_secret_changes_but_not_the_secret() -> None:
    def job(secret: str) -> dict[str, Any]:
        notify = {"url": f"https://example.com/{secret}", "headers": {"Authorization": secret}}
        env = {"PGPASSWORD": secret, "DB": f"postgres://app:{secret}@db/app"}
        return {"task": {"env": env, "content": f"API_TOKEN={secret} sync"}, "schedule": {"notify": [notify]}}

    fields = changed_fields(job("hunter2"), job("hunter3"))

    assert len(fields) == 5
    assert "hunter" not in json.dumps(fields)


class EditorsLoader(yaml.SafeLoader):
    """Editors read YAML 1.2, in which a date is text."""


EditorsLoader.add_constructor("tag:yaml.org,2002:timestamp", yaml.SafeLoader.construct_yaml_str)


def test_the_schema_accepts_the_examples() -> None:
    texts = [path.read_text() for path in EXAMPLES.rglob("*.yaml")]
    assert len(texts) >= 5
    for text in (*texts, "jobs: {a: {task: {content: x, timeout: 5m}}}", "[{scheduleId: a, every: 1h, job: a}]"):
        for document in yaml.load_all(text, EditorsLoader):
            Draft7Validator(file_schema()).validate(document)


@pytest.mark.parametrize(
    "text",
    [
        "task: {content: x}",
        "{jobId: a b, task: {content: x}}",
        "{jobId: a}",
        "{jobId: a, task: {content: x, retrys: 1}}",
        "{jobId: a, task: {content: x}, params: {n: {type: colour}}}",
        "{scheduleId: a, every: 1h, job: a, overlap: never}",
        "{scheduleId: a, job: a}",
        "jobs: [{jobId: a, task: {content: x, retries: many}}]",
    ],
)
def test_the_schema_refuses_what_apply_refuses(text: str) -> None:
    assert read(text)[1]
    assert not Draft7Validator(file_schema()).is_valid(yaml.safe_load(text))
