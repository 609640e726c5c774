"""The history checker finds missing and repeated times of schedules, and random faults cause neither."""

import os
import random

import pytest

from common.domain.errors import Unanswered
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import ScheduleChange, ScheduleChangeResult
from tests.common.schedules.conftest import ScheduleHarness

ROUNDS = int(os.environ.get("SCHEDULE_ROUNDS", "5"))
"""The number of examples, each with 50 faults; 20 of them are a thousand faults."""


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ('{"outcome":"fired","time":"2027-03-01T02:00:00Z","taskId":"t"}', "02:00:00Z has one outcome too many"),
        ('{"outcome":"missed","time":"2027-03-01T02:30:00Z","reason":""}', "02:30:00Z has one outcome too many"),
        (None, "02:00:00Z has no outcome"),
    ],
)
def test_a_repeated_time_and_a_missing_one_are_found(harness: ScheduleHarness, entry: str | None, message: str) -> None:
    harness.put(overlap="allow")
    for clock in ("01:00", "02:00"):
        harness.all_due(clock)
    key = harness.store.keys.schedule_history("job")
    before = harness.redis.lrange(key, 0, -1)
    if entry:
        harness.redis.rpush(key, entry)
    else:
        harness.redis.rpop(key)
    (breach,) = harness.breaches()
    assert message in breach
    harness.redis.delete(key)
    harness.redis.rpush(key, *before)


def test_a_time_that_was_never_checked_is_found(harness: ScheduleHarness) -> None:
    harness.put()
    harness.at("01:01")
    assert "has passed without an outcome" in harness.breaches()[0]
    harness.all_due()


class RandomFaults:
    """The faults of a leader and its store, at any moment."""

    def __init__(self, harness: ScheduleHarness, seed: str) -> None:
        self.night, self.chance = harness, random.Random(seed)
        self.act, self.epoch = harness.store.act_on_schedules, 1
        self.kept: list[tuple[list[ScheduleChange], int]] = []
        harness.elect(1)

    def acts(self, acts: list[ScheduleChange], by: str, epoch: int = 0) -> list[ScheduleChangeResult]:
        """Call the script. The call or its answer may be lost."""
        self.kept.append((acts, epoch))
        fate = self.chance.random()
        if fate < 0.2:
            raise Unanswered("the call was lost")
        done = self.act(acts, by, epoch)
        if fate < 0.4:
            raise Unanswered("the answer was lost")
        return done

    def blow(self) -> None:
        """Inject a fault, then run some scans of the current leader."""
        self.chance.choice(
            (self._leader, self._ghost, self._passes, self._passes, self._back, self._ends, self._edit, self._pause)
        )()
        self.all_due()

    def _leader(self) -> None:
        self.epoch += 1
        self.night.elect(self.epoch)

    def _ghost(self) -> None:
        """A former leader resumes, and continues with its old decision."""
        if self.kept:
            acts, epoch = self.chance.choice(self.kept)
            self.act(acts, "ghost", epoch)

    def _passes(self) -> None:
        """Let time pass without a leader, or set the store's clock forward."""
        self.night.now += self.chance.choice([60, 900, 9000, 40_000]) * self.chance.random()

    def _back(self) -> None:
        self.night.now -= 7200 * self.chance.random()

    def _ends(self) -> None:
        (kept,) = self.night.store.schedules(["job"])
        self.night.store.cancel(kept.runs if kept else [], "tester")

    def _edit(self) -> None:
        self.night.service.put_schedule("job", schedule(self.chance), "tester")

    def _pause(self) -> None:
        self.night.service.pause_schedule("job", "tester")
        self.night.now += 600
        self.night.service.resume_schedule("job", "tester")

    def all_due(self) -> None:
        """Run some scans. The leader tolerates errors."""
        for _ in range(self.chance.randrange(6)):
            try:
                self.night.leader.step()
            except Unanswered:
                continue


def schedule(chance: random.Random) -> Schedule:
    return Schedule.of(
        {
            "cron": chance.choice(["*/10 * * * *", "0 * * * *", "30 2,3 * * *"]),
            "timezone": chance.choice(["UTC", "Europe/Berlin", "Asia/Kathmandu"]),
            "overlap": chance.choice(["skip", "queue", "replace", "allow"]),
            "catchUp": chance.choice(["none", "last", "all"]),
            "jitter": chance.choice([0, 0, 300]),
            "task": {"content": "true"},
        }
    )


@pytest.mark.timeout(600)
@pytest.mark.long
def test_no_fault_causes_a_time_without_an_outcome_or_with_two(
    harness: ScheduleHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    for number in range(ROUNDS):
        harness.redis.flushdb()
        seed = os.environ.get("DTS_SEED", f"schedules-{number}")
        blows = RandomFaults(harness, seed)
        monkeypatch.setattr(harness.store, "act_on_schedules", blows.acts)
        harness.service.put_schedule("job", schedule(blows.chance), "tester")
        for _ in range(50):
            blows.blow()
            violations = [breach for breach in harness.breaches() if "has passed without an outcome" not in breach]
            assert violations == [], f"DTS_SEED={seed}"
        monkeypatch.setattr(harness.store, "act_on_schedules", blows.act)
        harness.elect(blows.epoch + 1)
        for _ in range(200):
            harness.leader.step()
        assert harness.breaches() == [], f"DTS_SEED={seed}"
        fired = [entry["taskId"] for entry in harness.store.schedule_history("job") if entry.get("outcome") == "fired"]
        assert len(fired) == len(set(fired)), f"DTS_SEED={seed}"
