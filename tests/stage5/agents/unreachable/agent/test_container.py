"""When the end of a container is proved, and when it is not. The containers are real PID namespaces."""

import json
import os
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from dts_simulation.worker_pool import environment
from dts_tools.lab.until import until
from stage5_ops.agents.unreachable.agent import container
from stage5_ops.agents.unreachable.agent.boots import BootRecords
from stage5_ops.agents.unreachable.agent.machine import machine_identity
from tests.stage5.agents.unreachable.agent import contained
from tests.support.servers import IN_MEMORY, SharedDatabase

pytestmark = pytest.mark.needs("root", "catatonit")

UNSHARE = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]
PROVED = {"old": "recovery"}


@pytest.fixture(autouse=True)
def no_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(container, "KILLED_WITHIN", 0.0)


@contextmanager
def running(home: Path, entry_point: str = "exec DTS") -> Iterator[psutil.Process]:
    """Yield process 1 of a new container, and kill it afterwards."""
    script = entry_point.replace("DTS", shlex.join([sys.executable, "-P", contained.__file__, str(home)]))
    with subprocess.Popen([*UNSHARE, "sh", "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as runtime:
        assert runtime.stdout
        assert runtime.stdout.readline() == b"\n"
        (first,) = psutil.Process(runtime.pid).children()
        try:
            yield first
        finally:
            first.kill()


def proofs(home: Path, **identity: str) -> dict[str, str]:
    return BootRecords(home / "boots" / "db1", "next", replace(machine_identity(), **identity)).proofs(None)


def record(home: Path) -> dict[str, str]:
    return dict(json.loads((home / "boots" / "db1" / "old.json").read_text()))


@pytest.mark.parametrize("init", ["", "catatonit --", "catatonit -- catatonit --"])
def test_only_the_end_of_the_container_is_a_proof(tmp_path: Path, init: str) -> None:
    with running(tmp_path, f"exec {init} DTS") as first:
        assert proofs(tmp_path) == {}
        for process in [first, *first.children(recursive=True)]:
            os.kill(process.pid, signal.SIGSTOP)
        assert proofs(tmp_path) == {}
    assert proofs(tmp_path, kernel="of another host", machine="") == {}
    assert proofs(tmp_path) == PROVED
    known_to_older_agents = {"machine", "kernel", "namespace", "inode", "groups", "ended"}
    assert set(record(tmp_path)) <= known_to_older_agents


def test_a_new_container_may_hold_its_own_lock_and_have_the_same_namespace_number(tmp_path: Path) -> None:
    with running(tmp_path):
        namespace = record(tmp_path)["namespace"]
    with running(tmp_path):
        assert proofs(tmp_path, namespace=namespace) == PROVED


@pytest.mark.parametrize(
    "entry_point",
    [
        "DTS; sleep 600",
        "catatonit -- DTS; sleep 600",
        'exec catatonit -- sh -c "DTS; sleep 600"',
        "DTS & exec catatonit -- sleep 600",
        "DTS & exec catatonit -P",
    ],
)
def test_a_container_that_can_outlive_dts_has_no_proof(tmp_path: Path, entry_point: str) -> None:
    with running(tmp_path, entry_point):
        assert "container" not in record(tmp_path)
    assert proofs(tmp_path) == {}


def test_a_process_that_has_entered_a_container_has_no_proof(tmp_path: Path) -> None:
    with running(tmp_path / "other") as first:
        enter = ["nsenter", "--pid", "--mount", f"--target={first.pid}"]
        subprocess.run([*enter, sys.executable, "-P", contained.__file__, str(tmp_path)], input=b"\n", check=True)
        assert proofs(tmp_path) == {}


def test_a_copy_of_the_volume_or_of_the_lock_proves_nothing(tmp_path: Path) -> None:
    home = tmp_path / "home"
    with running(home):
        copy = shutil.copytree(home, tmp_path / "copy")
        assert proofs(copy) == {}
        (copy / "boots" / container.FILE).replace(home / "boots" / container.FILE)
        assert proofs(home) == {}


def test_a_snapshot_with_equal_inodes_proves_nothing(tmp_path: Path) -> None:
    volumes = [tmp_path / "original", tmp_path / "snapshot"]
    # Each new tmpfs numbers its inodes from 1.
    script = """
        mkdir original snapshot && mount -t tmpfs none original && mount -t tmpfs none snapshot
        mkdir snapshot/boots && touch snapshot/boots/.containers
        mkdir snapshot/boots/db1 && touch snapshot/boots/db1/old.json
        exec DTS
    """
    with running(volumes[0], f"cd {shlex.quote(str(tmp_path))}{script}") as first:
        original, snapshot = (Path(f"/proc/{first.pid}/root{volume}") for volume in volumes)
        for name in (f"boots/{container.FILE}", "boots/db1/old.json"):
            shutil.copyfile(original / name, snapshot / name)
            assert (original / name).stat().st_ino == (snapshot / name).stat().st_ino
        assert proofs(snapshot) == {}


def test_a_direct_agent_as_process_1_leaves_a_proof(tmp_path: Path, redis_at: SharedDatabase) -> None:
    agent = [sys.executable, "-m", "stage5_ops", "agent", "--id", "db1", "--redis-url", redis_at.url]
    settings = {"DTS_HOME": str(tmp_path), "DTS_CGROUPS": "off", "DTS_RPC_SECRET": "s" * 32, **IN_MEMORY}
    with subprocess.Popen([*UNSHARE, *agent], env={**environment(), **settings}) as runtime:
        try:
            until(lambda: any(path.read_text() for path in tmp_path.glob("boots/db1/*.json")), within=60)
            assert proofs(tmp_path) == {}
        finally:
            runtime.kill()
    until(lambda: list(proofs(tmp_path).values()) == ["recovery"], within=60)
