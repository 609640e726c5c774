"""The folder: permissions, a full disk, and what killed writers leave."""

import os
import stat
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from common.domain.errors import Unavailable, Unready
from stage5_ops.history.archive.objects.folder import INCOMING, FolderStore
from tests.support.small_disk import small_disk

pytestmark = pytest.mark.long


def test_only_the_owner_can_read_files_and_folders(tmp_path: Path) -> None:
    FolderStore(tmp_path / "new" / "files").put("a/b/c", b"x")
    assert {stat.filemode(path.stat().st_mode) for path in tmp_path.rglob("*")} == {"drwx------", "-rw-------"}


def test_an_object_and_its_folders_are_on_disk_before_put_returns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    target, synced = tmp_path / "a" / "b", []
    monkeypatch.setattr(os, "fsync", lambda file: synced.append((os.fstat(file).st_ino, target.exists())))
    FolderStore(tmp_path).put("a/b", b"x")
    expected = {(target.stat().st_ino, False), (target.parent.stat().st_ino, True), (tmp_path.stat().st_ino, True)}
    assert expected <= set(synced)


@pytest.mark.needs("root")
@pytest.mark.parametrize("size", [10, 100_000])
def test_a_full_disk_is_reported_and_leaves_no_part(tmp_path: Path, size: int) -> None:
    with small_disk(tmp_path / "disk") as disk:
        objects = FolderStore(disk.path / "files")
        objects.put("a", b"old")
        disk.fill()
        with pytest.raises(Unready, match=r"the disk of .*files is full"):
            objects.put("a", bytes(size))
        assert (objects.get("a"), list((objects.folder / INCOMING).iterdir())) == (b"old", [])
        disk.free()
        objects.check()


def test_a_file_in_place_of_the_folder_is_reported(tmp_path: Path) -> None:
    (tmp_path / "files").touch()
    with pytest.raises(Unavailable, match="files is not a directory; check DTS_ARCHIVE_FILES"):
        FolderStore(tmp_path / "files").check()


def test_a_link_is_not_read_or_listed(tmp_path: Path) -> None:
    objects = FolderStore(tmp_path / "files")
    objects.check()
    (tmp_path / "private").write_text("secret")
    (objects.folder / "a").symlink_to(tmp_path / "private")
    (objects.folder / "b").symlink_to(tmp_path)
    assert list(objects.list()) == []
    with pytest.raises(Unavailable):
        objects.get("a")


def test_old_parts_of_killed_writers_are_deleted(tmp_path: Path) -> None:
    (tmp_path / INCOMING).mkdir()
    old, growing = tmp_path / INCOMING / "old", tmp_path / INCOMING / "growing"
    old.touch()
    growing.touch()
    os.utime(old, (0, 0))
    FolderStore(tmp_path).check()
    assert list((tmp_path / INCOMING).iterdir()) == [growing]


def test_the_folder_of_a_task_goes_with_its_last_object_also_while_others_write(tmp_path: Path) -> None:
    def write_and_delete(name: str) -> None:
        objects = FolderStore(tmp_path)
        for _ in range(30):
            objects.put(name, b"x")
            assert objects.get(name) == b"x"
            objects.delete([name])

    with ThreadPoolExecutor() as pool:
        list(pool.map(write_and_delete, ["t/1/a", "t/1/b", "t/1/c"]))
    assert list((tmp_path / "t").iterdir()) == []


@pytest.mark.parametrize("looks", [0, 1])
def test_a_folder_that_others_create_and_delete_during_a_write_is_created_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, looks: int
) -> None:
    """Another writer creates it first, and a deletion removes it after this writer has had so many looks at it."""
    objects, folder, left = FolderStore(tmp_path), tmp_path / "t", iter(range(looks))
    objects.check()
    mkdir = os.mkdir

    def look(read: Callable[..., os.stat_result], path: Path, **options: Any) -> os.stat_result:
        if path == folder and next(left, None) is None:
            monkeypatch.undo()
            folder.rmdir()
        return read(path, **options)

    def come_second(path: Path, mode: int) -> None:
        mkdir(path, mode)
        for name in ("stat", "lstat"):
            monkeypatch.setattr(os, name, partial(look, getattr(os, name)))
        raise FileExistsError

    monkeypatch.setattr(os, "mkdir", come_second)
    objects.put("t/a", b"x")
    monkeypatch.undo()

    assert objects.get("t/a") == b"x"
