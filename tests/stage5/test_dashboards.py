"""The dashboards match their definitions, have Grafana's format, and query only existing metrics."""

import json
import re
from collections.abc import Iterator
from itertools import combinations
from typing import Any

import pytest
import yaml

from stage5_ops.monitoring.dashboards.definitions import BOARDS, text
from tests.stage5.metric_catalogue import all_metrics, missing_at_start
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

FOLDER = ROOT / "stage5_ops" / "monitoring" / "dashboards"
RECORDED = {
    rule["record"]
    for group in yaml.safe_load((FOLDER.parent / "rules.yml").read_text())["groups"]
    for rule in group["rules"]
}
BY_PROMETHEUS = {"up", "ALERTS"}
NAME = re.compile(r"\b(?:dts|process|python)[_:][\w:]*|\bup\b|\bALERTS\b")


def _board(name: str) -> dict[str, Any]:
    return dict(json.loads((FOLDER / f"{name}.json").read_text()))


@pytest.mark.parametrize("name", BOARDS)
def test_each_file_matches_its_definition(name: str) -> None:
    assert (FOLDER / f"{name}.json").read_text() == text(BOARDS[name]), (
        "python -m stage5_ops.monitoring.dashboards.definitions writes it again"
    )


def test_there_are_no_other_files() -> None:
    assert {path.stem for path in FOLDER.glob("*.json")} == set(BOARDS)


def test_dashboards_have_different_ids() -> None:
    for field in ("uid", "title"):
        assert len({_board(name)[field] for name in BOARDS}) == len(BOARDS)


@pytest.mark.parametrize("name", BOARDS)
def test_panels_have_unique_ids_and_do_not_overlap(name: str) -> None:
    panels = _board(name)["panels"]
    assert len({panel["id"] for panel in panels}) == len(panels)
    places = [panel["gridPos"] for panel in panels]
    assert all(place["x"] + place["w"] <= 24 for place in places)
    assert not [pair for pair in combinations(places, 2) if _overlap(*pair)]


@pytest.mark.parametrize("name", BOARDS)
def test_every_panel_uses_the_selected_data_source(name: str) -> None:
    board = _board(name)
    assert next(choice["type"] for choice in board["templating"]["list"]) == "datasource"
    pictures = [panel for panel in board["panels"] if panel["type"] != "row"]
    for panel in pictures:
        assert panel["title"]
        assert panel["targets"]
        for asked in (panel, *panel["targets"]):
            assert asked["datasource"] == {"type": "prometheus", "uid": "${datasource}"}
        letters = [target["refId"] for target in panel["targets"]]
        assert len(set(letters)) == len(letters)


@pytest.mark.parametrize("name", BOARDS)
def test_every_variable_in_a_query_can_be_selected(name: str) -> None:
    board = _board(name)
    choices = {f"${choice['name']}" for choice in board["templating"]["list"]} | {"$__rate_interval", "$__range"}
    assert {word for expr in _asked(board) for word in re.findall(r"\$\w+", expr)} <= choices


@pytest.mark.parametrize("name", BOARDS)
def test_every_metric_in_a_panel_exists(name: str) -> None:
    exported = {series for one in all_metrics() for series in one.series} | RECORDED | BY_PROMETHEUS
    asked = {word for expr in _asked(_board(name)) for word in NAME.findall(expr)}
    assert asked
    assert asked <= exported


def test_every_metric_in_a_rule_exists() -> None:
    exported = {series for one in all_metrics() for series in one.series} | RECORDED | BY_PROMETHEUS
    asked = {word for expr in _rule_queries() for word in NAME.findall(expr)}
    assert asked - exported == set()


def test_each_counter_starts_at_zero_or_its_queries_count_new_series() -> None:
    queries = [*_rule_queries(), *(expr for name in BOARDS for expr in _asked(_board(name)))]
    for counter in missing_at_start():
        for expr in queries:
            rates = re.findall(rf"(?:rate|increase)\(\s*{counter}", expr)
            assert len(rates) == expr.count(f"unless {counter}"), f"start {counter} at zero, for {expr}"


def test_the_provisioning_files_are_valid() -> None:
    folder = FOLDER / "provisioning"
    (source,) = yaml.safe_load((folder / "datasources.yaml").read_text())["datasources"]
    assert source["type"] == "prometheus"
    (provider,) = yaml.safe_load((folder / "dashboards.yaml").read_text())["providers"]
    assert provider["type"] == "file"


def _rule_queries() -> Iterator[str]:
    for file in ("rules.yml", "alerts.yml"):
        for group in yaml.safe_load((FOLDER.parent / file).read_text())["groups"]:
            yield from (rule["expr"] for rule in group["rules"])


def _asked(board: dict[str, Any]) -> Iterator[str]:
    yield from (target["expr"] for panel in board["panels"] for target in panel.get("targets", []))


def _overlap(one: dict[str, int], other: dict[str, int]) -> bool:
    apart = (
        one["x"] + one["w"] <= other["x"]
        or other["x"] + other["w"] <= one["x"]
        or one["y"] + one["h"] <= other["y"]
        or other["y"] + other["h"] <= one["y"]
    )
    return not apart
