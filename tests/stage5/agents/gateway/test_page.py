"""stage5_ops/agents/gateway/README.md agrees with the code."""

import json
import re
from typing import Any

import pytest

from common.features.upgrades.agents import STORED_BY_AGENT, STRICT_HTTP, fields_lacking
from common.features.upgrades.versions import GUESTS
from stage5_ops.agents.gateway.api.limits import LANES
from stage5_ops.base.agent_api.calls import CALLS
from stage5_ops.base.agent_api.errors import ERRORS
from stage5_ops.base.agent_api.protocol import JOIN, Call, SharedNeeds
from tests.stage5.agents.gateway.rig import INFO, Rig
from tests.support.doc_pages import ROOT

PAGE = (ROOT / "stage5_ops/agents/gateway/README.md").read_text()
EXAMPLES = dict(re.findall(r"<!-- example: (.+?) -->\n```json\n(.*?)```", PAGE, re.DOTALL))


@pytest.mark.parametrize("call", [JOIN, *CALLS.values()], ids=lambda call: call.name)
def test_the_examples_are_valid_and_show_every_field(call: Call[Any, Any]) -> None:
    for model, example in ((call.request, f"{call.name} request"), (call.answer, f"{call.name} answer")):
        assert json.loads(model.model_validate_json(EXAMPLES[example]).encode()) == json.loads(EXAMPLES[example])


def test_the_example_of_results_that_come_with_a_start_shows_every_field() -> None:
    assert json.loads(SharedNeeds.model_validate_json(EXAMPLES["needed"]).encode()) == json.loads(EXAMPLES["needed"])


def test_the_examples_of_a_task_and_an_error_are_what_the_server_sends(rig: Rig) -> None:
    agent = rig.agent("db1")
    (grant,) = agent.ask("start", attempts=[agent.assigned("a")])["grants"]
    advice = (
        'add the field to the task in the example "start answer" in stage5_ops/agents/gateway/README.md or, '
        "if agents don't need it, to FOR_THE_SERVER in stage5_ops/base/agent_api/conversion.py, "
        'and declare it with read_by="servers"'
    )
    assert grant["task"].keys() == json.loads(EXAMPLES["start answer"])["grants"][0]["task"].keys(), advice
    problem = json.loads(EXAMPLES["problem"])
    assert agent.refused("lease", info=INFO | {"slots": 10**6}) == f"{problem['code']}: {problem['detail']}"


def test_the_tables_have_every_error_limit_and_feature() -> None:
    errors = re.findall(r"^\| `([A-Z_]+)` \| (\d{3}) \|", PAGE, re.MULTILINE)
    assert errors == [(code, str(status)) for code, (status, _) in ERRORS.items()]
    limits = re.findall(r"` \| (\d) \| ([\d,]+) \|$", PAGE, re.MULTILINE)
    assert limits == [(str(lane.at_once), f"{lane.rate:,}") for lane in LANES]
    cells = re.findall(r"^\| (`.*?`) \|", PAGE.partition("## Versions")[2], re.MULTILINE)
    features = fields_lacking({"fields": "", "joined": "1"}) - STORED_BY_AGENT | {GUESTS, STRICT_HTTP, "progress"}
    advice = 'add the field to the table under "Versions" in stage5_ops/agents/gateway/README.md'
    assert set(re.findall(r"`(.+?)`", " ".join(cells))) == features, advice
