"""How the server's parts use the embedded store."""

import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from common.domain.errors import Unanswered, Unready
from common.domain.status import Status
from common.features.queries.watches import END
from common.redis_client.connect import redis_errors
from common.store.leases import Leases
from common.store.tasks import TaskStore
from stage5_ops.agents.gateway.scheduling.wakeup_store import Wakeups
from stage5_ops.base.valkey import Valkey
from stage5_ops.hosting.server.store_client import embedded_client
from tests.support.task_driver import TaskDriver

pytestmark = pytest.mark.long


@pytest.fixture
def valkey(tmp_path: Path) -> Iterator[Valkey]:
    with Valkey(tmp_path / "valkey") as valkey:
        valkey.start()
        yield valkey


@pytest.mark.parametrize(("size", "message"), [(1, "Timeout reading"), (8_000_000, "Timeout writing")])
def test_a_command_for_a_frozen_store_ends_with_a_timeout(valkey: Valkey, size: int, message: str) -> None:
    assert valkey.process
    with embedded_client(valkey, answer_within=1.0, repeats=0) as redis:
        assert redis.ping()
        valkey.process.send_signal(signal.SIGSTOP)
        try:
            with pytest.raises(Unanswered, match=message), redis_errors():
                redis.echo("x" * size)
        finally:
            valkey.process.send_signal(signal.SIGCONT)
        assert redis.echo("next") == "next"


def test_hints_need_no_disk_and_later_changes_survive_a_crash(valkey: Valkey) -> None:
    with embedded_client(valkey) as redis:
        store = TaskStore(redis)
        tasks, wakeups = TaskDriver(store, Leases(redis, store.keys)), Wakeups(redis, store.keys)
        tasks.submit("a")
        written = redis.info()["aof_current_size"]
        store.watch("a", END, "api")
        wakeups.wake(["agent-1"])
        assert redis.info()["aof_current_size"] == written

        store.cancel(["a"], "tester")
        cursor, woken = wakeups.after("0-0", 0)
        assert (store.hints("api", 1), woken) == (["end:a"], ["agent-1"])
        assert valkey.process
        valkey.process.kill()
        valkey.start()

        assert redis.hget("task:a", "status") == Status.CANCELLED
        wakeups.wake(["agent-2"])
        assert wakeups.after(cursor, 0)[1] == ["agent-2"]


def test_a_store_that_is_killed_while_it_loads_asks_for_memory_and_not_for_a_backup(tmp_path: Path) -> None:
    with Valkey(tmp_path / "valkey") as valkey:
        # With another socket it never answers, like a store that is still loading.
        valkey.arguments = ["--port", "0", "--unixsocket", "other.sock"]

        def kill() -> bool:
            assert valkey.process
            valkey.process.kill()
            return False

        with pytest.raises(Unready, match="more memory; that needs no restore"):
            valkey.start(kill)
