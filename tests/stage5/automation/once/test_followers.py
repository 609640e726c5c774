"""A follower with `once` whose work is done, in progress or older than the records."""

from collections.abc import Iterator

import pytest
from redis import Redis

from stage5_ops.automation.followers.operations import StoreFollowers
from stage5_ops.automation.jobs.flows.follower_store import FollowerStore
from stage5_ops.automation.jobs.flows.followers import Followers
from tests.stage5.automation.open_work.nights import DAY, MONDAY, SAME_DAY, TUESDAY, Nights
from tests.support.store_invariants import assert_consistent


@pytest.fixture
def chain(redis: Redis) -> Iterator[Nights]:
    found = Nights(redis)
    found.nightly("ledger", params=DAY)
    found.follower("pay", "ledger", SAME_DAY, params=DAY, once=["day"])
    yield found
    assert not FollowerStore(found.store, "").any_waiting()
    assert_consistent(redis, found.keys)


def end_ledger(chain: Nights) -> None:
    chain.finish(chain.fire("ledger", MONDAY))
    Followers(chain.store, "manager-1").step()


def test_it_is_skipped_and_names_the_run_that_has_done_its_work(chain: Nights) -> None:
    chain.finish(chain.run("pay", day=MONDAY))
    end_ledger(chain)
    assert chain.ready() == []
    assert chain.undone() == [f"pay {MONDAY} outdated"]
    assert "pay#1" in chain.jobs.job("pay")["lastSkip"]["reason"]
    (start,) = StoreFollowers.on(chain.service).follower_starts("pay")
    assert (start["state"], start["reason"]) == ("once", "pay#1")


@pytest.mark.parametrize("ok", [True, False])
def test_the_start_waits_for_a_run_in_progress_and_repeats_only_a_failure(chain: Nights, ok: bool) -> None:
    by_hand = chain.run("pay", day=MONDAY)
    end_ledger(chain)
    assert chain.ready() == [by_hand]
    chain.finish(by_hand, ok=ok)
    assert chain.undone() == [f"pay {MONDAY} {'outdated' if ok else 'failed'}"]
    Followers(chain.store, "manager-1").step()
    assert len(chain.ready()) == (0 if ok else 1)


def test_a_day_older_than_the_records_is_listed(chain: Nights) -> None:
    chain.redis.hset(f"{chain.keys.namespace}work:pay", "horizon", TUESDAY)
    end_ledger(chain)
    assert chain.ready() == []
    assert chain.undone() == [f"pay {MONDAY} unknown"]


def test_its_own_followers_are_listed_if_the_earlier_run_has_left_them_out(chain: Nights) -> None:
    chain.follower("mail", "pay", SAME_DAY, params=DAY)
    chain.finish(chain.fire("ledger", MONDAY))
    chain.submit({"pay": {"job": "pay", "params": {"day": MONDAY}}})
    chain.finish("w.pay")
    Followers(chain.store, "manager-1").step()
    assert chain.undone() == [f"mail {MONDAY} not-started"]


def test_a_follower_with_its_own_word_does_the_older_day_of_its_leader(chain: Nights) -> None:
    chain.follower("pay", "ledger", {}, params=DAY)
    chain.finish(chain.fire("ledger", TUESDAY))
    chain.finish(chain.follow())

    end_ledger(chain)

    (run,) = chain.ready()
    assert chain.store.get(run).job.params == {"day": MONDAY}
