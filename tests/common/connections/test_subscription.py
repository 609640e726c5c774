"""A subscription notices that its Redis has become silent."""

from collections.abc import Callable
from contextlib import closing

import pytest

from common.clock import SystemClock
from common.redis_client.subscription import Subscription
from dts_tools.lab.until import until
from tests.support.servers import RedisProcess


def test_a_quiet_connection_is_kept_and_a_silent_one_is_replaced(
    own_redis: Callable[..., RedisProcess], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.redis_client.subscription.CHECK_AFTER", 0.0)
    monkeypatch.setattr("common.redis_client.subscription.ANSWER_WITHIN", 60.0)
    server = own_redis()
    redis = server.client()

    def subscribers() -> set[str]:
        return {client["id"] for client in redis.client_list("pubsub")}

    with closing(Subscription(server.client(), "hints", SystemClock())) as subscription:
        assert subscription.receive(0)
        first = subscribers()
        assert subscription.receive(0)
        assert subscribers() == first

        server.freeze()
        with monkeypatch.context() as patch:
            patch.setattr("common.redis_client.subscription.ANSWER_WITHIN", 0.1)
            until(lambda: subscription.receive(0) is None)
        server.thaw()

        assert subscription.receive(0)
        assert subscribers() - first
        redis.publish("hints", "work")
        until(lambda: (subscription.receive(0) or {}).get("data") == "work")
