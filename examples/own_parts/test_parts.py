"""Each part passes its contract. Run `pytest` in this folder."""

from countdown import Countdown
from file_registry import FileRegistry
from fullest import Fullest
from sqlite_queue import SqliteQueue

from dts_tools.testing.contracts import ExecutorContract, QueueContract, RegistryContract, StrategyContract


class TestQueue(QueueContract):
    implementation = SqliteQueue

    def dead_letters(self, queue):
        return queue.db.execute("SELECT body, rejected FROM messages WHERE rejected IS NOT NULL ORDER BY id").fetchall()


class TestRegistry(RegistryContract):
    implementation = FileRegistry


class TestStrategy(StrategyContract):
    implementation = Fullest


class TestExecutor(ExecutorContract):
    implementation = Countdown
    succeeds, fails, endless = "2", "two", "1000000"
