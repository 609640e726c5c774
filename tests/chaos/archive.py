"""Tasks with long output and files, a reader of the list, and the check of all output, while tasks leave Redis."""

import hashlib
import random
import shlex
import sys
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial

from common.domain.query import Query
from common.domain.status import Status
from common.store.tasks import TaskStore
from dts_client import Client
from dts_tools.lab.until import WaitTimeout, until
from stage5_ops.history.archive.store.backlog import read_backlog
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import PRINT, Load, answered
from tests.support.journal import Journal
from tests.support.web import http_request

HOLDS = "each task has its output and files, no attempt got a short input, and no list missed a task or showed it twice"
RETENTION = 3
"""After how many seconds ended tasks leave Redis."""
LEAVING = 120.0
NOISE_BYTES = 40_000
"""So much output is too long for the database, even when compressed: it becomes an object."""
NOISE = (
    f"{shlex.quote(sys.executable)} -ISc 'import hashlib, sys; "
    f'print(hashlib.shake_128(sys.argv[1].encode()).hexdigest({NOISE_BYTES}))\' "$TASK_ID $TASK_ATTEMPT"'
)
WRONG_INPUT = 97
"""The exit code of an attempt that got other input than the complete log of the task that it needs."""
SUBMIT_EVERY, RETRY_EVERY, LIST_EVERY = 1.0, 2.0, 1.0
PAGE, PAGES = 50, 12
"""The reader follows so many pages, which reach well into the archive."""


