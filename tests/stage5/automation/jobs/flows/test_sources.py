"""A parameter gets the same value from every source."""

import json
from random import Random
from typing import Any

import pytest

from common.features.stage5.jobs.parameter_values import typed_value
from dts_client.param_texts import as_text
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage5_ops.automation.jobs.hook import Hook
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.webhooks.delivery import Delivery
from stage5_ops.automation.webhooks.payload import Payload
from tests.stage5.access.trust.office import PLAIN
from tests.stage5.automation.jobs.flows import nesting
from tests.stage5.automation.jobs.flows.nesting import RETURNS, Nesting

pytestmark = pytest.mark.long

office = nesting.office
KINDS = ("text", "integer", "number", "date", "choice", "boolean")
REFUSED = "refused"


def scalar(random: Random, kind: str) -> tuple[Any, Any]:
    """Return a value, and one way in which a program writes it."""
    number, flag = random.randrange(10**9), random.random() < 0.5
    fraction, day = (number + 0.5) / 10 ** random.randrange(20), f"2027-01-{random.randint(10, 31)}"
    ways: dict[str, list[Any]] = {
        "text": [str(number), number, f"\ufeff{number}\r"],
        "integer": [number, float(number), f"  {number}", f"+{number}\r"],
        "number": [fraction, repr(fraction), f"{fraction:.17E} "],
        "date": [day, f"{day}\r", f"\ufeff{day} "],
        "choice": ["16", 16, " 16\r"],
        "boolean": [flag, str(flag), "yes\r" if flag else "OFF "],
    }
    return ways[kind][0], random.choice(ways[kind][1:])


def from_all_sources(office: Nesting, params: dict[str, Any], given: dict[str, Any]) -> dict[str, Any]:
    """Return for each source the parameters of the run that it starts."""
    returned = {name: {"task": "give", "at": f"/0/{name}"} for name in params}
    of_item = {name: {"from": "item", "at": f"/{name}"} for name in params}
    office.put("root", "jobs/take", task=PLAIN, params=params)
    office.flow("child", {"a": {}}, params=params)
    steps: dict[str, dict[str, Any]] = {
        "give": RETURNS,
        "step": {"job": "take", "params": returned},
        "item": {"job": "take", "params": of_item, "forEach": {"task": "give"}},
        "child": {"job": "child", "params": returned},
    }
    office.flow("flow", steps)
    office.put("root", "jobs/give", task=RETURNS)
    office.put("root", "jobs/follower", task=PLAIN, params=params, after={"job": "give", "params": returned})
    office.finish(office.start("give"), [given])
    office.finish(f"{(run := office.start('flow'))}.give", [given])
    tasks = {"step": f"{run}.step", "item": f"{run}.item.0", "child": "".join(office.runs_of("child")) + ".a"}
    tasks["follower"] = "".join(office.runs_of("follower"))

    texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in given.items()}
    hook = Hook(secret="key", params={name: f"/{name}" for name in params})
    models = {name: Parameter.model_validate(rules) for name, rules in params.items()}
    for source, values in {
        "REST": given,
        "-p": {name: typed_value(params[name], text) for name, text in texts.items()},
        "hook": Payload(Delivery("github", json.dumps(given).encode())).params(hook, models),
    }.items():
        tasks[source] = office.call("ann", "POST", "jobs/take/runs", {"params": values})[1].get("taskId", "")
    form: dict[str, Any] = {f"param-{name}": text for name, text in texts.items()}
    sent = office.browser("ann").post("/jobs/take/run", revision="1", confirmed="yes", **form)
    tasks["form"] = sent.headers.get("Location", "").rpartition("/")[2]
    return {
        source: office.get(f"tasks/{task}")["job"]["params"] if office.runs(task) else REFUSED
        for source, task in tasks.items()
    }


def violations(office: Nesting) -> list[str]:
    office.settle()
    report = check_all_histories((office.store.redis, office.store.keys), CheckSettings(0), RecordPaths())
    return [found.seen for outcome in report.outcomes for found in outcome.violations]


