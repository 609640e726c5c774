"""Detection whether /proc hides processes (hidepid), from the files of different machines."""

import os
from pathlib import Path

import pytest

from dts_tools.doctor.proc import check_proc
from dts_tools.doctor.verdicts import Verdict

NO_RIGHTS, PTRACE = "0", "80000"
OWN, FOREIGN = os.getegid(), max(os.getgroups(), default=0) + 4711


@pytest.mark.parametrize(
    ("options", "rights", "verdict"),
    [
        ("rw", NO_RIGHTS, Verdict.OK),
        ("rw,hidepid=0", NO_RIGHTS, Verdict.OK),
        (f"rw,gid={FOREIGN},hidepid=invisible", NO_RIGHTS, Verdict.WARN),
        (f"rw,gid={FOREIGN},hidepid=1", NO_RIGHTS, Verdict.WARN),
        (f"rw,gid={FOREIGN},hidepid=2", PTRACE, Verdict.OK),
        (f"rw,gid={OWN},hidepid=2", NO_RIGHTS, Verdict.OK),
        (f"rw,gid={OWN},hidepid=ptraceable", NO_RIGHTS, Verdict.WARN),
    ],
)
def test_a_proc_that_hides_processes_is_a_warning(tmp_path: Path, options: str, rights: str, verdict: Verdict) -> None:
    own = tmp_path / "self"
    own.mkdir()
    (own / "mountinfo").write_text(
        f"49 47 0:21 / /proc rw,relatime - proc proc {options}\n50 47 0:22 / /mnt/proc rw - proc proc rw,hidepid=2\n"
    )
    (own / "status").write_text(f"Name:\tsh\nCapEff:\t{rights}\n")
    assert check_proc(tmp_path).verdict is verdict


def test_a_machine_without_these_files_is_reported(tmp_path: Path) -> None:
    assert check_proc(tmp_path).verdict is Verdict.UNKNOWN
