"""Constants reach a command in the same way as the values of other steps."""

import pytest

from tests.stage5.automation.jobs.flows.stepped import Flows

pytestmark = pytest.mark.long


def test_a_constant_list_is_also_a_file(flows: Flows) -> None:
    flows.submit({"a": {"content": "date", "params": {"sizes": [1, 2], "unit": "kg"}}})
    flows.settle()
    spec = flows.task("w.a").spec
    assert (spec.env, spec.kwargs) == ({"PARAM_SIZES": "[1,2]", "PARAM_UNIT": "kg"}, {"sizes": [1, 2]})
