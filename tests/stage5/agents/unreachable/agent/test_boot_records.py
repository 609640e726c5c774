"""What a boot can prove about earlier boots, and what it can't."""

import shutil
import subprocess
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import pytest

from common.domain.result import TerminationProof
from common.executors.containment.tags import TAGS, tag_process
from stage1_mvp.agent.safety.fence import KillResult
from stage5_ops.agents.unreachable.agent.boots import KEPT, BootRecords
from stage5_ops.agents.unreachable.agent.machine import MachineIdentity, machine_identity

HERE = MachineIdentity("machine-1", "kernel-1", "pid:[1]")
RESTARTED = replace(HERE, kernel="kernel-2")


def alive(directory: Path, boot: str, groups: Sequence[Path] = ()) -> BootRecords:
    records = BootRecords(directory, boot, HERE)
    records.open(groups)
    return records


def killed(directory: Path, boot: str, groups: Sequence[Path] = ()) -> None:
    alive(directory, boot, groups).leave()


def stopped(directory: Path, boot: str) -> None:
    records = alive(directory, boot)
    records.ended()
    records.leave()


def proofs(directory: Path, identity: MachineIdentity = HERE, fenced: KillResult | None = None) -> dict[str, str]:
    return BootRecords(directory, "next", identity).proofs(fenced)


@pytest.fixture
def group(tmp_path: Path) -> Path:
    """Stands for the control groups of boot `old`. Like these, a directory can be removed only if it is empty."""
    (tmp_path / "dts.old" / "slot").mkdir(parents=True)
    return tmp_path / "dts.old"


def test_a_boot_that_ended_its_tasks_says_so_once_it_is_gone(tmp_path: Path) -> None:
    old = alive(tmp_path, "old")
    old.ended()
    assert proofs(tmp_path) == {}
    old.leave()
    assert proofs(tmp_path) == {"old": "agent"}


def test_the_proof_of_the_fence_is_kept_for_later_boots(tmp_path: Path) -> None:
    killed(tmp_path, "old")
    assert proofs(tmp_path, fenced=KillResult("old", TerminationProof("fence", certain=False))) == {}
    assert proofs(tmp_path, fenced=KillResult("old", TerminationProof("fence", certain=True))) == {"old": "fence"}
    assert proofs(tmp_path) == {"old": "fence"}


def test_a_restart_of_the_machine_proves_the_end_of_all_its_boots(tmp_path: Path) -> None:
    killed(tmp_path, "older")
    killed(tmp_path, "old")
    assert proofs(tmp_path) == {}
    assert proofs(tmp_path, RESTARTED) == {"older": "reboot", "old": "reboot"}


@pytest.mark.parametrize("machine", ["machine-2", ""])
def test_a_disk_in_another_machine_proves_nothing(tmp_path: Path, machine: str) -> None:
    killed(tmp_path, "old")
    assert proofs(tmp_path, replace(RESTARTED, machine=machine)) == {}


def test_a_copied_directory_proves_nothing_even_on_a_clone_of_the_machine(tmp_path: Path) -> None:
    killed(tmp_path / "boots", "old")
    shutil.copytree(tmp_path / "boots", tmp_path / "copy")
    assert proofs(tmp_path / "copy", RESTARTED) == {}


def test_empty_control_groups_prove_the_end_of_a_dead_boot_only(tmp_path: Path, group: Path) -> None:
    old = alive(tmp_path, "old", [group])
    assert proofs(tmp_path) == {}
    old.leave()
    (group / "slot" / "a process").touch()
    assert proofs(tmp_path) == {}
    shutil.rmtree(group)
    assert proofs(tmp_path, replace(HERE, namespace="pid:[2]")) == {}
    assert proofs(tmp_path) == {"old": "recovery"}


@pytest.mark.needs("root")
def test_empty_control_groups_prove_nothing_while_a_process_has_escaped(tmp_path: Path, group: Path) -> None:
    killed(tmp_path, "old", [group])
    shutil.rmtree(group)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as escaped:
        tag_process(escaped.pid, TAGS[0])
        assert proofs(tmp_path) == {}
    assert proofs(tmp_path) == {"old": "recovery"}


def test_a_damaged_record_proves_nothing_and_hides_no_other(tmp_path: Path) -> None:
    for number, text in enumerate(["", "[1]", '{"ended": 7}', '{"groups": 1, "new": 2}']):
        (tmp_path / f"damaged-{number}.json").write_text(text)
    stopped(tmp_path, "old")
    assert proofs(tmp_path) == {"old": "agent"}


def test_only_the_newest_records_are_kept(tmp_path: Path) -> None:
    for number in range(KEPT + 3):
        stopped(tmp_path, f"boot-{number:02}")
    assert list(proofs(tmp_path)) == [f"boot-{number:02}" for number in range(3, KEPT + 3)]
    assert len(list(tmp_path.iterdir())) == KEPT


def test_this_machine_says_when_it_was_started() -> None:
    assert machine_identity().kernel
    assert machine_identity() == machine_identity()
