"""The decisions of member A: safety properties over all states of three members, and rows for the single rules."""

from itertools import combinations, product

from stage5_ops.base.cluster import PrivateAddress
from stage5_ops.hosting.server.member import decisions
from stage5_ops.hosting.server.member.decisions import Cluster, Protection
from stage5_ops.hosting.server.member.node_store import ValkeyState, View

A, B, C, D = (PrivateAddress(f"10.0.0.{number}", 7379) for number in (1, 2, 3, 4))
AWAY = None
OLD, NEW, NEXT_EPOCH = (1, 5), (1, 6), (2, 4)


def valkey(flags: str = "", progress: tuple[int, int] = OLD, follows: PrivateAddress = B) -> ValkeyState:
    return ValkeyState(
        is_primary="primary" in flags,
        linked="linked" in flags,
        promotable="promotable" in flags,
        protected="protected" in flags,
        needs_replica="needs_replica" in flags,
        progress=progress,
        follows=None if "primary" in flags else follows,
    )


def all_states(role: str, *flags: str) -> list[ValkeyState]:
    subsets = [" ".join([role, *chosen]) for size in range(len(flags) + 1) for chosen in combinations(flags, size)]
    return [valkey(subset, progress) for subset in subsets for progress in (OLD, NEW, NEXT_EPOCH)]


def cluster(*peers: ValkeyState | None, view_of_c: View | None = None) -> Cluster:
    states = dict(zip((B, C, D), peers, strict=False))
    return Cluster(A, list(states), states.get, {C: view_of_c}.get)


PRIMARIES = all_states("primary", "protected", "needs_replica")
REPLICAS = all_states("replica", "protected", "linked", "promotable")
TABLE = [(b, c, cluster(b, c)) for b, c in product([AWAY, *PRIMARIES, *REPLICAS], repeat=2)]
"""All states of B and C."""
PRIMARY, REPLICA = valkey("primary protected needs_replica"), valkey("linked protected promotable")


def test_no_replica_is_promoted_while_it_may_lack_a_confirmed_change() -> None:
    for own, (b, c, peers) in product(REPLICAS, TABLE):
        if decisions.may_be_promoted(own, View(1, B), b, peers):
            assert own.protected, (own, b, c)
            if not (own.linked and b and b.is_primary):
                # B and C may have confirmed a change without A, and a member that is away may have any change.
                assert b or c, own
                assert own.progress == max(member.progress for member in (own, b, c) if member), (own, b, c)


def test_which_replica_can_be_promoted() -> None:
    ahead = valkey("protected", NEW)
    for own, b, c, expected in [
        (REPLICA, PRIMARY, AWAY, True),
        (REPLICA, valkey("primary", NEW), ahead, True),
        (valkey("protected"), PRIMARY, REPLICA, False),
        (ahead, AWAY, REPLICA, True),
        (ahead, AWAY, ahead, True),
        (ahead, AWAY, AWAY, False),
        (ahead, PRIMARY, AWAY, True),
        (ahead, REPLICA, AWAY, True),
    ]:
        assert decisions.may_be_promoted(own, View(1, B), b, cluster(b, c)) == expected, (own, b, c)


def test_copying_never_destroys_a_confirmed_change() -> None:
    for own, (b, c, peers) in product(REPLICAS, TABLE):
        if decisions.may_copy(own, View(2, B), b, peers):
            assert b in PRIMARIES, (own, b, c)
            if own.protected and b.needs_replica:
                assert b.progress >= own.progress, (own, b, c)


def test_which_primary_is_copied_after_a_failover() -> None:
    for own, b, others, expected in [
        (REPLICA, PRIMARY, [AWAY], True),
        (valkey(follows=C), PRIMARY, [REPLICA], False),
        (valkey("", NEW), PRIMARY, [AWAY], True),
        (valkey("protected", NEW), valkey("primary"), [AWAY], True),
        # Only with four members can two others confirm a change.
        (REPLICA, PRIMARY, [AWAY, REPLICA], True),
        (REPLICA, PRIMARY, [AWAY, AWAY], False),
        (REPLICA, PRIMARY, [AWAY, valkey(follows=C)], False),
        (REPLICA, PRIMARY, [AWAY, valkey("", NEW)], False),
        (REPLICA, valkey("primary"), [AWAY, AWAY], True),
        (REPLICA, valkey("primary needs_replica", NEXT_EPOCH), [AWAY, AWAY], True),
    ]:
        assert decisions.may_copy(own, View(2, B), b, cluster(b, *others)) == expected, (own, b, others)


def test_no_primary_starts_beside_its_successor() -> None:
    for b, c, peers in TABLE:
        if not decisions.start_obstacle([View(1, A)] * 2, peers, has_data=True, sole_primary=False):
            assert all(peer in REPLICAS and peer.progress != NEXT_EPOCH for peer in (b, c) if peer), (b, c)


