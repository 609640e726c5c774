"""Who may start a job, and what a stranger can learn or fill."""

import gzip
import json
import logging
import threading
from dataclasses import replace
from typing import Any

import pytest

from common.domain.errors import Unavailable
from common.domain.tracing import Caller, called_by
from dts_client.webhooks import GITHUB, standard_signature
from stage4_api.manager.service import RemoteService, rpc_methods
from stage5_ops.automation.webhooks import routes, store
from stage5_ops.automation.webhooks.delivery import LARGEST, Delivery
from stage5_ops.automation.webhooks.operations import StoreHooks
from tests.stage4.api.conftest import ApiClient, MakeApi
from tests.stage5.access.secrets.conftest import Manager, add_keyring, key_file
from tests.stage5.automation.jobs.conftest import put
from tests.stage5.automation.webhooks.conftest import BUILD, PUSH, SECRET, audited, deliveries, github, post, push, runs

BODY = json.dumps(PUSH).encode()
GITHUB_VECTOR = {"X-Hub-Signature-256": "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"}
STANDARD_BODY, SIGNED_AT = b'{"test": 2432232314}', 1614265330
STANDARD_VECTOR = {
    "webhook-id": "msg_p5jXN8AQM9LWM0D4loKWxJek",
    "webhook-timestamp": str(SIGNED_AT),
    "webhook-signature": "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=",
}
ANY_BODY = {"task": {"content": "make"}, "hook": {"secret": "build-hook"}}
FORGED = Delivery(GITHUB, BODY, "sha256=00", "stranger's id", event="stranger's event")


def test_the_published_signature_of_github_is_accepted_only_for_its_bytes(api: ApiClient, backend: Manager) -> None:
    backend.put("build-hook", "It's a Secret to Everybody", jobs=["build"])
    put(api, "build", ANY_BODY)
    for other in (b"Hello, World!\n", b"\xef\xbb\xbfHello, World!", b""):
        assert post(api, other, GITHUB_VECTOR).code == "BAD_SIGNATURE"
    assert post(api, b"Hello, World!", GITHUB_VECTOR).status == 201


