"""The manual lists the fields of log lines, and the configurations for log collectors are valid."""

import re
import tomllib

import pytest
import yaml

from common.process.logs import CONTEXT_FIELDS
from dts_tools.demo.engine.log_lines import OWN
from tests.support.doc_pages import ROOT, between

pytestmark = pytest.mark.long

PAGE = ROOT / "docs" / "logging.md"
COLLECTORS = ROOT / "stage5_ops" / "monitoring" / "collectors"


def test_the_table_lists_all_fields_of_a_line() -> None:
    documented = re.findall(r"^\| `(\w+)` \|", between(PAGE, "fields"), flags=re.MULTILINE)
    assert sorted(documented) == sorted({*OWN, *CONTEXT_FIELDS, "pid", "host", "request_id", "trace_id", "traces"})


def test_the_configuration_of_vector_is_valid() -> None:
    shown = tomllib.loads((COLLECTORS / "vector.toml").read_text())
    parts = {**shown["sources"], **shown["transforms"]}
    asked = [name for part in (*shown["transforms"].values(), *shown["sinks"].values()) for name in part["inputs"]]
    assert asked
    assert set(asked) <= set(parts)
    assert set(re.findall(r"\{\{ (\w+) \}\}", str(shown["sinks"]))) <= set(OWN)


def test_the_configuration_of_promtail_is_valid() -> None:
    shown = yaml.safe_load((COLLECTORS / "promtail.yml").read_text())
    (job,) = shown["scrape_configs"]
    stages = {name: stage for one in job["pipeline_stages"] for name, stage in one.items()}
    taken = stages["json"]["expressions"]
    assert set(taken.values()) <= set(OWN)
    assert {stages["timestamp"]["source"], *stages["labels"]} <= set(taken)
