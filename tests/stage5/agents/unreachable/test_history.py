"""The history checker and the doctor know attempts that wait for their agent, and revoked agents."""

import math
from dataclasses import replace

import pytest

from common.domain.result import Reason
from dts_tools.doctor.history.revocations import read_revocations
from dts_tools.doctor.stalled_work import StalledWorkCheck
from stage5_ops.agents.enrollment.identity_store import Identities
from tests.stage2.conftest import EPOCH
from tests.stage5.agents.unreachable.waiting import PAST, Outage, seconds, violated
from tests.tools.doctor.history.notation import DAWN, DONE, LOST, NOW, ONCE, RUN, SUBMIT, task, violations_of

pytestmark = pytest.mark.long


def test_a_store_that_releases_an_attempt_early_is_found(outage: Outage) -> None:
    (running,) = outage.run()
    outage.cut_off()
    outage.scan()
    assert violated(outage) == []
    outage.redis.hset(outage.keys.task(running.task_id), "waitUntil", PAST)
    outage.store.requeue([running], Reason.AGENT_LOST, "leader", EPOCH)
    assert violated(outage) == ["I20"]


@pytest.mark.parametrize(
    ("release", "found"),
    [
        (LOST, ["I20"]),
        ("6 requeue RUNNING PENDING 1 reason=STUCK", ["I20"]),
        (f"{LOST} endedBy=reboot", []),
        (f"{LOST} declaredLostBy=ann", []),
        ("103 requeue RUNNING PENDING 1 reason=AGENT_LOST", []),
        ("6 report RUNNING PENDING 1 reason=AGENT_STOPPED", []),
    ],
)
def test_each_release_needs_a_reason(release: str, found: list[str]) -> None:
    life = task(SUBMIT, *RUN, release, journal=ONCE, waits_at_least=100)
    assert [one.split()[0] for one in violations_of(life)] == found


def test_a_proof_is_false_if_the_command_ends_after_it() -> None:
    life = task(SUBMIT, *RUN, f"{LOST} endedBy=recovery", journal=("2.1 start 1", "9 end 1"), waits_at_least=100)
    assert [one.split()[0] for one in violations_of(life)] == ["I20"]


def test_it_may_run_without_a_lease_and_despite_a_cancel_only_until_its_bound() -> None:
    steps = (SUBMIT, *RUN, "3 cancel RUNNING RUNNING 1")
    life = task(*steps, journal=ONCE, agent="agent-1", boot="b1", waits_at_least=100, wait_until=NOW)
    assert violations_of(life) == []
    assert life.stored
    late = replace(life, stored=replace(life.stored, wait_until=NOW - 60))
    assert [one.split()[0] for one in violations_of(late)] == ["I2", "I14"]


@pytest.mark.parametrize(
    ("revoked", "rejoined", "verbs"),
    [(-5, math.inf, ["start", "report"]), (2.5, math.inf, ["report"]), (4.5, math.inf, []), (-5, 0, [])],
)
def test_a_start_or_report_by_a_revoked_agent_is_found(revoked: float, rejoined: float, verbs: list[str]) -> None:
    periods = [(DAWN + revoked, DAWN + rejoined)]
    found = violations_of(task(SUBMIT, *RUN, DONE, journal=ONCE), revocations={"agent-1": periods, "other": [(0, NOW)]})
    assert [one.partition(" by ")[0] for one in found] == [f"I21 t: a {verb}" for verb in verbs]


def test_revocations_are_read_from_the_identities(outage: Outage) -> None:
    identities = Identities(outage.redis, outage.keys)
    identities.enroll_local("web1", {}, "a" * 64)
    identities.enroll_local("web2", {}, "b" * 64)
    identities.revoke("web1", "ann")
    revoked = seconds(identities.all()[0].revoked_at)
    assert read_revocations(outage.redis, outage.keys) == {"web1": [(revoked, math.inf)], "web2": []}


def test_the_doctor_only_warns_until_the_bound(outage: Outage) -> None:
    (running,) = outage.run()
    outage.cut_off()
    check = StalledWorkCheck(outage.redis, outage.keys, [], [])
    assert [one.rule.name for one in check.look()] == ["unreachable agents"]
    outage.redis.hset(outage.keys.task(running.task_id), "waitUntil", PAST)
    assert [one.rule.name for one in check.look()] == ["leases"]