def test_the_published_signature_of_standard_webhooks_is_accepted_for_five_minutes(
    api: ApiClient, backend: Manager, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(api, "build", ANY_BODY)
    for later, status in ((-301, 401), (301, 401), (-300, 201), (300, 200)):
        monkeypatch.setattr(backend.store, "now", lambda later=later: SIGNED_AT + later)
        assert post(api, STANDARD_BODY, STANDARD_VECTOR).status == status
    assert "301 s away" in next(one["reason"] for one in deliveries(api) if one["outcome"] == "refused")
    several = {"webhook-signature": f"v1a,abc v1,bm8= {STANDARD_VECTOR['webhook-signature']}"}
    assert post(api, STANDARD_BODY, STANDARD_VECTOR | several).status == 200
    for changed in ({"webhook-id": "other"}, {"webhook-timestamp": str(SIGNED_AT + 1)}, {"webhook-timestamp": "x"}):
        assert post(api, STANDARD_BODY, STANDARD_VECTOR | changed).status == 401


def test_the_end_of_a_signed_body_is_no_delivery_of_its_own(api: ApiClient, backend: Manager) -> None:
    put(api, "build", ANY_BODY)
    now = str(int(backend.store.now()))
    signed = {
        "webhook-timestamp": now,
        "webhook-signature": standard_signature(SECRET, "a", now, f"b.{now}.c".encode()),
    }
    assert post(api, b"c", signed | {"webhook-id": f"a.{now}.b"}).status == 401


def test_standard_webhooks_need_a_whsec_secret(api: ApiClient, backend: Manager) -> None:
    backend.put("build-hook", SECRET.removeprefix("whsec_"), jobs=["build"])
    assert post(api, STANDARD_BODY, STANDARD_VECTOR).status == 401
    assert "a secret like whsec_" in deliveries(api)[0]["reason"]


@pytest.mark.usefixtures("api")
def test_gitlabs_token_is_not_passed_on_logged_or_stored(
    backend: Manager, make_api: MakeApi, caplog: pytest.LogCaptureFixture
) -> None:
    served, traffic = rpc_methods(backend.service), list[str]()

    class Wire:
        def call(self, method: str, arguments: Any, **_: object) -> Any:
            traffic.append(json.dumps(arguments))
            traffic.append(json.dumps(served[method](json.loads(traffic[-1]))))
            return json.loads(traffic[-1])

    caplog.set_level(logging.DEBUG)
    remote = make_api(RemoteService(Wire()))  # type: ignore[arg-type]
    answers = [post(remote, BODY, {"X-Gitlab-Token": token}) for token in (SECRET + "x", SECRET)]
    assert [one.status for one in answers] == [401, 201]
    assert [one["sender"] for one in deliveries(remote)] == ["gitlab", "gitlab"]
    stored = [backend.redis.lrange(key, 0, -1) for key in ("hook:build:deliveries", "hook:build:refused")]
    assert SECRET[6:] not in repr([traffic, answers, stored, caplog.text, audited(backend, "")])


def test_gitlabs_token_is_refused_if_it_came_without_tls(api: ApiClient) -> None:
    plain = {"X-Forwarded-Proto": "http"}
    assert "had no TLS" in post(api, BODY, {"X-Gitlab-Token": SECRET} | plain).json["detail"]
    assert "change the secret" in deliveries(api)[0]["reason"]
    assert post(api, BODY, github(BODY) | plain).status == 201


@pytest.mark.parametrize(
    "headers",
    [{}, github(BODY, secret="wrong"), {"X-Hub-Signature-256": "é"}, {"X-Gitlab-Token": "é"}, STANDARD_VECTOR],
    ids=["unsigned", "github", "not-ascii", "gitlab", "standard"],
)
def test_a_stranger_gets_the_same_answer_for_every_name(api: ApiClient, backend: Manager, headers: Any) -> None:
    put(api, "plain", {"task": {"content": "make"}})
    put(api, "no-secret", BUILD | {"hook": BUILD["hook"] | {"secret": "missing"}})
    put(api, "damaged", BUILD)
    backend.redis.hset("job:damaged", "spec", "{")
    names = ("build", "missing", "plain", "no-secret", "damaged")
    answers = [post(api, BODY, headers | {"X-Request-Id": "1"}, name) for name in names]
    assert answers[0].code == "BAD_SIGNATURE"
    assert all(one == answers[0] for one in answers)
    assert not runs(api)


def test_all_refusals_take_the_same_time(api: ApiClient, monkeypatch: pytest.MonkeyPatch) -> None:
    waits: list[float] = []
    monkeypatch.setattr(routes, "REFUSAL_TAKES", 1000.0)
    monkeypatch.setattr(api.app.context.clock, "wait", lambda _, seconds: waits.append(seconds))
    assert [push(api).status, push(api, secret="x").status, push(api, job="missing").status] == [201, 401, 401]
    assert [0 < seconds < 1000 for seconds in waits] == [True, True]


def test_a_wrong_signature_is_audited_and_explained(api: ApiClient, backend: Manager) -> None:
    assert "dts hook deliveries JOB" in push(api, secret="wrong").json["detail"]
    (entry,), (listed,) = audited(backend, "refused"), deliveries(api)
    assert (entry["ids"], entry["problem"], entry["address"]) == (["build"], "BAD_SIGNATURE", "127.0.0.1")
    assert listed["reason"].startswith("the signature does not match the secret build-hook")


@pytest.mark.parametrize(
    ("access", "reason"),
    [
        ({"jobs": ["other"]}, "dts secret allow build-hook --job other --job build"),
        ({"labels": {"a": "b"}}, "has labels"),
    ],
)
def test_the_secret_must_allow_the_job(api: ApiClient, backend: Manager, access: Any, reason: str) -> None:
    backend.put("build-hook", None, **access)
    assert push(api).status == 401
    found = api("GET", "/api/v1/jobs/build/deliveries").json
    assert reason in found["trouble"] == found["deliveries"][0]["reason"]


def test_a_lost_key_refuses_deliveries_like_a_wrong_signature(api: ApiClient, backend: Manager) -> None:
    wrong = push(api, secret="wrong").json["detail"]
    add_keyring(backend.store, key_file(backend.file.with_name("other-keys")))
    assert push(api).json["detail"] == wrong
    assert "can't be decrypted" in api("GET", "/api/v1/jobs/build/deliveries").json["trouble"]


def test_refused_requests_fill_neither_redis_nor_the_audit_log(api: ApiClient, backend: Manager) -> None:
    push(api)
    before, hooks = set(backend.redis.keys()), StoreHooks.on(backend.service)
    for number in range(60):
        with called_by(Caller(f"192.0.2.{number}")):
            for name in ("build", f"guess-{number}"):
                hooks.deliver_hook(name, replace(FORGED, body=bytes(number)), "api-1", str(number))
    assert set(backend.redis.keys()) - before == {"hook:build:refused", "hook:build:audit", "hooks:audit"}
    assert [(one["outcome"], one["count"]) for one in deliveries(api)] == [("refused", 60), ("started", 1)]
    assert "stranger" not in repr(deliveries(api))
    assert len(audited(backend, "refused")) == 2
    backend.redis.hset("hook:build:audit", "due", 0)
    hooks.deliver_hook("build", FORGED, "api-1", "later")
    assert audited(backend, "refused")[0]["count"] == 60


def test_many_hooks_share_one_limit_of_audit_entries(backend: Manager) -> None:
    hooks = store.HookStore(backend.store)
    assert sum(hooks.count_refusal(f"job-{number}") for number in range(30)) == store.AUDITED_PER_HOUR
    backend.redis.hset("hooks:audit", "hourEnds", 0)
    assert hooks.count_refusal("job-29") == 2


def test_a_large_or_compressed_body_is_refused(api: ApiClient) -> None:
    assert push(api, BODY.ljust(LARGEST + 1)).code == "TOO_LARGE"
    assert post(api, gzip.compress(BODY), github(BODY) | {"Content-Encoding": "gzip"}).status == 415
    assert push(api, BODY.ljust(LARGEST)).status == 201


def test_deliveries_occupy_only_a_part_of_the_api(api: ApiClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(routes, "_turns", threading.Semaphore(0))
    monkeypatch.setattr(routes, "SLOT_TIMEOUT", 0.0)
    assert (push(api).code, runs(api)) == ("UNAVAILABLE", [])


def test_an_outage_names_no_address(api: ApiClient, backend: Manager, monkeypatch: pytest.MonkeyPatch) -> None:
    def away(*_: object) -> None:
        raise Unavailable("can't reach redis.internal")

    monkeypatch.setattr(backend.service, "deliver_hook", away)
    answer = push(api)
    assert (answer.code, b"internal" in answer.body) == ("UNAVAILABLE", False)
