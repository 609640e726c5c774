"""The examples in docs/reference/messages.md are messages that dts reads."""

import json
import re

import pytest

from common.domain.messages import Heartbeat, LogUpdate, StatusUpdate, decode_control_message
from stage2_zk.scheduler.live_agents import _candidate_from_registration
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

EXAMPLES = dict(
    re.findall(
        r"<!-- example: (\w+) -->\n```json\n(.*?)```", (ROOT / "docs/reference/messages.md").read_text(), re.DOTALL
    )
)
READ_BY = {
    "order": decode_control_message,
    "report": StatusUpdate.decode,
    "log": LogUpdate.decode,
    "heartbeat": Heartbeat.decode,
}


@pytest.mark.parametrize("name", READ_BY)
def test_an_example_has_the_fields_that_dts_sends(name: str) -> None:
    sent = json.loads(READ_BY[name](EXAMPLES[name].encode()).encode())
    shown = json.loads(EXAMPLES[name])
    assert shown.keys() == sent.keys()
    assert {key: value for key, value in shown.items() if key != "updates"} == {
        key: value for key, value in sent.items() if key != "updates"
    }


def test_a_scheduler_accepts_the_registration() -> None:
    assert _candidate_from_registration("agent-1", json.loads(EXAMPLES["registration"])).slots == 1
