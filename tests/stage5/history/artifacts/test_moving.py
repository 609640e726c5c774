"""Large files are moved to the spool, unless somebody could still change them."""

import os
from pathlib import Path

import pytest

from stage5_ops.agents.artifacts import spool
from stage5_ops.agents.artifacts.collector import SMALLEST_MOVED
from tests.stage5.history.artifacts.conftest import System, files, tree

pytestmark = pytest.mark.long

DUMP = os.urandom(SMALLEST_MOVED + 7)


def test_moved_and_copied_files_arrive_after_a_restart(system: System) -> None:
    machine, contents = system.machine(), {"a": b"1", "b": DUMP, "c": DUMP[::-1], "d": b"2"}
    machine.ran("a", files(**contents))
    assert len(tree(machine.home / "spool")) == 3
    for name in ("killed.new", "killed.0"):
        (machine.home / "spool" / "first" / name).touch()
    machine.spool.close()
    machine.start("second")
    machine.upload()
    arrived, warnings = machine.needs("b", "a")
    assert ({Path(name).name: data for name, data in arrived.items()}, warnings) == (contents, [])
    assert not tree(machine.home / "spool")


def test_only_a_copy_needs_free_space(system: System, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spool, "SPARE", 2**62)
    (tmp_path / "live").write_bytes(DUMP)
    machine = system.machine()
    assert not machine.ran("own", files(dump=DUMP)).error
    assert "disk is full" in machine.ran("linked", lambda folder: os.link(tmp_path / "live", folder / "dump")).error
    assert "disk is full" in machine.ran("boxed", files(dump=DUMP), sandbox=True).error


def test_moved_files_count_for_the_size_of_the_spool(system: System) -> None:
    machine = system.machine()
    machine.start("small", largest=len(DUMP))
    assert "$TASK_ARTIFACTS/b was not kept" in machine.ran("a", files(a=DUMP, b=DUMP)).error
