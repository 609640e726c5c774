"""What a run from a step runs, reuses and waives."""

import pytest

from stage5_ops.automation.jobs.flows.run_variables import add_run_variables
from tests.stage5.access.trust.office import HOURLY, PLAIN
from tests.stage5.automation.jobs.flows.nesting import RETURNS
from tests.stage5.automation.reruns.conftest import ETL, Pipelines

pytestmark = pytest.mark.long


def test_the_newest_revision_runs_from_a_step_and_the_old_run_stays(office: Pipelines) -> None:
    old = office.ended(ETL)
    before = office.get(f"workflows/{old}")
    office.flow("etl", ETL | {"convert": ETL["convert"] | {"content": "./mended"}})
    assert office.plan(old, "convert")["warnings"] == []

    new = office.again(old, "convert")

    assert office.play(new) == ["convert", "load"]
    convert = office.now(f"{new}.convert")
    assert (convert["content"], convert["env"]) == ("./mended", {"PARAM_ROWS": "7"})
    assert office.get(f"workflows/{new}")["job"]["rerunOf"]["reused"] == ["extract"]
    assert office.get(f"workflows/{old}") == before
    third = office.again(new, "load")
    assert office.play(third) == ["load"]
    assert office.error(f"{third}.extract") == "reused from etl#1"
    assert office.error(f"{third}.convert") == "reused from etl#2"


def test_a_waived_step_is_a_warning_with_a_name_also_in_the_next_rerun(office: Pipelines) -> None:
    run = office.ended(ETL | {"alarm": {"needs": ["convert"], "when": "failure"}}, "convert")
    for who in ("ann", "bob"):
        run = office.again(run, "load", who=who)
        assert office.play(run) == ["load"]
        found = office.get(f"workflows/{run}")
        (warning,) = found["warnings"]
        assert (found["status"], warning["kind"]) == ("SUCCESS", "waived")
        assert f"{who} has waived it" in warning["message"]


def test_shards_items_skips_and_allowed_failures_end_as_before(office: Pipelines) -> None:
    office.put("root", "jobs/single", task=RETURNS)
    sources = {
        "parts": RETURNS | {"shards": 2},
        "items": RETURNS | {"forEach": [1, 2, 3]},
        "never": RETURNS | {"onlyIf": False},
        "flaky": RETURNS | {"allowFailure": True},
        "named": {"job": "single"},
    }
    total = {"params": {name: {"task": name, "default": 0} for name in sources}}
    old = office.ended(sources | {"total": total, "tidy": {"needs": ["total"], "when": "always"}}, "flaky")
    assert "tidy ran in etl#1" in office.plan(old, "total")["warnings"][0]

    new = office.again(old, "total")

    assert office.play(new) == ["total", "tidy"]
    assert office.now(f"{new}.total")["env"] == office.now(f"{old}.total")["env"]
    assert [warning["kind"] for warning in office.get(f"workflows/{new}")["warnings"]] == ["allowed-failure"]
    assert len(office.runs_of("single")) == 1


@pytest.mark.usefixtures("midday")
def test_the_scheduled_time_reaches_child_runs_whose_values_can_be_reused(office: Pipelines) -> None:
    office.flow("inner", {"a": RETURNS})
    steps = {"first": {}, "go": {"job": "inner", "needs": ["first"]}, "last": {"params": {"n": {"task": "go"}}}}
    office.flow("etl", steps, schedule=HOURLY, params={"day": {"type": "date", "default": "yesterday"}})
    old = office.fires("etl")
    office.play(old, "first")
    env = office.now(f"{old}.first")["env"]

    new = office.again(old, "go")

    (child,) = office.runs_of("inner")
    assert office.now(f"{child}.a")["env"] == {"TASK_SCHEDULED_AT": env["TASK_SCHEDULED_AT"]}
    office.play(child)
    office.play(new)
    _, refusal = office.call("ann", "POST", f"workflows/{new}/reruns", {"steps": ["last"]})
    office.do("ann", "POST", "open-work/again", jobId="etl", workId=refusal["workId"])
    third = office.again(new, "last")
    assert office.now(f"{third}.last")["env"] == env | {"PARAM_N": '{"a":7}'}


def test_a_double_click_starts_one_run_and_its_followers_are_announced(office: Pipelines) -> None:
    old = office.ended(ETL)
    office.put("root", "jobs/pay", task=PLAIN, after={"job": "etl"})
    assert office.plan(old, "load")["followers"] == ["pay"]

    new = office.again(old, "load", requestId="click")

    assert "etl#2 is already doing the work" in office.why_not(old, "load")
    office.play(new)
    assert office.again(old, "load", requestId="click") == new
    assert len(office.runs_of("pay")) == 1
    assert "etl#2 has done this work" in office.plan(old, "load")["warnings"][-1]


def test_it_waits_for_its_turn_and_does_not_repeat_a_retry_that_came_first(office: Pipelines) -> None:
    old = office.ended(ETL, "convert", oneAtATime=True)
    other = office.start("etl")
    new = office.again(old, "load")
    assert office.play(new) == []

    office.post("ann", f"workflows/{old}/retry")
    office.play(other)

    assert office.play(old) == ["convert", "load"]
    assert office.play(new) == []
    assert "convert was retried in etl#1" in office.error(f"{new}.convert")


@pytest.mark.usefixtures("midday")
def test_its_success_does_the_open_work_of_the_scheduled_time(office: Pipelines) -> None:
    office.flow("etl", ETL | {"load": ETL["load"] | {"content": "./load $TASK_SCHEDULED_AT"}}, schedule=HOURLY)
    old = office.fires("etl")
    office.play(old, "load")
    failed = office.again(old, "convert")
    office.play(failed, "load")
    # A repair must continue the newer run, whose steps may have got further.
    assert failed in str(office.get("open-work"))
    office.play(office.again(old, "convert"))
    assert office.get("open-work")["total"] == 0


@pytest.mark.usefixtures("midday")
def test_only_a_real_change_of_a_scheduled_step_is_a_warning(office: Pipelines) -> None:
    office.flow("etl", ETL, schedule=HOURLY, params={"day": {"type": "date", "default": "today"}})
    old = office.fires("etl")
    office.play(old)
    assert office.plan(old, "load")["warnings"] == []
    office.flow("etl", ETL | {"extract": RETURNS | {"content": "./new"}}, params={"day": {"type": "date"}})
    assert office.plan(old, "load")["warnings"][0] == "extract was changed since etl#1, but its old result is reused"


def test_the_rerun_of_a_follower_knows_the_run_that_it_follows(office: Pipelines) -> None:
    office.put("root", "jobs/fetch", task=PLAIN)
    office.flow("etl", ETL, after={"job": "fetch"})
    office.finish(office.start("fetch"))
    (old,) = office.runs_of("etl")
    office.play(old)
    grant = {"taskId": "load", "workflow": office.again(old, "load")}
    add_run_variables(office.store, "", [grant])
    assert '"TASK_AFTER_RUN":"fetch#1"' in grant["runVariables"]
