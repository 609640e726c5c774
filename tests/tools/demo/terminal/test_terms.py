"""The demos explain each term before they use it, and show only commands that a student could type."""

import re
from collections.abc import Iterator

import pytest

from dts_tools.demo.engine.scenario import AGENTS, BUS, SCHEDULERS, TASKS, Claim, Gap
from dts_tools.demo.engine.texts import LANGUAGES, load
from dts_tools.lab.stages import stage
from tests.support.doc_pages import ROOT

TERMS = {
    ("store", "存储"): ("also called the store", "也称为存储"),
    ("attempt", "尝试"): ("is called an attempt", "称为一次尝试"),
    ("dead letter", "死信"): ("is called a dead letter", "称为死信"),
    ("boot", "boot"): ("is called a boot", "称为一个 boot"),
    ("lease", "租约"): ("expires unless the agent renews it", "不续约就会过期"),
    ("fence", "围栏"): ("a second process, the fence", "叫作围栏"),
    ("slot", "槽位"): ("a slot is", "一个槽位可以"),
    ("leader", "领导者"): ("the only one that assigns", "只有它能分配"),
    ("registry", "注册中心"): ("the live processes, the registry", "存活进程的名单"),
    ("term", "任期"): ("A term is", "任期是"),
    ("start gate", "启动许可"): ("This is the start gate", "启动许可"),
    ("bus", "总线"): ("a server that keeps messages", "消息总线是"),
    ("topic", "主题"): ("calls a queue a topic", "称为主题"),
    ("partition", "分区"): ("splits it into partitions", "分成若干分区"),
    ("lag", "积压"): ("is the lag", "称为积压"),
    ("heartbeat", "心跳"): ("a heartbeat:", "心跳，内容包括"),
    ("RPC", "RPC"): ("remote procedure call", "远程过程调用"),
    ("token", "令牌"): ("the secret text", "令牌是"),
    ("metric", "指标"): ("the numbers that a process publishes", "指标，也就是"),
    ("alert", "告警"): ("the messages that call somebody", "告警，也就是"),
    ("Prometheus", "Prometheus"): ("a monitoring server", "监控服务器"),
    ("gauge", "仪表"): ("gauges, which", "仪表"),
}
"""Each term with words from its explanation, in the order of LANGUAGES."""
COLUMNS = {
    TASKS: ("attempt",),
    AGENTS: ("lease", "slots", "boot"),
    SCHEDULERS: ("epoch",),
    BUS: ("topic", "partition", "lag"),
}
"""The columns of each panel that have a term as their heading."""


def screens(language: str) -> Iterator[tuple[str, str]]:
    """Yield the id and the words of each introduction and step, in the order in which a student sees them."""
    phrases = load("dts_tools.demo.terminal.phrases", language)
    for number in "12345":
        load_scenario = stage(number).scenario
        assert load_scenario
        scenario = load_scenario()
        texts = dict(load(scenario.texts, language).items())
        yield f"{number} intro", texts["intro"]
        for beat in scenario:
            parts = ["title", "say", *(step.id for step in beat.steps if isinstance(step, Claim | Gap))]
            headings = [phrases(f"column.{column}") for panel in beat.look for column in COLUMNS.get(panel, ())]
            yield f"{number} {beat.id}", " ".join([*(texts[f"{beat.id}.{part}"] for part in parts), *headings])


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_first_screen_with_a_term_explains_it(language: str) -> None:
    shown = [(name, " ".join(text.split())) for name, text in screens(language)]
    index = list(LANGUAGES).index(language)
    unexplained = []
    for terms, explanations in TERMS.items():
        term = terms[index]
        pattern = rf"\b{term}s?\b" if language == "en" else term
        name, text = next(screen for screen in shown if re.search(pattern, screen[1], re.IGNORECASE))
        if explanations[index] not in text:
            unexplained.append(f"{term} in {name}")
    assert unexplained == []


def test_no_act_has_a_comment_as_its_command() -> None:
    sources = (ROOT / "dts_tools/demo").glob("*/*.py")
    assert [path.name for path in sources if re.search(r"""(return|:) f?["']# """, path.read_text())] == []
