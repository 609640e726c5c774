"""The configuration of Prometheus and Alertmanager is valid, and each alert fires and clears in its test."""

import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import click
import pytest
import yaml

from dts_tools.cli.root import root
from dts_tools.manual import sections
from stage5_ops.base.problems import ProblemKind
from tests.stage5.conftest import ProgramOf
from tests.stage5.metric_catalogue import all_metrics
from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

FILES = ROOT / "stage5_ops" / "monitoring"
RUNBOOKS = ROOT / "docs" / "runbooks.md"
TROUBLESHOOTING = ROOT / "docs" / "troubleshooting.md"
PROBLEM_LINK = re.compile(r"\(troubleshooting\.md#([\w-]+)\), which describes this fault")
"""The link with which the runbook of an alert leaves the description to a kind of problem."""
RULES = [rule for group in yaml.safe_load((FILES / "alerts.yml").read_text())["groups"] for rule in group["rules"]]
NAMES = [str(rule["alert"]) for rule in RULES]


@pytest.fixture
def files(tmp_path: Path) -> Path:
    """A copy of the files, with the token for Prometheus."""
    for path in FILES.glob("*.yml"):
        shutil.copy(path, tmp_path)
    (tmp_path / "dts-token").write_text("secret")
    return tmp_path


def test_prometheus_accepts_its_configuration(program_of: ProgramOf, files: Path) -> None:
    assert "prometheus.yml is valid" in _ran(files, program_of("promtool"), "check", "config", "prometheus.yml")


def test_prometheus_accepts_the_rules(program_of: ProgramOf, files: Path) -> None:
    told = _ran(files, program_of("promtool"), "check", "rules", "--lint-fatal", "rules.yml", "alerts.yml")
    assert f"SUCCESS: {len(RULES)} rules found" in told


def test_alertmanager_accepts_its_configuration(program_of: ProgramOf, files: Path) -> None:
    assert "SUCCESS" in _ran(files, program_of("amtool"), "check-config", "alertmanager.yml")


def test_inhibit_rules_name_existing_alerts() -> None:
    rules = yaml.safe_load((FILES / "alertmanager.yml").read_text())["inhibit_rules"]
    said = " ".join(text for rule in rules for side in ("source", "target") for text in rule[f"{side}_matchers"])
    named = {name for text in re.findall(r'alertname=~?"([\w|]+)"', said) for name in text.split("|")}
    assert named
    assert named <= set(NAMES)


def test_each_alert_fires_only_during_its_problem(program_of: ProgramOf, files: Path) -> None:
    assert "SUCCESS" in _ran(files, program_of("promtool"), "test", "rules", "alerts_test.yml")


def test_each_alert_has_a_test_in_which_it_fires_and_clears() -> None:
    stories = yaml.safe_load((FILES / "alerts_test.yml").read_text())["tests"]
    seen = {
        (name, bool(check["exp_samples"]))
        for story in stories
        for check in story["promql_expr_test"]
        for name in re.findall(r'alertname="(\w+)"', check["expr"])
    }
    assert seen == {(name, fires) for name in NAMES for fires in (True, False)}


@pytest.mark.parametrize("rule", RULES, ids=NAMES)
def test_an_alert_has_a_severity_and_a_runbook(rule: dict[str, Any]) -> None:
    assert rule["labels"]["severity"] in {"critical", "warning", "info"}
    told = rule["annotations"]
    assert told["summary"]
    assert told["description"].endswith(".")
    page, _, section = told["runbook_url"].partition("#")
    assert (ROOT / page, section) == (RUNBOOKS, rule["alert"].lower())


def test_the_runbooks_have_a_section_for_each_alert_in_order() -> None:
    sections = dict(re.findall(r"^## (\w+)\n(.*?)(?=^## |\Z)", RUNBOOKS.read_text(), re.MULTILINE | re.DOTALL))
    assert list(sections) == ["Prometheus", "Dashboards", "Alerts", *NAMES]
    for name, rule in zip(NAMES, RULES, strict=True):
        text = sections[name]
        parts = re.findall(r"^\*\*(\w+)\.\*\* ", text, re.MULTILINE)
        if PROBLEM_LINK.search(text):
            assert parts == ["Do"], name
            continue
        counts_past_events = name == "TasksGivenUp" or ("for" not in rule and "m])" in rule["expr"])
        expected = ["Look", "Do"]
        assert parts == ([*expected, "Clears"] if counts_past_events else expected), name


def test_each_kind_of_problem_has_its_section() -> None:
    assert set(ProblemKind) <= set(sections(TROUBLESHOOTING.read_text()))


def test_an_alert_that_is_also_a_problem_links_to_the_one_section_that_names_it() -> None:
    runbooks = sections(RUNBOOKS.read_text())
    problems = sections(TROUBLESHOOTING.read_text())
    for name in NAMES:
        linked = PROBLEM_LINK.findall(runbooks[name.lower()])
        assert linked == [kind for kind in ProblemKind if f"`{name}`" in problems[kind]], name
    assert PROBLEM_LINK.findall(runbooks["noleader"]) == ["no-leader"]


def test_no_metric_has_a_label_with_unlimited_values() -> None:
    bounded = {
        "kind",
        "silenced",
        "type",
        "status",
        "reason",
        "method",
        "route",
        "code",
        "outcome",
        "verb",
        "answer",
        "level",
    }
    few = {"destination", "why", "part", "role", "member", "version", "calendar"}
    assert {label for one in all_metrics() for label in one.labels if one.name.startswith("dts_")} <= bounded | few


def _ran(folder: Path, *command: Path | str) -> str:
    ended = subprocess.run(list(map(str, command)), cwd=folder, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout + ended.stderr


@pytest.mark.parametrize("name", NAMES)
def test_commands_in_the_runbooks_exist(name: str) -> None:
    section = sections(RUNBOOKS.read_text())[name.lower()]
    steps = section.partition("**Do.**")[2].partition("**Clears.**")[0]
    commands = [" ".join(code.split()) for code in re.findall(r"`([^`]+)`", steps)]
    assert any(re.match(r"(systemctl|journalctl|dts|redis-cli) ", command) for command in commands)
    units = {path.name.partition("@")[0] for path in (ROOT / "stage5_ops" / "deploy" / "systemd").glob("*.service")}
    assert set(re.findall(r"(dts-\w+)@", RUNBOOKS.read_text())) <= units
    assert set(re.findall(r"\bdts-[\w-]+", section)) <= {"dts-server", "dts-agent"}
    for command in commands:
        if command.startswith("dts "):
            words = [word for word in command.split()[1:] if not word.startswith(("-", "/"))]
            assert root.get_command(click.Context(root), words[0]), command