@pytest.mark.parametrize("seed", range(5))
def test_all_sources_agree_on_random_values(office: Nesting, seed: int) -> None:
    random = Random(seed)
    params: dict[str, Any] = {}
    given, meant = {}, {}
    for name in (f"p{number}" for number in range(40)):
        kind = random.choice(KINDS)
        params[name] = {"type": kind, "choices": ["16", "17"]} if kind == "choice" else {"type": kind}
        meant[name], given[name] = scalar(random, kind)
        if kind in KINDS[:4] and random.random() < 0.6:
            values, written = zip(*(scalar(random, kind) for _ in range(random.randint(1, 4))), strict=True)
            lines = random.choice(["\n", "\r\n", "\r", "\n  \n"]).join(map(str, written))
            params[name], meant[name] = {"type": "list", "of": kind}, list(values)
            given[name] = random.choice([list(written), json.dumps(written), lines, f"{lines}\r"])
    for source, found in from_all_sources(office, params, given).items():
        assert json.dumps(found, sort_keys=True) == json.dumps(meant, sort_keys=True), source
    assert violations(office) == []


@pytest.mark.parametrize(
    ("kind", "value"), [("integer", "010"), ("integer", "1.000"), ("number", "1,5"), ("boolean", 1), ("text", -1)]
)
def test_all_sources_refuse_what_is_unclear_or_not_allowed(office: Nesting, kind: str, value: Any) -> None:
    assert set(from_all_sources(office, {"x": {"type": kind}}, {"x": value}).values()) == {REFUSED}


def test_lines_are_items_for_an_integer_and_the_checker_finds_another_value(office: Nesting) -> None:
    office.put("root", "jobs/take", task=PLAIN, params={"item": {"type": "integer"}})
    office.flow("flow", {"seq": {"returns": "lines"}, "each": {"job": "take", "forEach": {"task": "seq"}}})
    office.finish(f"{(run := office.start('flow'))}.seq", ["1", " 2"])
    for number in range(2):
        office.finish(f"{run}.each.{number}")
        assert office.get(f"tasks/{run}.each.{number}")["job"]["params"] == {"item": number + 1}
    assert violations(office) == []
    office.store.redis.hset(f"task:{run}.seq", "returned", '["1"," 3"]')
    assert "item 1 is not from its list" in "".join(violations(office))


def test_a_program_is_refused_where_its_value_might_be_misread(office: Nesting) -> None:
    office.put("root", "jobs/take", task=PLAIN, params={"version": {}, "tags": {"type": "list"}})
    why = office.refused("ann", "POST", "jobs/take/runs", params={"version": 1.10, "tags": "a,b"})
    assert ("not 1.1; put it in quotes" in why, "not 'a,b'" in why) == (True, True)


def test_a_variable_has_plain_decimals_and_the_checker_accepts_those_of_older_runs(office: Nesting) -> None:
    assert [*map(as_text, (-1.5e-7, 1e16, 2.0))] == ["-0.00000015", "10000000000000000", "2.0"]
    steps = {"a": RETURNS, "b": {"params": {"y": {"task": "a"}, "z": {"from": "x"}}}}
    office.flow("flow", steps, params={"x": {"type": "number"}})
    office.finish(f"{(run := office.start('flow', x=0.00005))}.a", 0.00005)
    office.finish(f"{run}.b")
    env = office.backend.task(f"{run}.b").spec.env
    assert env == dict.fromkeys(("PARAM_X", "PARAM_Y", "PARAM_Z"), "0.00005")
    assert violations(office) == []
    office.store.redis.hset(f"task:{run}.b", "env", json.dumps(dict.fromkeys(env, "5e-05")))
    assert violations(office) == []


def test_the_api_and_the_forms_of_the_console_show_warnings(office: Nesting) -> None:
    content, browser = "docker run report", office.browser("ann")
    assert "container" in office.do("ann", "POST", "workflows", tasks={"a": {"content": content}})["warnings"][0]
    task = browser.followed(browser.post("/tasks/new", content=content))
    schedule = browser.followed(
        browser.post("/schedules/new", content=content, scheduleId="s", repeat="every", every="1h")
    )
    assert ("ignore[container]" in task.text, "ignore[container]" in schedule.text) == (True, True)
