"""All texts exist in every language with the same placeholders, and are used."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_tools.demo.engine.scenario import Claim, Gap
from dts_tools.demo.engine.texts import LANGUAGES, Texts, language_of, load
from dts_tools.lab.stages import load_stages

PHRASES = "dts_tools.demo.terminal.phrases"
TOOLS = Path(__file__).parents[4] / "dts_tools"
PLACEHOLDER = re.compile(r"\{(\w*)\}")


def _lessons() -> Iterator[str]:
    for spec in load_stages().values():
        if spec.scenario:
            yield spec.scenario().texts


PACKAGES = [PHRASES, "dts_tools.demo.projector", *_lessons()]


@pytest.mark.parametrize("package", PACKAGES)
@pytest.mark.parametrize("language", LANGUAGES)
def test_each_language_has_the_same_texts_and_placeholders(package: str, language: str) -> None:
    assert _shape(load(package, language)) == _shape(load(package, "en"))


@pytest.mark.parametrize("package", PACKAGES)
@pytest.mark.parametrize("language", LANGUAGES)
def test_no_text_is_empty(package: str, language: str) -> None:
    assert [text_id for text_id, text in load(package, language).items() if not text] == []


def test_a_lesson_has_exactly_the_texts_that_it_needs() -> None:
    for spec in load_stages().values():
        if spec.scenario is None:
            continue
        scenario = spec.scenario()
        spoken = {"title", "intro"}
        for beat in scenario:
            spoken |= {f"{beat.id}.title", f"{beat.id}.say", f"key.{beat.id}"}
            spoken |= {f"{beat.id}.{step.id}" for step in beat.steps if isinstance(step, Claim | Gap)}
        spoken |= {f"ledger.{name}" for name in [*scenario.ledger.holds, *scenario.ledger.lacks]}
        assert {text_id for text_id, _ in load(scenario.texts, "en").items()} == spoken


def test_all_phrases_are_used_and_all_used_phrases_exist() -> None:
    used = {
        literal
        for literal in _literals()
        if re.fullmatch(r"(demo|replay|verify|look|diff|panel|column|cell)\.\w+", literal)
    }
    # Ids that are composed from the names of profiles, panels, columns and verdicts.
    used |= {f"demo.{name}" for name in ("embedded", "real", "fake")}
    used |= {
        f"panel.{name}" for name in ("tasks", "queues", "bus", "managers", "schedulers", "agents", "processes", "logs")
    }
    used |= {"panel.topics", "panel.messages", "panel.task_processes"}
    used |= {f"verify.{name}" for name in ("held", "broken", "unknown")}
    used |= {f"column.{name}" for name in _columns()}
    # These are looked up by stored values, which are shown as they are if they have no text.
    optional = ("state.", "verb.", "failure.")
    assert {text_id for text_id, _ in load(PHRASES, "en").items() if not text_id.startswith(optional)} == used


@pytest.mark.parametrize(
    ("environ", "language"),
    [
        ({}, "en"),
        ({"LANG": "C.UTF-8", "LANGUAGE": "zh_CN"}, "zh-CN"),
        ({"LC_ALL": "C", "LANGUAGE": "zh_CN"}, "en"),
        ({"LANG": "de_DE.UTF-8"}, "en"),
        ({"LANG": "zh_CN.UTF-8"}, "zh-CN"),
        ({"LANG": "zh_CN.UTF-8", "LC_ALL": "C"}, "en"),
        ({"LANG": "en_US.UTF-8", "LC_MESSAGES": "zh_TW"}, "zh-CN"),
        ({"LANG": "zh_CN.UTF-8", "LC_ALL": ""}, "zh-CN"),
    ],
)
def test_the_language_comes_from_the_environment(environ: dict[str, str], language: str) -> None:
    assert language_of(environ) == language


def _shape(texts: Texts) -> dict[str, list[str]]:
    return {text_id: sorted(PLACEHOLDER.findall(text)) for text_id, text in texts.items()}


def _literals() -> Iterator[str]:
    for path in (
        path for folder in ("cli", "*/terminal", "demo/projector") for path in TOOLS.glob(f"{folder}/**/*.py")
    ):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                yield node.value


def _columns() -> set[str]:
    from dataclasses import replace

    from common.domain.messages import Heartbeat
    from common.store.keys import Keys
    from dts_tools.demo.engine.names import ScenarioNames
    from dts_tools.demo.engine.scenario import LOGS
    from dts_tools.demo.engine.snapshot import (
        ElectionNode,
        QueueSnapshot,
        RegistrySnapshot,
        SystemSnapshot,
        TopicSnapshot,
    )
    from dts_tools.demo.terminal.panels import ALL, panels

    keys = Keys()
    order = (keys.tasks_queue, keys.pending, keys.delayed, keys.dead_letters(keys.tasks_queue))
    known = RegistrySnapshot(schedulers={"scheduler-1": {}}, managers={"rpc%3A%2F%2F127.0.0.1%3A1": {}})
    empty = SystemSnapshot(ScenarioNames(keys), queues={key: QueueSnapshot(key, 0) for key in order}, registry=known)
    beat = Heartbeat("agent-1", "b", 1, 0, 0, 4, 0.0, 0.0, 0.0, 0.0, False, frozenset(), frozenset())
    real = replace(
        empty,
        names=ScenarioNames(keys, zookeeper="127.0.0.1:1", kafka="127.0.0.1:2"),
        election=[ElectionNode("scheduler-1-a-0000000000", "scheduler-1")],
        read_topics=lambda: [TopicSnapshot("status", "status")],
    )
    pictures = (empty, replace(empty, beats={"agent-1": beat}), real)
    shown = [panel for picture in pictures for panel in panels(picture, (*ALL, LOGS))]
    return {column for panel in shown for column in panel.columns}
