"""Each tour and each fault in the READMEs really happens, on real servers and without anything that only Linux has."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from dts_tools.demo.engine.texts import load
from dts_tools.tiny.playground import Mistake, playground
from dts_tools.tiny.screen import Screen
from dts_tools.tiny.shows import TOUR, Player, Show, missing, shows_of
from dts_tools.tiny.versions import VERSIONS
from tests.house.pages import ROOT
from tests.macos import DTS, run_on_macos

pytestmark = pytest.mark.long

TEXTS = load("dts_tools.tiny", "en")


@pytest.mark.parametrize("stage", VERSIONS)
def test_the_tour_prints_the_lines_in_the_readme(
    stage: int, tmp_path: Path, server_address: Callable[[str], str]
) -> None:
    _require_servers(stage, server_address)
    done = run_on_macos(DTS, "tiny", str(stage), "--show", TOUR, "--lang", "en", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    for page in ROOT.glob(f"stage{stage}_*/README*.md"):
        (block,) = re.findall(r"^```text\n(> .*?)^```", page.read_text(), re.MULTILINE | re.DOTALL)
        assert not missing(block.splitlines(), done.stdout)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(("stage", "name"), [(n, name) for n in VERSIONS for name in shows_of(n) if name != TOUR])
def test_the_fault_happens(stage: int, name: str, server_address: Callable[[str], str]) -> None:
    _require_servers(stage, server_address)
    with playground(VERSIONS[stage], Screen(colour=False), TEXTS) as running:
        Player(running).play(shows_of(stage)[name])


def test_a_show_fails_if_its_fault_does_not_happen() -> None:
    wrong = Show("wrong", ["agent-1"], "\n> submit true\nagent-1 | task-1 ended: FAILED\n")
    with (
        playground(VERSIONS[1], Screen(colour=False), TEXTS) as running,
        pytest.raises(Mistake, match=r"did not appear: agent-1 \| task-1 ended: FAILED"),
    ):
        Player(running, limit=0.5).play(wrong)


def _require_servers(stage: int, server_address: Callable[[str], str]) -> None:
    """Skip or fail like other tests if Java or the jars are missing. They are installed together."""
    if stage > 1:
        server_address("zookeeper")
