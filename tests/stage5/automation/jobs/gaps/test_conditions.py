"""A condition holds, skips its step with the value that it found, or fails it."""

from typing import Any

import pytest

from common.domain.status import Status
from stage5_ops.console.translation import in_language
from tests.stage5.automation.jobs.flows.nesting import RETURNS
from tests.stage5.automation.jobs.flows.stepped import Flows

pytestmark = pytest.mark.long


def statuses(flows: Flows, *pairs: tuple[Any, Any]) -> set[Status]:
    steps = {f"c{at}": {"onlyIf": {"task": "a", "at": f"/{at}", "equals": pair[1]}} for at, pair in enumerate(pairs)}
    flows.submit({"a": RETURNS, **steps})
    flows.finish("w.a", [value for value, _ in pairs])
    return {flows.task(f"w.{name}").status for name in steps}


def test_values_that_differ_only_in_their_type_fail_the_step(flows: Flows) -> None:
    numbers = ("200", 200), (200, "200"), ("     3", 3), ("000", 0), (1.1, "1.10"), ("5e-05", 0.00005)
    booleans = (True, "yes"), ("True", True), ("false\r", False), (1, True), (False, 0), ("1", True), (False, "OFF")
    assert statuses(flows, *numbers, *booleans, (["a"], "a"), ({}, "a")) == {Status.FAILED}
    assert 'the value is "200" (text), but `equals` is 200 (number)' in flows.error("w.c0")


def test_white_space_around_a_text_does_not_count(flows: Flows) -> None:
    texts = [(text, "yes") for text in ("yes ", "yes\r", "\tyes\n", "yes\xa0")]
    assert statuses(flows, *texts, (" ", " "), (200.0, 200)) == {Status.PENDING}


def test_a_skip_says_which_value_it_found(flows: Flows) -> None:
    pairs = ("Yes", "yes"), ("\x1b[0myes\u200b", "yes"), (None, 0), ("timeout", 200), ("x" * 999, "x")
    assert statuses(flows, *pairs) == {Status.CANCELLED}
    found = [flows.error(f"w.c{at}").partition("the value is ")[2] for at in range(5)]
    assert found == ['"Yes"', r'"\u001b[0myes\u200b"', "null", '"timeout"', f'"{"x" * 59}...']
    (run,) = filter(None, flows.store.workflows(["w"]))
    assert in_language(flows.store.members(run)[1].error, "zh-CN").endswith('实际的值是 "Yes"')


def test_a_skip_names_the_value_of_a_parameter(flows: Flows) -> None:
    flows.put_flow("ship", {"a": {"onlyIf": {"from": "to", "equals": "prod"}}}, to={"type": "text"})
    run = flows.run("ship", to="Prod")
    flows.settle()
    assert flows.error(f"{run}.a").endswith('the value is "Prod"')
