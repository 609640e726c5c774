"""A project is checked when its bundle is made."""

import socket
from pathlib import Path

import pytest
from packaging.specifiers import SpecifierSet

from dts_client import Client
from dts_client.errors import InvalidTask
from dts_tools.cli.uploads import Uploads
from tests.stage5.automation.apply.test_bundles import offline, write

pytestmark = pytest.mark.long

PROJECT = '[project]\nname = "shop"\nversion = "1"\ndependencies = ["six"]\n'
PRIVATE = PROJECT + '[[tool.poetry.source]]\nname = "own"\nurl = "https://ann:hunter2@pypi.internal/simple"\n'
LOCKED = '[[package]]\nname = "six"\nversion = "1.15.0"\n'
PYLOCK = LOCKED.replace("package", "packages")
URL = '"https://ann:hunter2@pypi.internal/simple"'
EXPLICIT = f'{PROJECT}[[tool.uv.index]]\nname = "own"\nurl = {URL}\nexplicit = true\n[tool.uv.sources]\n'
INDIRECT = LOCKED + '[[package]]\nname = "dates"\nversion = "2"\ndependencies = '
NEWER, PINNED = PROJECT.replace("six", "six>=1.16"), {"requirements.txt": "six==1.15.0"}


def messages(folder: Path, files: dict[str, str], sent: str) -> tuple[str, str]:
    job = f"jobId: a\nfiles: [{sent}]\nworkflow: {{tasks: {{b: {{content: x, dependencies: project}}}}}}"
    result = offline(write(folder, {"a.yaml": job, "pyproject.toml": PROJECT, **files}))
    assert "hunter2" not in str(result)
    return "".join(error["message"] for error in result["errors"]), "".join(result.get("warnings", ()))


@pytest.mark.parametrize(
    ("files", "sent", "advice"),
    [
        ({"poetry.lock": LOCKED}, ".", "`poetry export -o requirements.txt`"),
        ({"poetry.lock": LOCKED + '\n[package.source]\ntype = "legacy"'}, ".", "poetry export -f pylock.toml"),
        ({"poetry.lock": LOCKED, "pyproject.toml": "[tool.poetry]"}, ".", "poetry export"),
        ({"pdm.lock": LOCKED}, "pyproject.toml", "pdm export"),
        ({"Pipfile.lock": "{}"}, "Pipfile.lock", "pipenv requirements"),
        ({"uv.lock": ""}, "pyproject.toml", "uv.lock is not in `files`"),
        ({"pylock.toml": ""}, "pyproject.toml", "pylock.toml is not in `files`"),
        ({"pylock.toml": ""}, ".", "pylock.toml lacks six"),
        ({"uv.lock": "<<<<<<< HEAD"}, ".", "uv.lock is not valid"),
        ({"uv.toml": "[[index]]"}, "pyproject.toml", "uv.toml names an index"),
        ({"pyproject.toml": PRIVATE}, ".", "sources in [tool.poetry]"),
        ({"pyproject.toml": PRIVATE.replace("poetry", "pdm")}, ".", "sources in [tool.pdm]"),
        ({"pyproject.toml": PROJECT + '[tool.poetry.dependencies]\nsix = {path = "lib"}'}, ".", "poetry export"),
        ({"requirements.txt": "-r base.txt", "base.txt": ""}, "requirements.txt", "needs base.txt"),
        *(
            ({"requirements.txt": f"six{rest}"}, ".", "invalid line")
            for rest in ("=1.15.0", " 1.15", "=>1", "==", ">1 <2")
        ),
        ({"run": ""}, "run", "add uv.lock"),
    ],
)
def test_a_wrong_project_is_refused(tmp_path: Path, files: dict[str, str], sent: str, advice: str) -> None:
    assert advice in messages(tmp_path, files, sent)[0]


def test_an_exported_path_of_this_machine_is_refused(tmp_path: Path) -> None:
    assert "by `./`" in messages(tmp_path, {"requirements.txt": f"-e {tmp_path.as_uri()}/lib"}, ".")[0]


