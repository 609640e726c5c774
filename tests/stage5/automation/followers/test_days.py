"""A follower that gets no day from its leader, and counts its own in UTC, is refused. A stored one is warned."""

import json
import re
from typing import Any

import pytest
import yaml

from stage5_ops.automation.jobs.follower_days import day_mistakes
from stage5_ops.automation.jobs.model import Job
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows import nesting
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.support.mistakes import by_older_release

pytestmark = pytest.mark.long

office = nesting.office
DAY = {"day": {"type": "date", "default": "yesterday"}}
LOAD: dict[str, Any] = {"task": PLAIN, "params": DAY, "schedule": {"cron": "40 1 * * *", "timezone": "Asia/Shanghai"}}
LOAD["repair"] = "last"
MAIL: dict[str, Any] = {"task": PLAIN, "params": DAY, "after": {"job": "load"}}
NIGHT = "2026-03-09T17:40:00.000Z"
"""01:40 on 10 March in Shanghai."""


def follow(office: Nesting, end: str) -> tuple[str, list[str]]:
    """Let a run of `load` end at this time. Returns the day and the warnings of the run of `mail`."""
    status, answer = office.call("ann", "POST", "jobs/load/runs", {"params": {"day": "2026-03-09"}})
    if status == 409:
        office.do("ann", "POST", "open-work/again", jobId="load", workId=answer["workId"])
    office.finish(answer.get("taskId") or office.start("load", day="2026-03-09"))
    for member, note in office.store.redis.hgetall("after:ends").items():
        office.store.redis.hset("after:ends", member, json.dumps(json.loads(note) | {"at": end}))
    office.settle()
    run = office.get("jobs/mail/runs")["runs"][0]
    shown = office.get(f"tasks/{run['taskId']}") if run.get("taskId") else run
    return run["params"]["day"], [warning["message"] for warning in shown.get("warnings", ())]


@pytest.mark.parametrize("work", [{}, {"task": None, "workflow": {"tasks": {"send": PLAIN}}}], ids=["task", "workflow"])
def test_the_day_is_kept_with_a_warning_whose_advice_works(office: Nesting, work: dict[str, Any]) -> None:
    office.put("ann", "jobs/load", **LOAD)
    with by_older_release():
        (stored,) = office.put("ann", "jobs/mail", **MAIL | work)["warnings"]

    day, (warning,) = follow(office, NIGHT)
    assert day == "2026-03-08"
    assert "For the job load in Asia/Shanghai, that is 2026-03-09. Write `day: {from: day}`" in warning
    assert follow(office, "2026-03-10T04:00:00.000Z") == ("2026-03-09", [])

    passed, _, kept = map(yaml.safe_load, re.findall("`(.+?)`", stored))
    for change, expected in (({"after": {"job": "load", "params": passed}}, "2026-03-09"), (kept, "2026-03-08")):
        assert not office.put("ann", "jobs/mail", **MAIL | work | change).get("warnings")
        assert follow(office, NIGHT) == (expected, [])


def test_apply_and_the_copy_of_a_follower_refuse_it(office: Nesting) -> None:
    jobs = (MAIL | {"jobId": "mail"}, LOAD | {"jobId": "load"})
    status, answer = office.apply("ann", *jobs)
    assert status == 422
    assert "day: {from: day}" in str(answer)

    with by_older_release():
        office.apply("ann", *jobs)
    page = office.browser("ann").get("/new-job?from=mail").text
    assert "day: {from: day}" in page
    assert "The copy follows the same job as soon as you create it" in page


@pytest.mark.parametrize(
    ("change", "advice"),
    [
        ({"params": {"on": {"type": "date"}}, "after": {"job": "load", "params": {"on": "today"}}}, "on: {from: day}"),
        ({"params": {"days": {"type": "list", "of": "date", "default": ["today"]}}}, "timezone: Asia/Shanghai"),
        ({"after": {"job": "middle"}}, "timezone: Asia/Shanghai"),
        ({"after": {"job": "middle"}, "timezone": "Asia/Shanghai"}, ""),
        ({"after": {"job": "utc"}}, ""),
        ({"params": {"day": {"type": "text", "default": "today"}}}, ""),
    ],
)
def test_each_way_to_count_in_utc_gets_its_advice(change: dict[str, Any], advice: str) -> None:
    others: dict[str, Any] = {"load": LOAD, "middle": {"after": {"job": "load"}}, "utc": {"params": DAY}}

    mistakes = day_mistakes(Job.of(MAIL | change), others.get)

    assert "".join(mistake.why.split("`")[1] for mistake in mistakes) == advice


def test_a_follower_takes_the_day_of_a_leader_whose_days_count(office: Nesting) -> None:
    office.put("ann", "jobs/load", **LOAD | {"repair": "all"})
    assert not office.put("ann", "jobs/mail", **MAIL).get("warnings")
    assert follow(office, NIGHT) == ("2026-03-09", [])
