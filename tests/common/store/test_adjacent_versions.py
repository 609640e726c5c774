"""Adjacent versions can share a store: the older one ignores and keeps new fields."""

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import success
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.leases import Leases
from common.store.tasks import TaskStore
from tests.conftest import OwnRedis


def test_fields_of_a_newer_version_are_ignored_and_kept(redis: Redis) -> None:
    store, task = TaskStore(redis), Submission(type="SHELL", content="true", task_id="shared")
    store.submit([task], "test", IdGenerator(SystemClock()))
    redis.hset(store.keys.task("shared"), "inventedLater", "kept")
    Leases(redis, store.keys).take("agent-1", "boot-1", 60, {"slots": 1, "inventedLater": "too"})
    granted = store.claim("agent-1", "boot-1", 1)
    assert granted
    answers = store.report([FinishedAttempt(granted[0], success("", 0), LogChunk(granted[0], 0, ""))], "agent-1")
    assert [answer for answer, *_ in answers] == [Answer.OK]
    found = store.get("shared")
    assert found
    assert found.status is Status.SUCCESS
    assert redis.hget(store.keys.task("shared"), "inventedLater") == "kept"


def test_scripts_of_another_version_do_not_affect_ours(own_redis: OwnRedis) -> None:
    redis = own_redis().client()
    store, ids = TaskStore(redis), IdGenerator(SystemClock())
    store.submit([Submission(type="SHELL", content="true")], "test", ids)
    redis.script_load("-- submit, as another version has it\nreturn {}")
    assert store.submit([Submission(type="SHELL", content="true")], "test", ids)[0].answer is Answer.OK
    redis.script_flush()
    assert store.submit([Submission(type="SHELL", content="true")], "test", ids)[0].answer is Answer.OK


def test_a_flush_between_loading_and_calling_a_script_fails_nothing(
    store: TaskStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    store.redis.script_flush()
    # Redis does not know this digest, as after another flush.
    monkeypatch.setattr(store.redis, "script_load", lambda _text: "0" * 40)
    assert store.swap_receipt("a", "", "new") == "new"
