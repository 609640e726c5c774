import ctypes
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from common.executors.directory import AttemptDirectories, remove_directory
from common.executors.launch.compiled import NotCompiled, compile_and_load
from tests.common.executors.conftest import Start, directories_in, task_of, with_each_group_kind

NOBODY = 65534


@pytest.fixture
def unprivileged() -> Iterator[Path]:
    """A directory in which this process has no privileges, so that read-only directories are respected."""
    with tempfile.TemporaryDirectory() as name:
        if os.geteuid() != 0:
            yield Path(name)
            return
        os.chown(name, NOBODY, NOBODY)
        os.seteuid(NOBODY)
        try:
            yield Path(name)
        finally:
            os.seteuid(0)


def stubborn(directory: Path) -> None:
    (directory / "read-only" / "deeper").mkdir(parents=True)
    (directory / "read-only" / "file").write_text("x")
    (directory / "closed").mkdir()
    (directory / "closed" / "file").write_text("x")
    (directory / "read-only" / "deeper").chmod(0o500)
    (directory / "read-only").chmod(0o500)
    (directory / "closed").chmod(0)


def test_a_directory_with_read_only_subdirectories_is_removed(unprivileged: Path) -> None:
    directory = AttemptDirectories(unprivileged / "work").make(task_of("x"), {})
    stubborn(directory)
    directory.chmod(0o500)
    remove_directory(directory)
    assert not directory.exists()


def test_links_are_not_followed(unprivileged: Path) -> None:
    outside = unprivileged / "outside"
    outside.mkdir()
    (outside / "kept").write_text("x")
    outside.chmod(0o500)
    directory = AttemptDirectories(unprivileged / "work").make(task_of("x"), {})
    (directory / "link").symlink_to(outside)
    stubborn(directory)
    remove_directory(directory)
    assert not directory.exists()
    assert (outside / "kept").exists()
    assert outside.stat().st_mode & 0o777 == 0o500


def test_a_directory_that_can_not_be_removed_is_logged(unprivileged: Path, caplog: pytest.LogCaptureFixture) -> None:
    directory = AttemptDirectories(unprivileged / "work").make(task_of("x"), {})
    directory.parent.chmod(0o500)
    remove_directory(directory)
    assert f"can't remove the task directory {directory}" in caplog.text
    directory.parent.chmod(0o700)


@pytest.mark.long
def test_a_very_deep_tree_is_removed_or_logged(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    deep = tmp_path / "deep"
    subprocess.run(["sh", "-c", f"mkdir -p {deep}/$(printf 'd/%.0s' $(seq 1500))"], check=True)
    remove_directory(deep)
    assert not deep.exists() or "can't remove the task directory" in caplog.text
    subprocess.run(["rm", "-rf", deep], check=True)


def test_a_missing_directory_is_no_error(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    remove_directory(tmp_path / "gone")
    assert caplog.text == ""


@with_each_group_kind
def test_a_task_can_remove_its_own_directory(start: Start, caplog: pytest.LogCaptureFixture) -> None:
    assert start('rmdir "$PWD"').result().status is Status.SUCCESS
    assert caplog.text == ""


@with_each_group_kind
def test_files_of_a_task_are_removed_with_it(start: Start, context: Any) -> None:
    attempt = start("mkdir -p a/b; touch a/b/c; chmod 500 a/b a; mktemp")
    assert attempt.result().status is Status.SUCCESS
    assert Path(attempt.log).parent.parent.resolve() == context.work_dir
    assert directories_in(context.work_dir) == []


def test_the_directory_of_a_killed_agent_is_not_reused(tmp_path: Path) -> None:
    directories, task = AttemptDirectories(tmp_path), task_of("x")
    first = directories.make(task, {})
    (first / "file").write_text("of another")
    second = directories.make(task, {"script": "text"})
    assert first != second
    assert [entry.name for entry in second.iterdir()] == ["script"]
    assert second.stat().st_mode & 0o777 == 0o700


@with_each_group_kind
def test_if_no_directory_can_be_created_the_task_is_handed_back(start: Start, tmp_path: Path) -> None:
    (tmp_path / "file").write_text("in the way")
    result = start("true", settings={"work_dir": tmp_path / "file" / "work"}).result()
    assert (result.reason, result.handed_back) == (Reason.AGENT_ERROR, True)
    assert str(tmp_path / "file") in result.error


def _compiled() -> ctypes.CDLL | None:
    """Return None where it can't be compiled. Then Python does everything."""
    try:
        return compile_and_load()
    except NotCompiled:
        return None


@pytest.mark.parametrize("by", ["launch.c", "Python"])
@pytest.mark.parametrize(
    ("changes", "reused"),
    [("true", True), ("rm script", False), ("mkdir new", False), ("chmod 755 .", False), ("touch ../other", True)],
)
def test_only_an_untouched_directory_is_used_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, changes: str, reused: bool, by: str
) -> None:
    library = _compiled() if by == "launch.c" else None
    monkeypatch.setattr("common.executors.directory.loaded_library", lambda: library)
    directories = AttemptDirectories(tmp_path)
    directory = directories.make(task_of("x"), {"script": "text"})
    number = directory.stat().st_ino
    subprocess.run(changes, shell=True, cwd=directory, check=True)
    directories.release(directory, ["script"])
    assert not directory.exists()
    assert len(directories._free_directories) == reused
    following = directories.make(task_of("x"), {})
    assert list(following.iterdir()) == []
    assert not reused or following.stat().st_ino == number


def test_a_directory_in_use_is_not_replaced_by_a_free_one(tmp_path: Path) -> None:
    directories, task = AttemptDirectories(tmp_path), task_of("x")
    directories.release(directories.make(task_of("x"), {}), [])
    first = directories.make(task, {})
    directories.release(directories.make(task_of("x"), {}), [])
    second = directories.make(task, {})
    assert first != second
    assert first.exists()