@pytest.mark.parametrize(
    ("files", "warning"),
    [
        ({"poetry.lock": LOCKED, "requirements.txt": 'six==1.15.0 ; python_version >= "3" \\\n --hash=sha256:1'}, ""),
        ({"poetry.lock": LOCKED, "pylock.toml": PYLOCK}, ""),
        ({"pyproject.toml": PROJECT + '[[tool.poetry.source]]\nname = "PyPI"'}, ""),
        ({"poetry.lock": LOCKED, "requirements.txt": "six==1.14.0"}, "does not pin the version in poetry.lock"),
        ({"pdm.lock": LOCKED, "pylock.toml": PYLOCK.replace("15", "14")}, "does not pin the version in pdm.lock"),
        ({"pylock.toml": PYLOCK, "requirements.txt": "six"}, "does not pin the version in pylock.toml"),
        ({"pyproject.toml": PRIVATE, "requirements.txt": "six==1.15.0"}, "lacks the sources"),
        ({**PINNED, "pyproject.toml": EXPLICIT + 'six = {index = "own"}'}, "sources in [tool.uv]"),
        ({**PINNED, "pyproject.toml": EXPLICIT + 'pytest = {index = "own"}'}, ""),
        ({**PINNED, "pyproject.toml": f"[tool.uv]\nindex-url = {URL}"}, "sources in [tool.uv]"),
        ({**PINNED, "Pipfile": f"[[source]]\nurl = {URL}"}, "sources in Pipfile"),
        ({**PINNED, "Pipfile": '[[source]]\nurl = "https://pypi.org/simple"'}, ""),
        ({**PINNED, "uv.toml": f"index-url = {URL}"}, ""),
        ({"poetry.lock": LOCKED, "requirements.txt": "-e ."}, "tasks get six"),
        ({"poetry.lock": LOCKED, "requirements.txt": ".\nsix==1.15"}, ""),
        ({"poetry.lock": INDIRECT + '{six = "*"}', "requirements.txt": "dates==2"}, "tasks get six"),
        ({"pdm.lock": INDIRECT + '["six>=1"]', "requirements.txt": "dates==2"}, "tasks get six"),
        ({"poetry.lock": INDIRECT + "{six = {optional = true}}", "requirements.txt": "dates==2"}, ""),
        ({"pyproject.toml": NEWER, "pylock.toml": PYLOCK}, "asks for `six>=1.16`"),
        ({**PINNED, "pyproject.toml": NEWER + '[tool.uv]\noverride-dependencies = ["six<1.16"]'}, ""),
        ({"requirements.txt": "a [b, c] (>= 1, != 2.*)\nd===1!2+cpu\ne==${E}\nf~=1.0 ; os_name=='nt'"}, ""),
        ({"pylock.prod.toml": PYLOCK}, "don't get the versions in pylock.prod.toml"),
    ],
)
def test_only_a_doubtful_export_gets_a_warning(tmp_path: Path, files: dict[str, str], warning: str) -> None:
    errors, warnings = messages(tmp_path, files, ".")
    assert (errors, warning in warnings, bool(warnings)) == ("", True, bool(warning))


@pytest.mark.parametrize("operator", ["<", "<=", "==", "!=", ">=", ">", "~="])
def test_bounds_are_compared_as_pip_does(tmp_path: Path, operator: str) -> None:
    for bound in ("1.9", "1.9.0", "1.15", "1.15.1", *(("1.*", "2.*") if operator in ("==", "!=") else ())):
        files = {**PINNED, "pyproject.toml": PROJECT.replace("six", f"six{operator}{bound}")}
        assert any(messages(tmp_path / bound.replace("*", "x"), files, ".")) != (
            "1.15.0" in SpecifierSet(operator + bound)
        )


def test_the_client_and_the_other_commands_check_only_the_files_of_projects(tmp_path: Path) -> None:
    write(tmp_path, {"pyproject.toml": PRIVATE, "requirements.txt": "--extra-index-url https://pypi.internal/simple"})
    files = {"root": str(tmp_path), "include": ["pyproject.toml"]}
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        with pytest.raises(InvalidTask, match="poetry export"):
            Client(f"http://127.0.0.1:{unused.getsockname()[1]}").submit("true", files=files, dependencies="project")
    with pytest.raises(InvalidTask, match="poetry export"):
        Uploads().with_ids({"files": files, "task": {"dependencies": "project"}}, tmp_path)
    job = {"files": files, "task": {"dependencies": "project", "files": ["."]}}
    assert Uploads().with_ids(job, tmp_path)["files"].startswith("sha256:")