class ArchiveLoad(BackgroundLoad):
    """`store` reads both places. `api` is the address of an API, with the token of `client`."""

    def __init__(self, client: Client, api: tuple[str, str], store: TaskStore, load: Load, journal: Journal) -> None:
        self._client, self._api, self._store, self._load, self._journal = client, api, store, load, journal
        work = ((self._submit, SUBMIT_EVERY), (self._retry, RETRY_EVERY), (self._list, LIST_EVERY))
        super().__init__("the archive", *work)
        self._makers: list[str] = []
        self._users: list[str] = []
        self._failing: list[str] = []
        self._retried: list[str] = []
        self.lists = 0

    def wait_until_all_have_left(self) -> None:
        """Wait until all ended tasks are only in the archive."""
        redis, keys = self._store.redis, self._store.keys

        def all_have_left() -> bool:
            left = redis.zrange(keys.all_tasks, 0, 20)
            for key in map(keys.task, left):
                # A revoked agent never finishes its upload, which would keep the task for an hour.
                if 0 < int(redis.hget(key, "artifactsAt") or 0) < (redis.time()[0] - 60) * 1000:
                    redis.hset(key, "artifactsAt", 0)
            return not left

        try:
            until(all_have_left, LEAVING, every=0.2)
        except WaitTimeout:
            left = redis.zrange(keys.all_tasks, 0, 4)
            self.wrong.append(
                f"{redis.zcard(keys.all_tasks)} tasks are still in Redis, like {left}: {read_backlog(redis, keys)}"
            )

    def problems(self, task_ids: Sequence[str]) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended and left Redis. `task_ids` are all confirmed ones."""
        yield from self.wrong
        listed = answered(lambda: Counter(task.task_id for task in self._client.tasks()))
        yield from (f"the list has the task {one} {listed[one]} times" for one in task_ids if listed[one] != 1)
        if (counted := sum(self._store.counts().values())) != len(listed):
            yield f"{counted} tasks are counted, and {len(listed)} are listed"
        yield from self._wrong_output([one for one in self._load.printing_tasks if listed[one]])
        for task_id in self._makers:
            yield from self._wrong_files(task_id)
        for task in map(self._client.task, [*self._users, *self._retried]):
            if task.status is not Status.SUCCESS:
                yield f"the task {task.task_id} is {task.status}: {task.result}"
        for task_id in self._users:
            if any(entry.get("exitCode") == WRONG_INPUT for entry in self._store.history(task_id)):
                yield f"an attempt of {task_id} got a short or wrong input"
        if not self.lists:
            yield "the reader has not read one list"

    def _wrong_output(self, task_ids: Sequence[str]) -> Iterator[str]:
        for first in range(0, len(task_ids), 500):
            for task in self._store.get_many(task_ids[first : first + 500]):
                if task and task.status is Status.SUCCESS:
                    text = self._store.read_log(task.task_id, task.attempt).text
                    if text != f"{task.task_id} {task.attempt}\n":
                        yield f"attempt {task.attempt} of {task.task_id} has the output {text!r}"

    def _wrong_files(self, task_id: str) -> Iterator[str]:
        task = self._client.task(task_id)
        content = _noise(f"{task_id} {task.attempt}")
        if task.status is not Status.SUCCESS or self._client.log(task_id) != content:
            yield f"the task {task_id} is {task.status}, or its long output differs"
        url, token = self._api
        path, headers = f"{url}/api/v1/tasks/{task_id}/artifacts/out/noise", {"Authorization": f"Bearer {token}"}
        answer = http_request("GET", path, headers=headers)
        if answer.data != content.encode():
            yield f"the file of {task_id} differs: {answer.status} {answer.data[:300]!r}"

    def _submit(self, number: int) -> None:
        """Submit a task that makes a file, one that needs the file of an earlier one, and one that fails at first."""
        make = f'mkdir "$TASK_ARTIFACTS/out"; {NOISE} | tee "$TASK_ARTIFACTS/out/noise"'
        self._makers.append(self._load.submit(f"file-{number}", self._journal.task(0, make), {}))
        needed = random.Random(number).choice(self._makers[-4 * RETENTION :])
        compare = f'cd "$TASK_NEEDS/{needed}" && test -s output && cmp output artifacts/out/noise'
        command = f"{self._journal.task(0)}; {self._input_check(needed)}{compare}"
        # An attempt may fail while the archive is away.
        fields = {"needs": [needed], "retries": 15, "retry_delay": 2, "backoff": "fixed"}
        self._users.append(self._load.submit(f"user-{number}", command, fields))
        if number % 2:
            fails = f"{self._journal.task(0, PRINT)}; test $TASK_ATTEMPT -gt 1"
            self._failing.append(self._load.submit(f"failing-{number}", fails, {}))

    def _input_check(self, needed: str) -> str:
        """Return a command that checks the input from this task, if its log is complete by now."""
        task = answered(partial(self._store.get, needed))
        if not task or task.status is not Status.SUCCESS:
            return ""
        page = answered(partial(self._store.read_log, needed, task.attempt, 0, 4 * NOISE_BYTES))
        digest = hashlib.sha256(page.data).hexdigest()
        check = f'sha256sum <"$TASK_NEEDS/{needed}/output" | grep {digest} >/dev/null || exit {WRONG_INPUT}; '
        return check if page.complete else ""

    def _retry(self, number: int) -> None:
        """Retry a task at about the time when it leaves Redis, or later."""
        if len(self._failing) > number % RETENTION + 1:
            task_id = self._failing.pop(0)
            if answered(partial(self._client.task, task_id)).status is Status.FAILED:
                answered(lambda: self._client.retry([task_id]))
                self._retried.append(task_id)

    def _list(self, _: int) -> None:
        """Page through the newest tasks, and compare them with the tasks that were confirmed before."""
        confirmed = [call.task_id for call in self._load.calls[-PAGE * PAGES :] if call.outcome == "ok"]
        shown, cursor = list[tuple[str, str]](), ""
        for _page in range(PAGES):
            tasks, cursor = answered(partial(self._client._found, Query(), PAGE, cursor))
            shown += [(task.created_at, task.task_id) for task in tasks]
            if not cursor or self._stop.wait(0.1):
                break
        times = Counter(task_id for _, task_id in shown)
        self.wrong += [f"a list showed {task_id} {count} times" for task_id, count in times.items() if count > 1]
        if shown != sorted(shown, reverse=True):
            self.wrong.append("a list was not in the order of creation")
        absent = [one for one in confirmed if one not in times]
        for task in answered(lambda: self._store.get_many(absent)):
            if task is None or not cursor or (shown and (task.created_at, task.task_id) > shown[-1]):
                self.wrong.append(f"a list missed {task.task_id if task else 'a task that is stored nowhere'}")
        self.lists += 1


def _noise(seed: str) -> str:
    """Return what NOISE prints for a task's id and attempt."""
    return hashlib.shake_128(seed.encode()).hexdigest(NOISE_BYTES) + "\n"
