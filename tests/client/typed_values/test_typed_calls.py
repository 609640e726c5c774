"""Typed values in the test mode, and on a server."""

import json
from dataclasses import replace
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

from common.domain.result import success
from common.domain.task import TaskSpec
from common.features.upgrades.agents import fields_lacking, fields_used
from common.features.upgrades.versions import FIELDS, features_used
from dts_client import Client, TaskFailed, param, submittable
from dts_client.encoding import decode, encode
from dts_client.errors import InvalidTask
from dts_client.fields import task_document
from dts_tools.cli.views.task import task_details
from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.agents.secrets.results import ResultMasker
from tests.client.typed_values import orders
from tests.client.typed_values.orders import Mode, Order, Point, State
from tests.stage5.agents.joined.servers import Site

pytestmark = pytest.mark.long

ORDER = Order(UUID(int=7), Decimal("1.10"))
AT = datetime(2026, 10, 24, 12, tzinfo=ZoneInfo("Europe/Berlin"))
PAID = (Order(ORDER.id, Decimal("2.20"), State.PAID, [ORDER]), AT.replace(day=25))
FILES = {"root": Path(__file__).parents[3], "include": ["tests/client/typed_values/orders.py"]}
LIKE_A_MARK = {"$dts": "decimal", "value": "1"}


def check_calls(client: Client, **options: Any) -> None:
    task = submittable(client=client, **options)
    paid = task(orders.pay).submit(ORDER, at=AT)
    assert repr(paid.get(120)) == repr(PAID)
    assert client.result_of(paid.task_id, annotation=tuple[Order, datetime]) == PAID
    assert client.result_of(paid.task_id)[0]["total"] == Decimal("2.20")
    assert task(orders.same).submit(LIKE_A_MARK).get(120) == [LIKE_A_MARK]
    assert task(orders.same).submit(LIKE_A_MARK, [LIKE_A_MARK, b"a"]).get(120) == [LIKE_A_MARK, [LIKE_A_MARK, b"a"]]
    with pytest.raises(ValueError, match=r"succeeded; its returned value: .* Annotate its class"):
        task(orders.unannotated).submit(ORDER).get(120)
    with pytest.raises(TaskFailed, match=r"another class.* not retried"):
        task(orders.rush).submit(ORDER).get(120)
    points = (Point(1, Mode.DRY), Point(0, Mode.LIVE))
    assert repr(task(orders.point).submit(Mode.DRY).get(120)) == repr(points[0])
    assert task(orders.shown).submit(points).get(120) == repr(points)
    mapped: Any = task(orders.point).map(task(orders.modes).step())
    assert task(orders.shown).step(mapped).submit().get(120) == repr(points)
    price = client.wait(task(orders.price).submit().task_id, 120)
    assert price.result
    assert price.result.returned == {"$dts": "object", "value": {"cents": 1}}
    for order, kinds in (({"id": 7}, ["argument-type"]), (ORDER, [])):
        ended = client.run(orders.unannotated, args=[order], **options)
        assert [warning.kind for warning in ended.warnings] == kinds
    older = {"$dts": "object", "value": {"number": 7}}
    with pytest.raises(TaskFailed, match=r"rush can't get args\[0\]: Order has no field number"):
        client.result_of(client.submit(orders.rush, args=[older], encoded=[0], **options), 120)


@pytest.mark.usefixtures("dts_tasks")
def test_values_keep_their_types_in_the_test_mode() -> None:
    with Client() as client:
        check_calls(client)


@pytest.mark.parametrize("options", [{}, {"reuse": True}], ids=str)
def test_values_keep_their_types_on_a_server(site: Site, options: dict[str, Any]) -> None:
    with Client(site.url, token=site.server.token) as client:
        assert (
            client.result_of(
                client.submit(orders.loaded, args=[1, [2], {}], kwargs={"d": "time"}, files=FILES, **options), 120
            )
            == []
        )
        check_calls(client, files=FILES, **options)


def test_a_job_keeps_typed_arguments_and_the_value_of_a_command_is_never_decoded(site: Site) -> None:
    with Client(site.url, token=site.server.token) as client:
        client.put_job("typed-pay", task=submittable(files=FILES)(orders.pay).step(ORDER, at=AT))
        assert client.result_of(client.run_job("typed-pay"), 120, annotation=tuple[Order, datetime]) == PAID
        command = client.submit(f"echo '{json.dumps(LIKE_A_MARK)}' > $TASK_RETURN", returns="json")
        assert client.result_of(command, 120) == LIKE_A_MARK


@pytest.mark.parametrize("reuse", [False, True])
def test_a_function_gets_the_parameters_of_a_job_as_it_has_annotated_them(site: Site, reuse: bool) -> None:
    report = submittable(files=FILES, reuse=reuse)(orders.report)
    params = {"day": {"type": "date"}, "mode": {"choices": ["dry", "live"]}, "amount": {"type": "number"}}
    optional = {"type": "integer", "optional": True}
    given = {"day": AT.date(), "mode": Mode.DRY, "amount": Decimal("1.10")}
    with Client(site.url, token=site.server.token) as client:
        client.put_job(job := f"typed-{reuse}", params=params | {"n": optional}, task=report)
        assert client.result_of(client.run_job(job, given), 120) == [2026, True, "1.1", 50]
        assert client.result_of(client.call(report, AT.date(), "live", n=None), 120) == [2026, False, "0", None]
        with pytest.raises(InvalidTask, match="amount: would be rounded"):
            client.run_job(job, given | {"amount": Decimal("1.234567890123456789")})
        client.put_job(job, params=params, workflow=report.step(*map(param, params)))
        assert client.result_of(f"{client.run_job(job, given).run_id}.report", 120) == [2026, True, "1.1", 50]
        for name in ("n", "most"):
            client.put_job(job, params=params | {name: optional}, workflow=report.step(*map(param, [*params, name])))
            assert client.result_of(f"{client.run_job(job, given).run_id}.report", 120) == [2026, True, "1.1", 50]


@pytest.mark.usefixtures("dts_tasks")
def test_a_result_for_another_class_is_refused_with_both_names() -> None:
    price: Any = submittable(orders.price).step()
    with pytest.raises(InvalidTask, match="price returns Eur, but the annotation is Usd"):
        submittable(orders.charge).step(price)


def test_only_a_task_with_encoded_arguments_needs_new_processes() -> None:
    lacking = fields_lacking({"fields": ",".join(set(FIELDS) - {"encoded"})})
    for value, needed in ((LIKE_A_MARK, []), (AT, ["encoded"])):
        spec = TaskSpec.model_validate(task_document({"content": orders.same, "args": [value]}))
        assert sorted(fields_used(spec) & lacking) == features_used([], [spec]) == needed


@pytest.mark.parametrize("data", [b"\xffkey=first line of the key", b"the second line of it!"])
def test_a_secret_in_returned_bytes_is_masked(data: bytes) -> None:
    masker = ResultMasker(printed_forms(["first line of the key\nthe second line of it"]))
    masked = masker.result(replace(success(), returned_json=json.dumps(encode([data, b"public"]))))
    assert masked.returned == [{"$dts": "bytes", "value": "***"}, encode(b"public")]
    with pytest.raises(ValueError, match="a secret in it was masked"):
        decode(masked.returned)


def test_people_see_values_without_marks(client: Any) -> None:
    shown = dict(task_details(client.call(orders.pay, ORDER, at=AT), 0))
    assert "2026-10-24T12:00:00+02:00" in str(shown["kwargs"])
    assert "$dts" not in str(shown)
