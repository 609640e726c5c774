"""Watches: a process asks for a hint when a task ends or changes, so that it need not poll often.

As in ZooKeeper, a watch fires once. A hint can be lost, so a caller that waits for one must also poll.
"""

from contextlib import suppress
from typing import Any

from redis import Redis

from common.domain.errors import DtsError
from common.features.queries.reader import Progress, TaskReader, decode_progress
from common.features.stage5.output_pace import SMALL_FLEET, WATCHED_FOR
from common.redis_client.connect import LONGEST_BLOCK, redis_errors
from common.store.base import milliseconds
from common.store.keys import Keys
from common.store.scripts import Scripts

END, CHANGE = "end", "change"
"""The kinds of watch: for the task's end, and for its next change or output."""
MOST_HINTS = 1000
"""The most hints in one answer."""


class WatchOperations(TaskReader):
    """Sets watches and takes their hints. Thread-safe; raises Unavailable.

    In all methods, `watcher` is a unique name of the waiting process, without spaces.
    """

    def __init__(self, redis: Redis, keys: Keys | None = None) -> None:
        super().__init__(redis, keys)
        # `note_reader` writes only a hint, which replicas need not confirm.
        self._output_scripts = Scripts(redis, self.keys, "stage5_ops.agents.output.scripts", only_read=True)

    def watch(self, task_id: str, kind: str, watcher: str) -> Progress | None:
        """Ask for one hint about a task, unless the task has ended.

        Returns the task's progress at that moment, or None if the task does not exist.
        """
        found = self._scripts.call("watch", watcher, [self.keys.task(task_id)], [f"{kind}:{watcher}"])
        return decode_progress(task_id, *(value or None for value in found))

    def hints(self, watcher: str, wait: float) -> list[str]:
        """Take the watcher's hints, each as "<kind>:<taskId>".

        If there are none, this waits up to `wait` seconds for the first hint, and at most two seconds.
        """
        # For Redis, a timeout of 0 means forever.
        timeout = min(max(wait, 0.01), LONGEST_BLOCK)
        with redis_errors():
            found: Any = self._redis.blmpop(timeout, 1, self.keys.hints(watcher), direction="LEFT", count=MOST_HINTS)
        return list(found[1]) if found else []

    def note_reader(self, task_id: str) -> None:
        """Ask the task's agent of stage 5 to send output at once for a while."""
        keys = self.keys
        used = [keys.task(task_id), keys.agent(""), keys.joined("leases"), keys.joined("wakeups")]
        used += [keys.printing_agents, keys.watched_agents]
        # It is only a hint, and logs must stay readable in a store that refuses writes.
        with suppress(DtsError):
            self._output_scripts.call("note_reader", "", used, [SMALL_FLEET, milliseconds(WATCHED_FOR)])
