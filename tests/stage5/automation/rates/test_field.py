"""The field `rates`, and who may run a task that has it."""

import pytest

from common.clock import SystemClock
from common.domain.errors import DtsError
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from common.features.stage5.fields import WAIT
from common.features.upgrades.agents import fields_lacking, fields_used
from common.features.upgrades.versions import FEATURES, FIELDS, RATES, STAGE_5_FEATURES
from common.service.store_service import StoreService
from common.store.codec import decode_task, encode_submission
from stage5_ops.system.pages.fields import form_values, submission_of
from tests.stage5.automation.rates.paced import BOOT, Paced

pytestmark = pytest.mark.long


@pytest.mark.parametrize("rate", [10, "10", "0/s", "-1/s", "1.5/s", "10/min", "10/w", "1/5m", "1/s\n", "", None])
def test_a_wrong_rate_is_refused_with_an_example(rate: object) -> None:
    with pytest.raises(DtsError, match=r"rates\.bank.*like 10/m"):
        Submission.of(content="true", rates={"bank": rate})


def test_a_key_is_stored_with_its_project_and_shown_without_it() -> None:
    flat = encode_submission(Submission.of(content="true", rates={"bank": "1/s"}, project="shop"))
    fields = dict(zip(flat[::2], flat[1::2], strict=True))
    assert fields["rates"] == '{"shop=bank":"1/s"}'
    state = {"taskId": "t", "status": "PENDING", "attempt": "0", "createdAt": "", "updatedAt": ""}
    assert decode_task(fields | state).spec.rates == {"bank": "1/s"}


def test_the_form_of_the_console_keeps_rates() -> None:
    task = {"content": "true", "rates": {"bank": "10/m", "mail": "1/s"}}
    form = form_values(task)
    assert form["rates"] == "bank:10/m, mail:1/s"
    assert submission_of(form, "") == (Submission.of(**task), {})


def test_all_agents_of_stage_5_get_such_a_task_and_no_others() -> None:
    assert RATES in fields_used(Submission.of(content="true", rates={"bank": "1/s"}))
    assert RATES in fields_lacking({"fields": ",".join(FIELDS)})
    assert RATES not in fields_lacking({"fields": WAIT})
    assert RATES not in fields_lacking({"fields": "", "joined": "1"})


def test_the_agent_of_stage_1_does_not_claim_it(paced: Paced) -> None:
    paced.submit(rates={"bank": "1/s"})
    assert paced.store.claim("a1", BOOT, 1) == []


def test_it_is_refused_while_a_task_manager_has_a_gate_without_rates(paced: Paced) -> None:
    paced.store.announce("manager old", {*FEATURES, *STAGE_5_FEATURES} - {RATES}, 60)
    service = StoreService(paced.store, IdGenerator(SystemClock()))
    with pytest.raises(DtsError, match=r"rates.*manager old"):
        service.submit_all([Submission.of(content="true", rates={"bank": "1/s"})], "ann")
