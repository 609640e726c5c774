"""Schedules during failures of leaders and stores, and conflicting changes: no time is lost or repeated."""

import json

import pytest

from common.domain.status import Answer
from common.schedules.schedule import Schedule
from tests.schedules.conftest import HOURLY, Night


class Killed(BaseException):
    """The leader's process ends here."""


@pytest.mark.parametrize("point", ["due_schedules", "schedules", "act_on_schedules", "cancel_runs"])
@pytest.mark.parametrize("done", [False, True], ids=["before", "after"])
def test_a_leader_can_be_killed_anywhere_and_the_next_one_continues(
    night: Night, monkeypatch: pytest.MonkeyPatch, point: str, *, done: bool
) -> None:
    night.at("09:30")
    night.put(overlap="replace")
    night.all_due("10:00")
    real = getattr(night.store, point)

    def killed(*args: object, **more: object) -> None:
        if done:
            real(*args, **more)
        raise Killed

    night.at("11:00")
    monkeypatch.setattr(night.store, point, killed)
    # The old leader already knows this schedule. Another one has to read it first.
    night.elect(2)
    with pytest.raises(Killed):
        night.all_due()
    monkeypatch.setattr(night.store, point, real)
    night.elect(3)
    night.all_due()
    for _ in range(3):
        night.now += 3
        night.all_due()
    first, second = night.store.get_many(["job.20270301T100000Z", "job.20270301T110000Z"])
    assert first
    assert second
    assert (first.status, second.status) == ("CANCELLED", "PENDING")
    assert night.became() == {"fired": ["10:00", "11:00"]}


def test_a_change_between_the_scan_and_the_script_takes_precedence(night: Night) -> None:
    night.put()
    night.at("01:00")
    _, _, all_due = night.store.due_schedules("scheduler-1")
    night.leader._learn(all_due)
    act = night.leader._decided(all_due[0], night.now)
    night.put(cron="30 * * * *")
    assert night.store.act_on_schedules([act], "scheduler-1", 1)[0].answer is Answer.STALE_STATE
    night.all_due()
    assert night.became() == {}
    assert night.next() == "01:30"


@pytest.mark.parametrize(
    "spoilt", [{"task": {"content": ""}}, {"timezone": "Moon/Tranquility"}, {"cron": "x"}, {"newer": "field"}]
)
def test_an_invalid_schedule_is_reported_and_does_not_affect_others(night: Night, spoilt: dict[str, object]) -> None:
    night.put(catchUp="all", overlap="allow")
    night.desk.put_schedule("other", Schedule.of(HOURLY), "tester")
    key = night.store.keys.schedule("job")
    sound = str(night.redis.hget(key, "spec"))
    night.redis.hset(key, "spec", json.dumps(json.loads(sound) | spoilt))
    night.all_due("02:00")
    shown = night.desk.schedule("job")
    assert shown
    assert "can't be read" in str(shown["trouble"])
    assert night.store.get("other.20270301T020000Z")
    night.redis.hset(key, "spec", sound)
    night.elect(2)
    night.all_due("02:01")
    assert night.became() == {"fired": ["01:00", "02:00"]}
    assert (night.desk.schedule("job") or {})["trouble"] is None


@pytest.mark.long
def test_many_schedules_that_are_due_at_once_are_all_fired(night: Night) -> None:
    names = [f"job-{number}" for number in range(450)]
    for name in names:
        night.desk.put_schedule(name, Schedule.of(HOURLY), "tester")
    night.all_due("01:00")
    assert all(night.store.get_many([f"{name}.20270301T010000Z" for name in names]))


def test_the_last_change_wins_unless_it_names_an_outdated_revision(night: Night) -> None:
    night.put()
    seen = str((night.desk.schedule("job") or {})["revision"])
    mine = Schedule.of(HOURLY | {"timezone": "Europe/Berlin", "overlap": "queue"})
    assert night.desk.put_schedule("job", Schedule.of(HOURLY | {"jitter": 5}), "a").answer is Answer.OK
    assert night.desk.put_schedule("job", mine, "b", seen).answer is Answer.CONFLICT
    assert night.desk.put_schedule("job", mine, "b").answer is Answer.OK
    shown = night.desk.schedule("job")
    assert shown
    assert (shown["overlap"], shown["jitter"], shown["updatedBy"]) == ("queue", 0, "b")


def test_while_the_queue_is_full_a_run_waits(night: Night, monkeypatch: pytest.MonkeyPatch) -> None:
    night.put()
    monkeypatch.setattr(night.store, "_limits", night.store._limits.__class__(pending=0))
    night.at("01:00")
    night.leader.step()
    assert night.became() == {}
    monkeypatch.undo()


def test_a_run_is_missed_after_its_start_within(night: Night) -> None:
    night.put(catchUp="all", task={"content": "true", "startWithin": 5400})
    night.all_due("04:00")
    assert night.became() == {"missed": ["01:00-02:00"], "fired": ["03:00"]}
    task = night.store.get("job.20270301T030000Z")
    assert task
    assert task.expires_at == "2027-03-01T04:30:00.000Z"
