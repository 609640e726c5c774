"""The clocks of all processes of a real stage 3 jump forward and back. Nothing is lost or repeated."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path

import pytest

from dts_tools.lab.stages import RoleCounts
from dts_tools.lab.until import until
from tests.stage2.client import Client
from tests.stage3.test_faults import SETTINGS, assert_consistent, load
from tests.support.journal import Journal
from tests.support.shared_stage import on_shared_servers

JUMPS = """
import time
from pathlib import Path

true_time, ahead = time.time, Path(__file__).with_name("ahead")
time.time = lambda: true_time() + float(ahead.read_text())
time.time_ns = lambda: int(time.time() * 1e9)
"""
HOUR = 3600


class Clocks:
    """Sets the time that processes read, by a file in `folder`."""

    def __init__(self, folder: Path) -> None:
        self._ahead = folder / "ahead"
        (folder / "sitecustomize.py").write_text(JUMPS)
        self.jump_to(0)

    def jump_to(self, seconds: float) -> None:
        """Set the difference to the real time in seconds."""
        draft = self._ahead.with_suffix(".new")
        draft.write_text(str(seconds))
        draft.replace(self._ahead)


@contextmanager
def stage_3(place_of: Callable[[str], str], home: Path, clocks: Path) -> Iterator[Client]:
    # With a short session, a leader that is only late would step down.
    env = {**SETTINGS, "DTS_SESSION": "60", "PYTHONPATH": str(clocks)}
    with on_shared_servers(place_of, home, "3", RoleCounts(agents=2), env) as cluster:
        client = Client(cluster)
        yield client
        client.redis.close()


def ends(client: Client) -> list[float]:
    """When the tasks of an agent ended, by its clock."""
    lines = client.cluster.log("agent-1").read_text().splitlines()
    return [datetime.fromisoformat(line.split()[0]).timestamp() for line in lines if " ended " in line]


@pytest.mark.long
def test_clocks_that_jump_by_hours_under_load_lose_nothing_and_repeat_nothing(
    binary_of: Callable[[str], Path], server_address: Callable[[str], str], tmp_path: Path
) -> None:
    binary_of("real")
    folder = tmp_path / "clocks"
    folder.mkdir()
    clocks, journal = Clocks(folder), Journal(tmp_path)
    with stage_3(server_address, tmp_path / "home", folder) as client:
        with load(client, journal) as made:
            for ahead in (2 * HOUR, 0, -2 * HOUR, HOUR):
                before = len(ends(client))
                clocks.jump_to(ahead)
                until(
                    lambda ahead=ahead, before=before: any(
                        abs(at - ahead - time.time()) < HOUR / 4 for at in ends(client)[before:]
                    ),
                    30,
                    every=0.2,
                    what="an agent that ends a task by that clock",
                )
        tasks = assert_consistent(client, journal, made)
        assert [task.task_id for task in tasks if task.lost] == []
        assert sorted(journal.starts()) == sorted(made), "each ran once"
        for task in tasks:
            stamps = [entry["at"] for entry in client.store.history(task.task_id)]
            assert stamps == sorted(stamps), "all times are those of the store's clock"
        logs = {member.name: client.cluster.log(member.name).read_text() for member in client.cluster.members()}
        assert not [name for name in logs if "stepped down" in logs[name]]
