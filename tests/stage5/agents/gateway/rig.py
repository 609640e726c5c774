"""A store with joined agents, and the test in the place of the scheduler."""

import json
import secrets
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission, Task
from common.features.upgrades.versions import JOINED_AGENTS
from common.service.store_service import StoreService
from common.store.assign import Assignment
from common.store.tasks import TaskStore
from dts_client.json_types import Document
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.gateway.endpoints import Endpoints
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import PREFIX, credential_hash

INFO = {"slots": 2, "types": ["SHELL"], "untrusted": "sandbox"}


class Rig:
    def __init__(self, redis: Redis) -> None:
        self.redis, self.store, self.ids = redis, TaskStore(redis), IdGenerator(SystemClock())
        self.service = StoreService(self.store, self.ids)
        self.endpoints, self.identities = Endpoints(self.service, 30), Identities(redis, self.store.keys)
        redis.sadd(self.store.keys.used_features, JOINED_AGENTS)

    def agent(self, name: str, *, leased: bool = True) -> Agent:
        agent = Agent(self, name)
        self.identities.enroll_local(name, {"role": "db"}, credential_hash(agent.credential))
        if leased:
            agent.ask("lease", info=INFO)
        return agent

    def task(self, task_id: str) -> Task:
        task = self.store.get(task_id)
        assert task
        return task

    def log(self, task_id: str, attempt: int = 1) -> bytes:
        return self.store.read_log(task_id, attempt, 0, 10_000_000).data


class Agent:
    def __init__(self, rig: Rig, name: str) -> None:
        self.rig, self.name = rig, name
        self.credential, self.boot = secrets.token_urlsafe(32), secrets.token_hex(10)

    def send(self, name: str, body: bytes) -> Document:
        return dict(json.loads(self.rig.endpoints.answer(PREFIX + name, credential_hash(self.credential), body)))

    def ask(self, name: str, **body: Any) -> Document:
        return self.send(name, json.dumps({"boot": self.boot, **body}).encode())

    def refused(self, name: str, **body: Any) -> str:
        with pytest.raises(Refused) as refusal:
            self.ask(name, **body)
        return f"{refusal.value.code}: {refusal.value}"

    def assigned(self, task_id: str, **fields: Any) -> Document:
        """Submit a task, unless it exists, and assign it to this boot. Returns the attempt."""
        store = self.rig.store
        store.submit([Submission.of(task_id=task_id, **{"content": "true", **fields})], "test", self.rig.ids)
        ((answer, attempt),) = store.assign([Assignment(task_id, self.name, self.boot)], "test", 1)
        assert answer.done
        return {"taskId": task_id, "attempt": attempt}

    def running(self, task_id: str, **fields: Any) -> Document:
        """Like `assigned`, and start it. The attempt has its boot."""
        attempt = self.assigned(task_id, **fields)
        assert self.ask("start", attempts=[attempt])["grants"][0]["answer"] == "OK"
        return attempt | {"boot": self.boot}

    def write(self, attempt: Document, offset: int, log: str) -> tuple[str, int]:
        (chunk,) = self.ask("output", chunks=[attempt | {"offset": offset, "log": log}])["chunks"]
        return chunk["answer"], chunk["length"]

    def end(self, attempt: Document, **result: Any) -> str:
        return str(self.ask("report", ends=[attempt | {"status": "SUCCESS", **result}])["ends"][0])


@pytest.fixture
def rig(redis: Redis) -> Rig:
    return Rig(redis)
