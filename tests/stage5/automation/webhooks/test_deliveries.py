"""What a signed delivery starts: filters, parameters, and copies."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest
from prometheus_client import CollectorRegistry
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import Unanswered, Unavailable
from common.domain.ids import IdGenerator
from common.service.store_service import StoreService
from common.store.base import Limits
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_client.webhooks import standard_signature
from stage5_ops.automation.webhooks import receiver
from stage5_ops.automation.webhooks.metrics import HookMetrics
from stage5_ops.automation.webhooks.store import KEPT
from stage5_ops.history.archive.opening import Archive
from tests.stage4.api.conftest import ApiClient, MakeApi
from tests.stage5.access.secrets.conftest import Manager, add_keyring
from tests.stage5.automation.jobs.conftest import put
from tests.stage5.automation.webhooks.conftest import (
    BUILD,
    HOOK,
    PUSH,
    SECRET,
    audited,
    change,
    deliveries,
    github,
    post,
    push,
    runs,
)
from tests.stage5.history.archive.moving.world import STUB_LEAVES, World
from tests.stage5.projects import add_projects

BODY = json.dumps(PUSH).encode()
WORKFLOW = {"params": BUILD["params"], "hook": HOOK, "workflow": {"tasks": {"make": {"content": "make"}}}}


def once_at(monkeypatch: pytest.MonkeyPatch, point: str, action: Callable[[], object] | Exception) -> None:
    """Call or raise something when the next delivery reaches a crash point."""
    armed = {point}

    def reached(name: str) -> None:
        if name in armed:
            armed.clear()
            if isinstance(action, Exception):
                raise action
            action()

    monkeypatch.setattr(receiver, "failpoint", reached)


def api_of(make_api: MakeApi, store: TaskStore, keys: Path) -> ApiClient:
    add_keyring(store, keys, "m2")
    return make_api(StoreService(store, IdGenerator(SystemClock())))


def test_a_push_starts_a_run_that_names_the_hook(api: ApiClient, backend: Manager) -> None:
    answer = push(api)
    task_id = answer.json["taskId"]
    assert (answer.status, answer.json["outcome"]) == (201, "started")
    task = api("GET", f"/api/v1/tasks/{task_id}").json
    assert (task["job"]["startedBy"], task["env"]) == ("api-1/hook:github", {"PARAM_COMMIT": "4f2a9c1"})
    assert [(one["user"], one["ids"]) for one in audited(backend, "job.run")] == [("hook:github", ["build", task_id])]
    assert [(one["event"], one["deliveryId"], one["taskId"]) for one in deliveries(api)] == [("push", "first", task_id)]
    assert backend.secrets.list_secrets()["secrets"][0]["lastUsedAt"]


def test_a_run_with_an_approval_still_waits(api: ApiClient, backend: Manager) -> None:
    put(api, "build", BUILD | {"approval": {"role": "operator"}})
    task = api("GET", f"/api/v1/tasks/{push(api).json['taskId']}").json
    assert (task["status"], bool(task["job"]["approval"]), backend.redis.zcard("queue:pending")) == ("PENDING", True, 0)


def test_a_form_is_read_like_json(api: ApiClient) -> None:
    put(api, "build", BUILD | {"params": {"commit": {}}})
    form = urlencode({"payload": json.dumps(PUSH | {"after": "a+b &c=中"}, ensure_ascii=False)}).encode()
    assert post(api, form, github(form) | {"Content-Type": "application/x-www-form-urlencoded"}).status == 201
    assert runs(api)[0]["params"] == {"commit": "a+b &c=中"}


@pytest.mark.parametrize(
    ("only", "value", "reason"),
    [
        ("refs/heads/main", "refs/heads/main2", "/a is 'refs/heads/main2', and the hook accepts only refs/heads/main"),
        (["x", "refs/tags/*"], "refs/tags/v1/2", None),
        ("renovate[bot]", "renovate[bot]", None),
        ("a?", "ab", "/a is 'ab', and the hook accepts only a?"),
        (False, False, None),
        (7, 7, None),
        (False, 0, "/a is 0, and the hook accepts only false"),
        ("*", None, "it has no /a, and the hook accepts only *"),
        ("*", {}, "/a is {...}, and the hook accepts only *"),
    ],
)
def test_a_filtered_delivery_succeeds_and_says_why(api: ApiClient, only: Any, value: Any, reason: str | None) -> None:
    change(api, only={"/a": only})
    answer = push(api, PUSH | {"a": value})
    assert (answer.status, answer.json["reason"], len(runs(api))) == ((200, reason, 0) if reason else (201, None, 1))
    assert deliveries(api)[0]["reason"] == reason


def test_events_are_filtered_and_a_ping_starts_nothing(api: ApiClient) -> None:
    assert push(api, PUSH | {"zen": "Keep it simple"}, "ping").json["outcome"] == "ping"
    change(api, events="push")
    assert push(api, event="create").json["reason"] == "the event is 'create', and the hook accepts only push"
    for kind, outcome in (("tag_push", "filtered"), (None, "filtered"), ("push", "started")):
        assert post(api, PUSH | {"object_kind": kind}, {"X-Gitlab-Token": SECRET}).json["outcome"] == outcome
    assert len(runs(api)) == 1


def test_values_are_picked_by_pointer_and_missing_ones_get_their_defaults(api: ApiClient) -> None:
    params = {"n": {"type": "integer"}, "gone": {"default": "g"}, "null": {"default": "n"}, "last": {"default": "l"}}
    pointers = {"n": "/a~1b/1/~01", "gone": "/a~1b/2", "null": "/x", "last": "/a~1b/-1"}
    put(api, "build", BUILD | {"params": params, "hook": {"secret": "build-hook", "params": pointers}})
    push(api, {"a/b": [0, {"~1": 5}], "x": None})
    assert runs(api)[0]["params"] == {"n": 5, "gone": "g", "null": "n", "last": "l"}


def test_invalid_values_and_bodies_start_nothing(api: ApiClient) -> None:
    for value in ("$(reboot)", "-f", "a\0", "\ud800", 1.7, ["a"], None, "a" * 100_000):
        answer = push(api, PUSH | {"after": value}, event="\x7f" * 500)
        assert (answer.code, answer.json["detail"][:35]) == ("INVALID_PARAMS", "the parameter commit, from /after, ")
    for body in (b"", b"{", b"\xff", b"[" * 100_000, b"payload=%ff", b'{"ref": ' + b"1" * 5000 + b"}"):
        assert push(api, body).code == "NOT_JSON"
    assert ([one["outcome"] for one in deliveries(api)], runs(api)) == (["failed"] * 14, [])


@pytest.mark.parametrize("edited", [BUILD | {"description": "new"}, WORKFLOW, BUILD | {"hook": HOOK | {"events": "x"}}])
def test_a_copy_starts_nothing_whatever_its_id_and_the_job_are_now(api: ApiClient, edited: Any) -> None:
    task_id = push(api).json["taskId"]
    api("DELETE", "/api/v1/jobs/build")
    put(api, "build", edited)
    again = post(api, BODY, github(BODY) | {"X-GitHub-Delivery": "second"})
    assert (again.status, again.json["outcome"], again.json["taskId"], len(runs(api))) == (200, "repeated", task_id, 1)


@pytest.mark.parametrize("first", ["ping", "delete"])
def test_a_delivery_that_started_nothing_is_no_push_later(api: ApiClient, first: str) -> None:
    change(api, events=["push"])
    push(api, event=first)
    assert (push(api, event="push").json["outcome"], runs(api)) == ("repeated", [])


def test_a_delivery_that_started_nothing_can_be_sent_again_after_a_correction(api: ApiClient) -> None:
    change(api, only={"/ref": "refs/heads/master"})
    assert push(api).json["outcome"] == "filtered"
    put(api, "build", BUILD | {"task": {"content": "make", "secrets": {"A": "missing"}}})
    assert "there is no secret missing" in push(api).json["detail"]
    put(api, "build", BUILD)
    assert push(api).json["outcome"] == "started"


def test_a_full_queue_asks_to_deliver_again(api: ApiClient, backend: Manager, make_api: MakeApi) -> None:
    full = api_of(make_api, TaskStore(backend.redis, backend.keys, Limits(pending=0)), backend.file)
    assert (push(full).code, push(api).status) == ("QUEUE_FULL", 201)


def test_standard_webhooks_are_the_same_by_their_id(api: ApiClient, backend: Manager) -> None:
    def deliver(delivery_id: str, earlier: int) -> str:
        at = str(int(backend.store.now()) - earlier)
        headers = {"webhook-id": delivery_id, "webhook-timestamp": at}
        headers["webhook-signature"] = standard_signature(SECRET, delivery_id, at, BODY)
        return str(post(api, BODY, headers).json["outcome"])

    assert [deliver("a", 20), deliver("a", 0), deliver("b", 0)] == ["started", "repeated", "started"]


@pytest.mark.parametrize("job", [BUILD, WORKFLOW], ids=["task", "workflow"])
def test_of_many_copies_at_once_one_starts(api: ApiClient, backend: Manager, job: Any) -> None:
    put(api, "build", job)
    with ThreadPoolExecutor(6) as pool:
        answers = list(pool.map(lambda _: push(api).json, range(6)))
    assert sorted(one["outcome"] for one in answers) == ["repeated"] * 5 + ["started"]
    assert len({one.get("taskId") or one["workflowId"] for one in answers}) == len(runs(api)) == 1
    assert len(audited(backend, "job.run")) == 1


def test_a_copy_that_overtakes_the_first_gets_its_run(api: ApiClient, monkeypatch: pytest.MonkeyPatch) -> None:
    once_at(monkeypatch, "hook-claimed", lambda: push(api))
    assert (push(api).json["outcome"], len(runs(api))) == ("repeated", 1)


@pytest.mark.parametrize("point", ["hook-claimed", "hook-run-created"])
def test_a_crash_neither_loses_nor_doubles_a_run(
    api: ApiClient, backend: Manager, monkeypatch: pytest.MonkeyPatch, point: str
) -> None:
    once_at(monkeypatch, point, Unanswered("the task-manager died"))
    assert (push(api).status, len(runs(api)), [one["count"] for one in deliveries(api)]) == (201, 1, [1])
    assert len(audited(backend, "job.run")) == 1


def test_a_run_is_audited_even_if_its_delivery_crashes_and_never_comes_again(
    api: ApiClient, backend: Manager, monkeypatch: pytest.MonkeyPatch
) -> None:
    once_at(monkeypatch, "hook-run-created", RuntimeError("the task-manager died"))
    assert push(api).status == 500
    assert [entry["ids"][0] for entry in audited(backend, "job.run")] == ["build"]


def test_a_hook_that_is_removed_meanwhile_starts_nothing(api: ApiClient, monkeypatch: pytest.MonkeyPatch) -> None:
    once_at(monkeypatch, "hook-claimed", lambda: put(api, "build", BUILD | {"hook": None}))
    assert (push(api).status, runs(api)) == (401, [])


@pytest.mark.parametrize("crash", [False, True])
def test_a_copy_starts_nothing_when_the_run_has_left_redis(
    api: ApiClient,
    backend: Manager,
    make_api: MakeApi,
    local_archive: Archive,
    monkeypatch: pytest.MonkeyPatch,
    crash: bool,
) -> None:
    world = World(backend.redis, Keys(), local_archive)
    world.settle()
    archiving = api_of(make_api, world.store, backend.file)
    if crash:
        once_at(monkeypatch, "hook-run-created", Unavailable("all died"))
    push(archiving)
    task_id = runs(api)[0]["taskId"]
    world.store.cancel([task_id], "test")
    world.settle(STUB_LEAVES)
    assert not world.task_keys()
    assert (push(archiving).json["taskId"], world.task_keys()) == (task_id, set())
    assert archiving("GET", f"/api/v1/tasks/{task_id}").json["job"]["startedBy"] == "api-1/hook:github"


def test_all_is_forgotten_after_30_days_and_copies_displace_nothing(api: ApiClient, redis: Redis) -> None:
    for number in range(KEPT + 1):
        push(api, {"n": number})
    for secret in (SECRET, SECRET, "wrong"):
        push(api, {"n": KEPT}, secret=secret)
    assert [one["count"] for one in deliveries(api) if one["outcome"] == "filtered"] == [3] + [1] * (KEPT - 1)
    ends = [redis.zscore("clock:deletions", key) or redis.pexpiretime(key) for key in redis.keys("hook*")]
    assert {round((end / 1000 - redis.time()[0]) / 86_400) for end in ends} == {30}


@pytest.mark.usefixtures("api")
def test_deliveries_are_counted_by_outcome(backend: Manager, make_api: MakeApi) -> None:
    registry, verbs = CollectorRegistry(), list[str]()
    observer = HookMetrics(registry, lambda verb, _: verbs.append(verb))
    measured = api_of(make_api, TaskStore(backend.redis, backend.keys, observer=observer), backend.file)
    for job in ("build", "build", "missing", "other"):
        push(measured, job=job)
    outcomes = ("started", "repeated", "refused", "failed")
    assert [registry.get_sample_value("dts_hook_deliveries_total", {"outcome": one}) for one in outcomes] == [
        1,
        1,
        2,
        0,
    ]
    assert verbs == ["submit"]


def test_a_hook_starts_its_run_in_the_project_of_its_job(api: ApiClient, backend: Manager) -> None:
    add_projects(backend.store, "billing", "shop")
    backend.put("billing-hook", SECRET, jobs=["*"])
    put(api, "billing-build", BUILD | {"hook": HOOK | {"secret": "billing-hook"}})
    push(api, job="billing-build")
    assert [task["project"] for task in api("GET", "/api/v1/tasks").json["tasks"]] == ["billing"]
