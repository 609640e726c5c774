"""If a stage has an API, latency is measured through it."""

import json
from collections.abc import Callable
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root

pytestmark = pytest.mark.long


def test_latency_is_measured_from_the_api_on(binary_of: Callable[[str], Path]) -> None:
    binary_of("embedded")
    ended = CliRunner().invoke(root, ["bench", "latency", "--stage", "4", "--quick", "--tasks", "4", "--json"])
    assert ended.exit_code == 0, ended.output
    assert {figure["id"] for figure in json.loads(ended.stdout)["figures"]} == {"latency.p50", "latency.p99"}
