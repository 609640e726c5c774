"""One screen of `dts look` says who leads next and what is not committed, also in a large cluster."""

import re
from dataclasses import replace

import pytest
from rich.console import Console

from common.store.keys import Keys
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.snapshot import (
    ElectionNode,
    LeaseSnapshot,
    MemberSnapshot,
    MessageSnapshot,
    PartitionSnapshot,
    QueueSnapshot,
    RegistrySnapshot,
    SystemSnapshot,
    TopicSnapshot,
)
from dts_tools.demo.engine.texts import load
from dts_tools.demo.terminal.drawing import dense_drawing
from dts_tools.demo.terminal.overview import fit, overview

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("language", "leads_next"), [("en", "leads next"), ("zh-CN", "下一任领导者")])
@pytest.mark.parametrize("lines", [22, 33, 60])
def test_thirty_agents_fit_on_the_screen(language: str, leads_next: str, lines: int) -> None:
    screen = _screen(_cluster(), lines, language)
    assert len(screen.splitlines()) <= lines
    assert re.search(rf"scheduler-1 .* 0000000005 {leads_next} +scheduler-2", screen)
    assert re.search(r"task-status-update-topic +3 +5000 +7 +4993 +7: SUCCESS late#1", screen)


@pytest.mark.parametrize(("language", "label"), [("en", "empty update (agent-1)"), ("zh-CN", "空更新 (agent-1)")])
def test_an_empty_update_is_labelled(language: str, label: str) -> None:
    partition = PartitionSnapshot(0, 8, 7, 1, [MessageSnapshot(7, "(agent-1)", is_empty_update=True)])
    topic = TopicSnapshot("status", "task-status-update-topic", group="task-manager", partitions=[partition])
    assert f"7: {label}" in _screen(replace(_cluster(), read_topics=lambda: [topic]), 33, language)


def test_a_frozen_agent_shows_only_by_its_symptoms() -> None:
    screen = _screen(_cluster(), 33)
    assert re.search(r"agent-30 +no +over", screen)
    assert "frozen" not in _screen(_cluster(), 500)


def test_each_server_can_be_away_by_itself() -> None:
    without_redis = _screen(replace(_cluster(), away="Redis is unavailable"), 33)
    assert "leads next" in without_redis
    assert "late#1" in without_redis
    only_redis = _screen(replace(_cluster(), registry=None, election=(), read_topics=tuple), 33)
    assert re.findall(r"(\w+) does not answer", only_redis) == ["Kafka", "ZooKeeper"]


def test_a_command_is_shown_whole_or_left_out() -> None:
    screen = _screen(_cluster(), 500)
    shown = re.findall(r"((?:redis-cli|zkCli.sh|kafka-\S+) .*?)(?: ; |\n)", screen)
    assert shown
    assert set(shown) <= {command for panel in overview(_cluster()) for command in panel.commands}


def _screen(picture: SystemSnapshot, lines: int, language: str = "en") -> str:
    phrases = load("dts_tools.demo.terminal.phrases", language)
    console = Console(width=100, color_system=None)
    with console.capture() as captured:
        console.print(dense_drawing(fit(overview(picture, phrases=phrases), lines), phrases, ()))
    return captured.get()


def _cluster() -> SystemSnapshot:
    keys = Keys()
    queues = (keys.tasks_queue, keys.pending, keys.delayed, keys.dead_letters(keys.tasks_queue))
    live = {f"agent-{number}": {"slots": "4"} for number in range(1, 30)}
    leader = ElectionNode("scheduler-2-a-0000000004", "scheduler-2")
    backlog = PartitionSnapshot(3, 5000, 7, 4993, [MessageSnapshot(7, "SUCCESS late#1"), MessageSnapshot(4999, "")])
    topics = [
        *(
            TopicSnapshot("orders", f"task-dispatch-topic.{name}", partitions=[PartitionSnapshot(0, 9)])
            for name in live
        ),
        TopicSnapshot("status", "task-status-update-topic", group="task-manager", partitions=[backlog]),
    ]
    return SystemSnapshot(
        ScenarioNames(keys, zookeeper="127.0.0.1:1", kafka="127.0.0.1:2"),
        queues={key: QueueSnapshot(key, 0) for key in queues},
        leases={name: LeaseSnapshot(name, live.get(name, {})) for name in [*live, "agent-30"]},
        registry=RegistrySnapshot(live, {"scheduler-1": {}, "scheduler-2": {}}, "scheduler-2", 9),
        members=[MemberSnapshot("agent-30", "agent", 1, "frozen")],
        election=[leader, ElectionNode("scheduler-1-b-0000000005", "scheduler-1", [leader.name])],
        read_topics=lambda: topics,
    )
