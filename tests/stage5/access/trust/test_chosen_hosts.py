"""A job from before the rule about hosts sends its secret only to its default host."""

from typing import Any
from unittest.mock import patch

import pytest

from stage5_ops.automation.jobs.chosen_hosts import ChosenHosts
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from tests.stage5.access.trust.office import HOURLY, KEY, PLAIN, Office
from tests.stage5.automation.webhooks.conftest import SECRET, github
from tests.support.mistakes import by_older_release

pytestmark = pytest.mark.long

CALL = {"http": {"url": "https://$PARAM_HOST/settle", "headers": {"Authorization": "$KEY"}}, "secrets": {"KEY": "key"}}
REFUSED = "the parameter host chooses who gets the secret key"
OURS, THEIRS = "eu.billing.example", "ann.example"


def store(office: Office, job: str = "ship", **fields: Any) -> None:
    with by_older_release():
        work = {} if "workflow" in fields else {"task": CALL}
        office.put("root", f"jobs/{job}", params={"host": {"default": OURS}}, **work, **fields)


def settle(office: Office) -> list[str]:
    """Let steps get their values and followers start. Returns the tasks that are ready."""
    for key in office.store.redis.scan_iter("*after*", _type="zset"):
        office.store.redis.zadd(key, dict.fromkeys(office.store.redis.zrange(key, 0, -1), 0))
    Followers(office.store, "m1").step()
    for _ in range(3):
        office.backend.ready()
        StepResolver(office.store, "m1", create_kinds(office.store, "m1")).resolve_due()
    return office.backend.ready()


def test_a_starter_can_use_the_default_but_no_other_host(office: Office) -> None:
    store(office)
    assert REFUSED in office.refused("ann", "POST", "jobs/ship/runs", params={"host": THEIRS})
    assert office.given(office.start("ship")).secrets == KEY
    assert office.given(office.start("ship", host=OURS)).secrets == KEY


def test_a_schedule_cannot_choose_the_host(office: Office) -> None:
    store(office)
    office.put("root", "schedules/ours", job="ship", params={"host": OURS}, **HOURLY)
    office.put("ann", "schedules/theirs", job="ship", params={"host": THEIRS}, **HOURLY)
    ours, theirs = office.fires("ours"), office.fires("theirs")

    assert office.given(ours, fails=True).secrets == KEY
    assert office.runs(theirs) is None
    assert REFUSED in office.error(theirs)
    assert REFUSED in office.refused("ann", "POST", f"tasks/{theirs}/retry")
    office.do("ann", "POST", f"tasks/{ours}/retry")
    assert office.given(ours).secrets == KEY


def test_a_literal_password_goes_only_to_the_default_host(office: Office) -> None:
    call = {"http": {"url": "https://$PARAM_HOST/settle", "headers": {"Authorization": "Bearer hunter2"}}}
    with by_older_release():
        office.put("root", "jobs/ship", params={"host": {"default": OURS}}, task=call)
    assert "chooses who gets" in office.refused("ann", "POST", "jobs/ship/runs", params={"host": THEIRS})
    assert office.runs(office.start("ship"))

    office.put("root", "schedules/theirs", job="ship", params={"host": THEIRS}, **HOURLY)
    theirs = office.fires("theirs")
    assert office.runs(theirs) is None
    assert "chooses who gets" in office.error(theirs)


def test_a_webhook_cannot_choose_the_host(office: Office) -> None:
    office.put("root", "secrets/hook", value=SECRET, jobs=["ship"])
    store(office, hook={"secret": "hook", "params": {"host": "/host"}})
    body = f'{{"host": "{THEIRS}"}}'.encode()
    answer = office.api.app.test_client().post("/api/v1/hooks/ship", data=body, headers=github(body))
    assert 400 <= answer.status_code < 500
    assert office.get("jobs/ship/runs")["runs"] == []


def test_a_step_gets_only_the_default_host(office: Office) -> None:
    store(office)
    step = {"job": "ship", "params": {"host": {"from": "to"}}}
    office.put("root", "jobs/outer", params={"to": {"default": OURS}}, workflow={"tasks": {"a": step}})
    own = {"a": {"job": "ship", "params": {"host": THEIRS}}}

    assert REFUSED in office.refused("ann", "POST", "workflows", tasks=own)
    assert REFUSED in office.refused("ann", "POST", "jobs/outer/runs", params={"to": THEIRS})
    assert office.given(f"{office.start('outer')}.a").secrets == KEY


@pytest.mark.parametrize(("host", "gets"), [(OURS, True), (THEIRS, False)])
def test_the_item_of_a_step_is_checked_when_it_starts(office: Office, host: str, gets: bool) -> None:
    store(office)
    step = {"job": "ship", "forEach": [host], "params": {"host": {"from": "item"}}}
    office.put("ann", "jobs/outer", workflow={"tasks": {"a": step}})
    office.start("outer")
    (item,) = settle(office)
    assert bool(office.runs(item)) == gets
    assert (REFUSED in office.error(item)) != gets


def test_a_workflow_of_calls_is_checked_also_as_a_child_run(office: Office) -> None:
    store(office, "release", workflow={"tasks": {"call": CALL}})
    assert REFUSED in office.refused("ann", "POST", "jobs/release/runs", params={"host": THEIRS})
    run = office.post("ann", "workflows", tasks={"a": {"job": "release", "params": {"host": THEIRS}}})
    assert settle(office) == []
    assert REFUSED in office.error(f"{run}.a")


@pytest.mark.parametrize("host", [OURS, THEIRS])
def test_a_follower_gets_only_the_default_host(office: Office, host: str) -> None:
    office.put("root", "jobs/build", params={"to": {"default": OURS}}, task=PLAIN)
    store(office, after={"job": "build", "params": {"host": {"from": "to"}}})
    office.given(office.start("build", to=host))
    assert [office.given(task).secrets for task in settle(office)] == ([KEY] if host == OURS else [])


def test_a_run_that_has_waited_since_before_the_rule_does_not_start(office: Office) -> None:
    store(office)
    with patch.object(ChosenHosts, "why_refused", return_value=""):
        run = office.start("ship", host=THEIRS)
    assert office.runs(run) is None
    assert REFUSED in office.error(run)
