"""An owned cluster ends with its owner, even if the owner is killed."""

import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.home import MARK, Home
from dts_tools.lab.processes import marked
from dts_tools.lab.until import until
from tests.support.doc_pages import ROOT
from tests.tools.lab.members import SLEEPERS, nothing_left_of

OWNER = """
import sys
from pathlib import Path
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import SERVERS_ONLY
with Cluster.owned(Path(sys.argv[1]), SERVERS_ONLY) as cluster:
    print("ready", flush=True)
    sys.stdin.read()
"""

Own = Callable[[], "subprocess.Popen[str]"]


@pytest.fixture
def own(home: Path, binary_of: Callable[[str], Path]) -> Iterator[Own]:
    """Starts a process that owns a cluster in `home`."""
    binary_of("embedded")
    owners: list[subprocess.Popen[str]] = []

    def start() -> subprocess.Popen[str]:
        command = [sys.executable, "-c", OWNER, str(home)]
        owner = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        owners.append(owner)
        return owner

    yield start
    for owner in owners:
        owner.kill()
        owner.communicate()


@pytest.mark.long
@pytest.mark.parametrize("sign", [signal.SIGKILL, signal.SIGINT])
def test_killing_the_owner_leaves_nothing(own: Own, home: Path, sign: signal.Signals) -> None:
    owner = own()
    assert owner.stdout
    assert owner.stdout.readline() == "ready\n"
    assert len(marked(MARK, str(home))) == 1
    owner.send_signal(sign)
    until(lambda: nothing_left_of(home))


@pytest.mark.long
def test_killing_the_owner_during_the_start_leaves_nothing(own: Own, home: Path) -> None:
    owner = own()
    until(lambda: Home(home).run.is_dir() and marked(MARK, str(home)), every=0.001)
    owner.kill()
    until(lambda: nothing_left_of(home))


@pytest.mark.long
def test_a_normal_end_of_the_owner_leaves_nothing(own: Own, home: Path) -> None:
    owner = own()
    owner.communicate("")
    assert owner.returncode == 0
    assert nothing_left_of(home)


@pytest.mark.long
def test_a_refused_owner_does_not_change_the_existing_cluster(own: Own, home: Path) -> None:
    cluster = Cluster.up(home, SLEEPERS)
    owner = own()
    owner.communicate("")
    assert owner.returncode == 1
    assert [member.state for member in cluster.members()] == ["running", "running"]
    cluster.down()


@pytest.mark.long
def test_the_guard_survives_the_cluster_in_whose_task_its_owner_runs(
    own: Own, home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(MARK, "/another/home")
    owner = own()
    assert owner.stdout
    assert owner.stdout.readline() == "ready\n"
    assert [process.pid for process in marked(MARK, "/another/home")] == [owner.pid]
    owner.kill()
    until(lambda: nothing_left_of(home))


TEMPORARY_OWNER = """
import os, signal, sys
from dts_tools.lab.cluster import teardown
from dts_tools.lab.cluster.cluster import Cluster
from tests.tools.lab.members import shell, stage_of

writer = shell("writer-1", 'while :; do mkdir -p "$%s/cluster.data/writer-1"; sleep 0.01; done')
with Cluster.temporary(stage_of(writer)):
    teardown.end_processes = lambda *_, **__: os.kill(os.getpid(), int(sys.argv[1])) or signal.pause()
"""


@pytest.mark.long
@pytest.mark.parametrize("sign", [signal.SIGKILL, signal.SIGINT])
def test_a_temporary_home_is_removed_if_each_try_to_stop_it_is_interrupted(tmp_path: Path, sign: int) -> None:
    command = [sys.executable, "-c", TEMPORARY_OWNER % MARK, str(int(sign))]
    ended = subprocess.run(command, env=os.environ | {"TMPDIR": str(tmp_path)}, cwd=ROOT, timeout=60, check=False)
    assert ended.returncode == -sign

    def nothing_left() -> bool:
        return not marked("TMPDIR", str(tmp_path)) and not list(tmp_path.iterdir())

    until(nothing_left)
