"""The parts of a joined agent, connected to a real gateway and store without HTTP."""

import json
import secrets
from collections.abc import Callable

from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import Result, success
from common.domain.task import Submission, Task
from common.features.upgrades.versions import JOINED_AGENTS
from common.service.store_service import StoreService
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from stage2_zk.agent.inbox import AssignedAttempts, AssignedInbox
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.gateway.endpoints import Endpoints
from stage5_ops.agents.joined.backend import GatewayBackend
from stage5_ops.agents.joined.client import GatewayClient
from stage5_ops.agents.joined.http import Response
from stage5_ops.agents.joined.lease import GatewayLeases
from stage5_ops.agents.joined.report import GatewayReport
from stage5_ops.base.agent_api.errors import ERRORS, Refused
from stage5_ops.base.agent_api.protocol import credential_hash
from tests.stage2.conftest import StoppedClock

AGENT, BOOT = "db1", "first-boot"
INFO: dict[str, str | int] = {"slots": 2, "types": "SHELL"}


def problem(code: str, detail: str = "no") -> Response:
    return Response(ERRORS[code][0], json.dumps({"code": code, "detail": detail}).encode())


def ended(task: Task | Attempt, text: str = "", offset: int = 0, result: Result | None = None) -> FinishedAttempt:
    return FinishedAttempt(task, result or success(), LogChunk(task, offset, text))


class Tasks:
    """A store, with the test in the place of the scheduler."""

    def __init__(self, redis: Redis) -> None:
        self.clock, self.store = StoppedClock(), TaskStore(redis)
        self.ids, self.assigned = IdGenerator(self.clock), AssignedAttempts(AGENT, BOOT)

    def assign(self, task_id: str, **fields: object) -> Attempt:
        """Submit a task, and assign it in the store."""
        self.store.submit([Submission.of(**{"task_id": task_id, "content": "true"} | fields)], "test", self.ids)
        ((answer, attempt),) = self.store.assign([Assignment(task_id, AGENT, BOOT)], "test", 1)
        assert answer.done
        return Attempt(task_id, attempt, AGENT, BOOT)

    def running(self, task_id: str, **fields: object) -> Task:
        ((_, task),) = self.store.start([self.assign(task_id, **fields)], AGENT, BOOT)
        assert task
        return task

    def task(self, task_id: str) -> Task:
        task = self.store.get(task_id)
        assert task
        return task

    def log(self, task_id: str) -> bytes:
        return self.store.read_log(task_id, 1, 0, 100_000_000).data


class Joined(Tasks):
    """Also the agent's Connection. `proxy` sees each request first, and may answer it or raise an error."""

    name = "the server"

    def __init__(self, redis: Redis) -> None:
        super().__init__(redis)
        redis.sadd(self.store.keys.used_features, JOINED_AGENTS)
        self._hash = credential_hash(secrets.token_hex())
        Identities(redis, self.store.keys).enroll_local(AGENT, {}, self._hash)
        self._endpoints = Endpoints(StoreService(self.store, self.ids), 60)
        self.proxy: Callable[[str, bytes], Response | None] = lambda _path, _body: None
        self.sent: list[tuple[str, bytes]] = []
        self.client = GatewayClient(lambda: self, self.clock)
        self.leases, self.report = GatewayLeases(self.client, self.clock), GatewayReport(self.client, BOOT)
        self.backend = GatewayBackend(self.client, self.leases, AGENT, BOOT)
        self.inbox = AssignedInbox(self.assigned, self.backend.start, self.report, decode=self.backend.decode)

    def send(self, path: str, body: bytes, timeout: float) -> Response:
        self.sent.append((path, body))
        return self.proxy(path, body) or self.answer(path, body)

    def answer(self, path: str, body: bytes) -> Response:
        try:
            return Response(200, self._endpoints.answer(path, self._hash, body))
        except Refused as refused:
            return problem(refused.code, str(refused))

    def close(self) -> None:
        pass

    def recover(self) -> None:
        """End the trouble, and the pause after it."""
        self.proxy = lambda _path, _body: None
        self.clock.ahead += max(self.client.pause, self.client.output_backoff.left)
