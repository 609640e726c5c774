"""A program that submits often reads its files once, and still sends every change."""

import subprocess
from pathlib import Path

import pytest

from dts_client import bundle_cache
from dts_client.bundle_cache import select_and_pack
from dts_client.bundle_files import select
from dts_tools.lab.until import until

pytestmark = pytest.mark.needs("git")

FILES = {"root": "current", "include": ["shop/", "*.txt"]}


@pytest.fixture(autouse=True)
def _in_a_project(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    sh("git init -q; mkdir -p v1/shop/empty; ln -s v1 current; echo 1 | tee v1/a.txt v1/shop/a.py v1/shop/b.py")


def sh(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True, capture_output=True)


@pytest.mark.parametrize(
    "change",
    [
        "cp -p v1/a.txt old; echo 2 > v1/a.txt; touch -r old v1/a.txt",
        "chmod +x v1/shop/a.py",
        "rm v1/shop/a.py",
        "touch v1/shop/empty/new.py",
        "touch v1/b.txt",
        "echo a.py > .gitignore",
        "cp -r v1 v2; echo 2 > v2/a.txt; ln -sfn v2 current",
    ],
)
def test_files_are_read_again_only_after_a_change(change: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bundle_cache, "SETTLED", 0.02)
    until(lambda: select_and_pack(FILES) is select_and_pack(FILES), within=60)
    before = select_and_pack(FILES)
    sh(change)
    assert select_and_pack(FILES).pack() == select(FILES).pack() != before.pack()


def test_files_that_have_just_changed_are_not_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(bundle_cache, "SETTLED", 600)
    assert select_and_pack(FILES) is not select_and_pack(FILES)