def test_what_a_start_waits_for() -> None:
    named, failing = View(1, A), View(1, A, failing_over=True)
    for views, peers, flags, expected in [
        ([], [REPLICA, REPLICA], "data", "no Sentinel"),
        ([named, named, View(2, B)], [PRIMARY, AWAY], "", ""),
        ([named], [], "sole", ""),
        ([named], [AWAY], "sole", "no data"),
        ([named], [AWAY], "sole data", ""),
        ([named] * 3, [REPLICA, REPLICA], "", "no data"),
        ([named], [REPLICA], "data", "too few"),
        ([named], [REPLICA, REPLICA], "data", "too few"),
        ([named, View(0, B)], [REPLICA, AWAY], "data", ""),
        ([named, failing], [REPLICA, valkey()], "data", "taking over"),
        ([named, failing], [valkey(), valkey()], "data", ""),
    ]:
        found = decisions.start_obstacle(views, cluster(*peers), has_data="data" in flags, sole_primary="sole" in flags)
        assert expected in found if expected else not found, (views, peers, flags)


def test_a_primary_of_three_risks_no_confirmed_change() -> None:
    for own, (b, c, peers) in product(PRIMARIES, TABLE):
        step = decisions.protection_step(own, peers)
        assert step in (None, Protection.PROTECT if own.needs_replica else Protection.REQUIRE_REPLICA), (own, b, c)
        if step is Protection.REQUIRE_REPLICA:
            assert all(peer and peer.linked for peer in (b, c)), (own, b, c)
        if decisions.must_give_way(own, peers):
            assert own.needs_replica, (own, b, c)
            assert any(peer.promotable for peer in (b, c) if peer), (own, b, c)
            assert all(peer.progress > own.progress and not peer.linked for peer in (b, c) if peer), (own, b, c)
        if decisions.may_hand_over(own, peers):
            assert own.protected, (own, b, c)
            assert b and c and b.progress == c.progress, (own, b, c)  # noqa: PT018


def test_failover_is_turned_on_and_off_in_two_steps() -> None:
    alone, waiting, linked = valkey("primary"), valkey("primary needs_replica"), valkey("linked")
    for own, peers, expected in [
        (alone, [linked], None),
        (alone, [linked, linked], Protection.REQUIRE_REPLICA),
        (waiting, [linked, linked], Protection.PROTECT),
        (PRIMARY, [AWAY, AWAY], None),
        (PRIMARY, [REPLICA], Protection.UNPROTECT),
        (waiting, [AWAY], None),
        (waiting, [valkey()], None),
        (waiting, [valkey("linked protected")], None),
        (waiting, [valkey("linked promotable")], None),
        (waiting, [linked], Protection.WORK_ALONE),
        (PRIMARY, [], Protection.WORK_ALONE),
    ]:
        assert decisions.protection_step(own, cluster(*peers)) is expected, (own, peers)


def test_when_a_primary_gives_up_its_role() -> None:
    ahead = valkey("promotable", NEW)
    assert decisions.must_give_way(PRIMARY, cluster(ahead, AWAY))
    assert decisions.must_give_way(PRIMARY, cluster(ahead, valkey("", NEW), view_of_c=View(2, A)))
    assert not decisions.must_give_way(PRIMARY, cluster(ahead, ahead, view_of_c=View(2, A, failing_over=True)))
    assert decisions.may_hand_over(PRIMARY, cluster(REPLICA, REPLICA))
    assert not decisions.may_hand_over(REPLICA, cluster(PRIMARY, REPLICA))
    assert not decisions.may_hand_over(AWAY, cluster(REPLICA, REPLICA))
    assert [epoch for epoch in (None, 1, 2, 3) if decisions.was_replaced(View(2, B), epoch)] == [1]


def test_when_a_replica_is_restarted() -> None:
    assert decisions.missed_promotion(REPLICA, View(2, A), cluster(AWAY, REPLICA, view_of_c=View(1, B)))
    assert not decisions.missed_promotion(REPLICA, View(2, A), cluster(AWAY, REPLICA, view_of_c=View(3, B)))
    assert not decisions.missed_promotion(valkey(), View(2, A), cluster(AWAY, REPLICA))
    limit = int(decisions.ELIGIBLE_FOR)
    at_limit, late = (valkey()._replace(unlinked_for=seconds) for seconds in (limit, limit + 1))
    assert [b for b in (PRIMARY, REPLICA, AWAY) if decisions.unlinked_too_long(late, b)] == [PRIMARY]
    assert not decisions.unlinked_too_long(at_limit, PRIMARY)


def test_no_peer_is_asked_without_need() -> None:
    asked: list[PrivateAddress] = []
    two, three = (Cluster(A, peers, asked.append, asked.append) for peers in ([B], [B, C]))
    decisions.protection_step(valkey("primary"), two)
    decisions.must_give_way(PRIMARY, two)
    decisions.protection_step(PRIMARY, three)
    decisions.must_give_way(PRIMARY._replace(replicas=1), three)
    decisions.missed_promotion(REPLICA, View(1, B), three)
    decisions.may_be_promoted(REPLICA, View(1, B), PRIMARY, three)
    assert asked == []
    decisions.may_be_promoted(REPLICA, View(1, B), AWAY, three)
    assert asked == [C]
