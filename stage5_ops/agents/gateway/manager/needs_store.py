"""NeedsStore: reads small results of needed tasks whole, with one script."""

from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.output import as_bytes
from common.domain.responses import LogPage
from common.domain.result import LARGEST_VALUE
from common.features.outputs.attempt_logs import STATE, read_page
from common.features.outputs.needed import FIELDS, NeededFields
from common.store.pipelining import Pipelined
from common.store.scripts import ScriptCall, Scripts
from common.store.tasks import TaskStore
from stage5_ops.agents.gateway.manager.store import SCRIPTS


@dataclass(frozen=True, slots=True)
class CopiedLog:
    """A Log in memory. It is that of the task's last attempt, so reading it takes no history."""

    state: Sequence[str | None]
    data: bytes

    def size(self) -> int:
        return len(self.data)

    def read(self, start: int, end: int) -> tuple[Sequence[str | None], bytes]:
        return self.state, self.data[start:end]

    def history(self) -> Sequence[str]:
        return ()

    def page(self, attempt: int, offset: int) -> LogPage:
        """Return the whole log from `offset` on."""
        return read_page(self, attempt, offset, len(self.data) + 1)


@dataclass(frozen=True, slots=True)
class StoredNeed:
    """A needed task at one moment."""

    fields: NeededFields
    returned: str | None
    """None if the value exceeds LARGEST_VALUE."""
    log: CopiedLog
    has_files: bool
    is_http_call: bool


class NeedsStore:
    """Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._keys = store.keys
        self._scripts = Scripts(store.redis, store.keys, SCRIPTS, only_read=True)

    def read(self, task_ids: Sequence[str], max_bytes: int) -> Pipelined[list[StoredNeed | None]]:
        """Return each task, or None if its value and output don't fit into what is left of `max_bytes`."""
        keys = [self._keys.task(task_id) for task_id in task_ids]
        args: list[str | int] = [max_bytes, LARGEST_VALUE, *STATE, *FIELDS]
        replies = yield ScriptCall(self._scripts, "read_needs", "", keys, args)
        return [_decode(*reply) if reply else None for reply in replies]


def _decode(values: list[str | None], returned: str | None, output: str, has_files: int, has_http: int) -> StoredNeed:
    log = CopiedLog(values[: len(STATE)], as_bytes(output))
    return StoredNeed(NeededFields(*values[len(STATE) :]), returned, log, bool(has_files), bool(has_http))
