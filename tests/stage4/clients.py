"""HTTP clients of a whole stage 4 that record all answers."""

import http.client
import json
import secrets
import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from typing import Any

from common.domain.task import Task
from common.redis_client.connect import connect
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from tests.support.journal import Journal
from tests.support.shared_stage import keys_of
from tests.support.succeeded import all_succeeded

WITHIN = 60.0


@dataclass(frozen=True)
class RecordedResponse:
    """An answer; the status is 0 if there was none."""

    status: int
    body: Mapping[str, Any] = field(default_factory=dict)
    headers: Mapping[str, str] = field(default_factory=dict)


class ClusterApis:
    """The APIs of a cluster, and its store."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.redis = connect(cluster.redis_url)
        self.store = TaskStore(self.redis, keys_of(cluster))
        self._token = cluster.environment["DTS_API_TOKEN"]

    def ask(
        self, method: str, path: str, body: Any = None, *, api: str = "api-1", within: float = 30.0
    ) -> RecordedResponse:
        port = self.cluster.member(api).port
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=within)) as there:
            try:
                headers = {"Authorization": f"Bearer {self._token}", "Content-Type": "application/json"}
                there.request(method, path, None if body is None else json.dumps(body), headers)
                answer = there.getresponse()
                return RecordedResponse(answer.status, json.loads(answer.read() or b"{}"), dict(answer.headers))
            except OSError, http.client.HTTPException:
                return RecordedResponse(0)

    def submit(self, content: str = "true", **more: Any) -> RecordedResponse:
        api = more.pop("api", "api-1")
        return self.ask("POST", "/api/v1/tasks", {"content": content, **more}, api=api)

    def ended(self, task_ids: list[str], within: float = WITHIN) -> list[Task]:
        """Wait until all tasks have succeeded."""
        return all_succeeded(self.store, task_ids, within)

    def heal(self) -> None:
        """Restart members that have ended."""
        for member in self.cluster.members():
            if member.state == "frozen":
                self.cluster.fault("thaw", member.name)
            elif member.state in ("dead", "stopped"):
                self.cluster.start(member.name)


class Load:
    """Submits two tasks by HTTP every so many seconds. After an error, it repeats the request."""

    def __init__(self, apis: ClusterApis, journal: Journal, api: str, every: float) -> None:
        self._doors, self._journal, self._api, self._every = apis, journal, api, every
        self.first: list[RecordedResponse] = []
        """The answers to the first attempt of each request."""
        self.made: dict[str, str] = {}
        """The task ids for each requestId."""
        self._over = threading.Event()
        self._threads = [
            threading.Thread(target=self._submit, args=(f"{secrets.token_hex(4)}-{name}",)) for name in ("a", "b")
        ]

    def _submit(self, name: str) -> None:
        number = 0
        while not self._over.wait(self._every):
            number += 1
            request = f"{name}-{number}"
            response = self._ask(request)
            self.first.append(response)
            while response.status not in (200, 201):
                self._over.wait(0.2)
                response = self._ask(request)
            self.made[request] = response.body["taskId"]

    def _ask(self, request: str) -> RecordedResponse:
        return self._doors.submit(self._journal.task(0.3), requestId=request, api=self._api)

    def goes_on(self, tasks: int = 3, within: float = WITHIN) -> None:
        """Wait until so many more tasks were accepted."""
        before = len(self.made)
        until(lambda: len(self.made) >= before + tasks, within, what="more tasks to be accepted")

    def start(self) -> None:
        for thread in self._threads:
            thread.start()

    def stop(self) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join(WITHIN)
            assert not thread.is_alive()


@contextmanager
def load(apis: ClusterApis, journal: Journal, api: str = "api-1", every: float = 0.4) -> Iterator[Load]:
    """Submit tasks during the block."""
    loaded = Load(apis, journal, api, every)
    loaded.start()
    try:
        loaded.goes_on()
        yield loaded
    finally:
        loaded.stop()


def assert_consistent(apis: ClusterApis, journal: Journal, loaded: Load) -> list[Task]:
    """Check that each request created one task, that all succeeded, and that no runs of one overlapped."""
    assert len(set(loaded.made.values())) == len(loaded.made) > 2
    tasks = apis.ended(list(loaded.made.values()))
    journal.check()
    assert {line.task_id for line in journal.lines() if line.what == "end"} == set(loaded.made.values())
    return tasks
