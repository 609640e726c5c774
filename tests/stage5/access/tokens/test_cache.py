"""The API's copy of the tokens: how often it asks, and how old it may be."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import cast

import pytest

from common.clock import Clock
from common.domain.errors import Unavailable
from dts_tools.lab.until import until
from stage5_ops.access.tokens.access import (
    MAX_AGE,
    MAX_CALLS,
    MAX_WAITING,
    MIN_INTERVAL,
    REFRESH_AFTER,
    TokenCache,
)
from stage5_ops.access.tokens.operations import issue, revoke
from stage5_ops.access.tokens.store import new_secret
from tests.stage5.access.tokens.conftest import Managers
from tests.stage5.console.conftest import ConsoleBackend
from tests.support.patience import PATIENCE

TOO_OLD = MAX_AGE + 0.25


class Time:
    """A clock that only the test moves."""

    now = 0.0

    def monotonic(self) -> float:
        return self.now

    def advance(self, seconds: float) -> float:
        self.now += seconds
        return self.now


@pytest.fixture
def time() -> Time:
    return Time()


@pytest.fixture
def cache(managers: Managers, time: Time, admin: str) -> TokenCache:
    """It has read the tokens once."""
    cache = TokenCache(managers, cast(Clock, time))
    assert cache.whose(admin)
    return cache


@pytest.fixture
def frozen(managers: Managers, cache: TokenCache) -> Iterator[threading.Event]:
    """The next call gets its answer only when this is set."""
    assert cache._copy.by_name, "the first call must have ended"
    managers.freeze.append(thaw := threading.Event())
    yield thaw
    thaw.set()


def test_many_requests_share_one_call_and_one_record_of_use(cache: TokenCache, managers: Managers, admin: str) -> None:
    for _ in range(100):
        token = cache.whose(admin)
        assert token
        cache.record_use(token)
    until(lambda: managers.count("record_token_use"))
    assert (managers.count("token_hashes"), managers.count("record_token_use")) == (1, 1)


@pytest.mark.usefixtures("frozen")
def test_a_request_does_not_wait_for_the_refresh(cache: TokenCache, managers: Managers, time: Time, admin: str) -> None:
    time.now = REFRESH_AFTER
    assert cache.whose(admin)
    until(lambda: managers.count("token_hashes") == 2)


def test_a_revoked_token_is_refused_after_a_second_even_if_an_older_answer_comes_late(
    cache: TokenCache, managers: Managers, time: Time, admin: str, frozen: threading.Event, backend: ConsoleBackend
) -> None:
    time.now = REFRESH_AFTER
    cache.whose(admin)
    until(lambda: not managers.freeze)
    revoke(backend.service, "admin", "cli")
    time.now = TOO_OLD
    assert cache.whose(admin) is None
    frozen.set()
    until(lambda: not cache._calls)
    assert cache.whose(admin) is None


def test_wrong_tokens_share_one_call_and_only_a_few_wait_for_it(
    cache: TokenCache, managers: Managers, time: Time, admin: str, backend: ConsoleBackend
) -> None:
    time.now = MIN_INTERVAL / 2
    created = issue(backend.service, "ci", "viewer", None, "cli")["token"]
    with ThreadPoolExecutor(MAX_WAITING + 4) as pool:
        new = pool.submit(cache.whose, created)
        until(lambda: cache._waiting)
        wrong = [pool.submit(cache.whose, new_secret()) for _ in range(200)]
        until(lambda: sum(not one.done() for one in wrong) == MAX_WAITING - 1)
        assert (bool(cache.whose(admin)), managers.count("token_hashes")) == (True, 1)
        time.now = MIN_INTERVAL
    assert [one.result() for one in wrong if not one.exception()] == [None] * (MAX_WAITING - 1)
    assert {type(one.exception()) for one in wrong} == {type(None), Unavailable}
    assert (bool(new.result()), managers.count("token_hashes")) == (True, 2)


def test_a_wrong_token_that_is_repeated_causes_no_further_calls(
    cache: TokenCache, managers: Managers, time: Time
) -> None:
    wrong = new_secret()
    for _ in range(3):
        time.now += 1.5 * MIN_INTERVAL
        assert cache.whose(wrong) is None
    assert managers.count("token_hashes") == 2


def test_an_outage_is_not_asked_about_for_each_request(
    cache: TokenCache, managers: Managers, time: Time, admin: str
) -> None:
    managers.away, time.now = "no task-manager is registered", TOO_OLD
    for _ in range(50):
        with pytest.raises(Unavailable, match="no task-manager is registered"):
            cache.whose(admin)
    assert managers.count("token_hashes") == 2


@pytest.mark.usefixtures("frozen")
def test_a_frozen_task_manager_is_replaced_by_another_one(
    cache: TokenCache, managers: Managers, time: Time, admin: str
) -> None:
    time.now = TOO_OLD
    with ThreadPoolExecutor(1) as pool:
        found = pool.submit(cache.whose, admin)
        until(lambda: not managers.freeze)
        time.now += REFRESH_AFTER
        assert found.result(PATIENCE)


@pytest.mark.usefixtures("frozen")
def test_a_request_gives_up_if_nobody_answers(cache: TokenCache, managers: Managers, time: Time, admin: str) -> None:
    time.now = TOO_OLD
    managers.freeze *= MAX_CALLS
    with ThreadPoolExecutor(1) as pool:
        found = pool.submit(cache.whose, admin)
        until(lambda: time.advance(PATIENCE) and found.done())
        with pytest.raises(Unavailable, match="no task-manager has answered"):
            found.result(PATIENCE)
