"""The client stays within the rights of its task, and within its own files."""

import hashlib
from pathlib import Path

import pytest

from dts_client.artifacts import _save
from dts_client.errors import NotAllowed
from dts_client.inheritance import child_task
from dts_client.project import Project


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("user", "admin"),
        ("project", "shop"),
        ("labels", {"role": "db"}),
        ("priority", 9),
        ("type", "SSH"),
        ("approval", True),
    ],
)
def test_a_child_gets_no_more_than_its_parent(field: str, value: object) -> None:
    parent = {"taskId": "a", "project": "billing", "user": "ann", "labels": {"role": "web"}}
    with pytest.raises(NotAllowed, match=f"^{field}: "):
        child_task(parent, {field: value}, {"user": "inherited", "labels": "inherited"})


def test_a_download_keeps_a_file_that_has_appeared_meanwhile(tmp_path: Path) -> None:
    target = tmp_path / "report"
    target.write_text("mine")
    with pytest.raises(FileExistsError):
        _save([b"new"], target, hashlib.sha256(b"new").hexdigest(), overwrite=False)
    assert [file.read_text() for file in tmp_path.iterdir()] == ["mine"]


def test_requirements_name_no_file_outside_their_project(tmp_path: Path) -> None:
    folder = tmp_path / "shop"
    folder.mkdir()
    (tmp_path / "private.txt").touch()
    for path in ("../private.txt", tmp_path / "private.txt"):
        (folder / "requirements.txt").write_text(f"-r {path}")
        with pytest.raises(ValueError, match="outside the task's files"):
            Project(folder)
