"""`apply` with definitions that bring files."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner
from jsonschema_rs import Draft7Validator

from dts_client.apply_bundles import invalid_files, prepare
from dts_client.apply_files import LARGEST, files_document
from dts_client.errors import Rejected
from dts_client.http import Refused
from dts_tools.lab.until import until
from stage5_ops.automation.apply.commands import apply
from stage5_ops.automation.apply.schema import file_schema
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

JOB = "jobId: a\ntask: {content: x}\n"


def write(folder: Path, files: dict[str, str]) -> Path:
    for name, text in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
    return folder


def offline(folder: Path) -> dict[str, Any]:
    result = CliRunner().invoke(apply, [str(folder), "--offline", "--json"], catch_exceptions=False)
    return dict(json.loads(result.stdout))


@pytest.mark.parametrize(
    "text",
    [
        JOB + "files: [run, 报 表.txt, 2026,]  # all",
        JOB + "files:  # code\r\n  # first\r\n  - 'run'  # it\r\n  - \"*.txt\"\r\n",
        JOB + "files: {root: 2026, include: [.]}",
        JOB + "files:\n  include:\n  - x\n  root: '2026'\n",
        "x-code: &code [&main run]\njobId: a\nworkflow: {files: *code, tasks: {b: {content: x, files: [*main]}}}",
        "x-all: &all {files: [run]}\nschedules: {a: {every: 1d, task: {<<: *all, content: x}}}",
        json.dumps({"jobId": "a", "task": {"content": "x", "files": ["报 表.txt"]}}, indent=1),
        "jobId: a\nfiles:\ntask: {type: CALL, content: 'a:b', kwargs: {files: [missing]}}",
    ],
)
def test_apply_and_the_schema_take_each_way_to_write_files(text: str, tmp_path: Path) -> None:
    result = offline(write(tmp_path, {"a.yaml": text, "run": "", "报 表.txt": "", "2026/x": ""}))
    assert (result["errors"], result["valid"]) == ([], 1)
    Draft7Validator(file_schema()).validate(yaml.safe_load(text))


@pytest.mark.parametrize("files", ["[missing]", "[]", "run", "5", "{root: .}", "[../x]", "[[run]]", "{rot: .}"])
def test_wrong_files_are_reported_at_their_line(files: str, tmp_path: Path) -> None:
    write(tmp_path, {"a.yaml": f"jobId: a\ntask:\n  content: x\n  files: {files}\n", "run": ""})
    (error,) = offline(tmp_path)["errors"]
    assert (error["line"], error["message"][:6]) == (4, "files:")


@pytest.mark.parametrize("asked", [["key"], ["."], {"include": ["."]}, {"root": ".", "include": ["."]}])
def test_a_server_gets_no_files_that_the_definition_does_not_name(asked: Any, tmp_path: Path) -> None:
    text = JOB + "# files: [key]\nx-other: [key]\nfiles: {include: [.], root: sub}\n"
    write(tmp_path, {"a.yaml": text, "key": "", "sub/x": ""})

    def server(_: object) -> None:
        raise invalid_files([], selections=[{"file": str(tmp_path / "a.yaml"), "line": 5, "selection": asked}])

    with pytest.raises(Refused, match="write a plain list"):
        prepare(files_document([tmp_path], "s"), server)


def test_data_files_of_a_job_are_no_definitions(tmp_path: Path) -> None:
    data = {
        "rows.json": '[{"jobId": 7, "files": ["x"]}]',
        "ci.yml": "jobs: {build: {steps: []}}",
        "template.yaml": "{{ not: yaml",
        "sample.data.yaml": JOB,
        "large.json": " " * (LARGEST + 1),
        "node_modules/package.json": '{"files": ["lib"]}',
    }
    result = offline(write(tmp_path, data | {"a.yaml": JOB + "files: [.]", "b.yaml": "calendarId: b"}))
    assert (result["errors"], result["valid"]) == ([], 2)


@pytest.mark.parametrize(
    "text", ["jobid: b\ntask: {content: x}", '{"jobId": "b", "taks": {"content": "x"}}', "jobId: b\n[", "jobId: b"]
)
def test_a_wrong_definition_among_the_files_of_a_job_is_an_error(text: str, tmp_path: Path) -> None:
    errors = offline(write(tmp_path, {"a.yaml": JOB + "files: [.]", "b.yaml": text}))["errors"]
    assert {(Path(error["file"]).name, ".data.yaml" in error["message"]) for error in errors} == {("b.yaml", True)}


def test_a_stray_file_outside_the_files_of_all_jobs_is_still_an_error(tmp_path: Path) -> None:
    (error,) = offline(write(tmp_path, {"a.yaml": JOB + "files: [run]", "run": "", "b.yaml": "x: 1"}))["errors"]
    assert "move it out of the folder" in error["message"]


@pytest.mark.parametrize(
    ("fields", "exposed"),
    [
        ("task: {content: x}\nschedule: {every: 1d, notify: 'https://example.com/key'}", True),
        ("task: {content: x, env: {PGPASSWORD: hunter2}}", True),
        ("task: {content: 'curl https://example.com/a', notify: 'secret:chat'}", False),
    ],
)
def test_a_bundle_may_not_show_what_viewers_cannot_see_in_its_job(fields: str, exposed: bool, tmp_path: Path) -> None:
    write(tmp_path, {"a.yaml": f"jobId: a\n{fields}\nfiles: [.]", "run": ""})
    assert ("every viewer could read" in str(offline(tmp_path)["errors"])) == exposed
    assert ("'!**/a.yaml'" in str(offline(tmp_path)["errors"])) == exposed
    write(tmp_path, {"a.yaml": f"jobId: a\n{fields}\nfiles: [., '!**/a.yaml']"})
    assert offline(tmp_path)["errors"] == []


def test_no_command_or_client_sends_a_dotenv_file(site: Site, tmp_path: Path) -> None:
    write(tmp_path, {"a.yaml": f"{JOB}files: [.]", ".env.production": "PGPASSWORD=hunter2"})
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    assert "usually has passwords" in site.server.succeeds("apply", tmp_path / "a.yaml", code=2)
    with site.client() as client, pytest.raises(Rejected, match="usually has passwords"):
        client.submit("true", files={"root": str(tmp_path), "include": ["."]})


def test_the_id_of_an_unknown_bundle_is_a_warning_in_a_dry_run_and_then_refused(site: Site, tmp_path: Path) -> None:
    write(tmp_path, {"a.yaml": f"jobId: unsent\ntask: {{content: x}}\nfiles: sha256:{'1' * 64}"})
    with site.client() as client:
        assert "can't list the bundle" in client.apply(tmp_path, dry_run=True)["warnings"][0]
        with pytest.raises(Refused, match=r"a\.yaml:3: .* no bundle"):
            client.apply(tmp_path)


def test_a_changed_file_makes_one_revision_and_a_dry_run_stores_nothing(site: Site, tmp_path: Path) -> None:
    text = "jobId: brings\nfiles: [.]\ntask: {content: sh run}\n"
    write(tmp_path, {"a.yaml": text, "b.yaml": JOB.replace(" a", " beside"), "run": "echo 1", "old.json": "[1]"})
    with site.client() as client:
        assert [change["id"] for change in client.apply(tmp_path)["changes"]] == ["beside", "brings"]
        assert client.apply(tmp_path, prune=True)["changes"] == []

        (write(tmp_path, {"run": "echo 2", "新.txt": ""}) / "old.json").unlink()
        ((field,),) = (change["fields"] for change in client.apply(tmp_path, dry_run=True)["changes"])
        assert [file["action"] for file in field["files"]] == ["delete", "change", "create"]
        assert client.bundles.get(field["new"]) is None

        assert "~ files:\n    -   old.json\n    ~   run\n    +   新.txt\n" in site.dts("apply", tmp_path).stdout
        assert "run\t6\tno\n" in site.dts("job", "files", "brings").stdout
        assert site.dts("job", "files", "brings", "run", "-r", "1").stdout == "echo 1"

        write(tmp_path, {"a.yaml": site.dts("job", "show", "brings", "--yaml").stdout})
        assert client.apply(tmp_path)["changes"] == []


def test_a_client_that_sends_no_files_is_refused_with_advice(site: Site) -> None:
    body = {"source": "old", "files": [{"name": "a", "text": JOB + "files: [run]"}]}
    (error,) = site.request("POST", "/api/v1/apply", body).json()["errors"]
    assert (error["line"], "Use `dts apply`" in error["message"]) == (3, True)


def test_the_console_leads_from_a_revision_to_the_changed_lines(site: Site, chrome: Any, tmp_path: Path) -> None:
    name, text = "报 表&#.html", "jobId: shown\nfiles: [code]\ntask: {content: 'true'}"
    with site.client() as client:
        for line in ("<b>old</b>", "<b>new</b>"):
            client.apply(write(tmp_path, {"a.yaml": text, f"code/{name}": line, "code/binary": "\0"}))

    def find(by: str, value: str) -> Any:
        return until(lambda: chrome.find_elements(by, value), within=60)[0]

    chrome.get(f"{site.url}/jobs/shown/definition")
    find("name", "token").send_keys(site.server.token + "\n")
    find("link text", f"code/{name}").click()
    find("id", "text")
    assert find("css selector", ".diff").text.split("\n") == ["- <b>old</b>", "+ <b>new</b>"]
    find("partial link text", "Bundled files").click()
    find("link text", "code/binary").click()
    assert "binary" in find("css selector", "main .how").text


def test_apply_names_the_line_of_files_that_are_left_out(tmp_path: Path) -> None:
    write(tmp_path, {"a.yaml": JOB + "files: [code]", "code/run": "", "code/.hidden": ""})
    printed = CliRunner().invoke(apply, [str(tmp_path), "--offline"]).output
    assert "a.yaml:3: code/.hidden: left out" in printed
