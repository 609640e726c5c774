"""Each probe passes on evidence, and fails on a picture that lacks it."""

import inspect
import pkgutil
from collections.abc import Callable, Mapping
from dataclasses import replace
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from common.contracts import QueueStats
from common.domain.messages import Heartbeat
from common.store.keys import Keys
from dts_tools.demo import probes
from dts_tools.demo.engine.metrics import MetricSample
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.probe import Probe, all_of
from dts_tools.demo.engine.responses import RecordedResponse
from dts_tools.demo.engine.scenario import Claim
from dts_tools.demo.engine.snapshot import (
    LeaseSnapshot,
    MemberSnapshot,
    QueueSnapshot,
    RegistrySnapshot,
    SystemSnapshot,
    TaskProcess,
    TaskSnapshot,
)
from dts_tools.demo.probes import api, assignments, bus, logs, members, metrics, tasks
from dts_tools.lab.stages import load_stages

KEYS = Keys()
DEAD = KEYS.dead_letters(KEYS.tasks_queue)
NO_MESSAGES = {key: QueueSnapshot(key, 0) for key in (KEYS.tasks_queue, DEAD)}


def picture(*found: TaskSnapshot, **more: Any) -> SystemSnapshot:
    return SystemSnapshot(ScenarioNames(KEYS), tasks={one.id: one for one in found}, **{"queues": NO_MESSAGES, **more})


def task(name: str, *agents: str, epoch: int = 1, at: int = 0, why: str = "idle") -> TaskSnapshot:
    """Return a task that had an attempt on each of these agents, and succeeded. Without agents, it is PENDING."""
    moves: list[tuple[str, str, int, dict[str, object]]] = [("submit", "PENDING", 0, {})]
    for attempt, agent in enumerate(agents, 1):
        moves += [
            ("assign", "SCHEDULED", attempt, {"agent": agent, "boot": "b", "epoch": epoch, "why": why}),
            ("start", "RUNNING", attempt, {"by": agent}),
            ("report", "SUCCESS", attempt, {"by": agent})
            if attempt == len(agents)
            else ("requeue", "PENDING", attempt, {}),
        ]
    before = ["", *(move[1] for move in moves)]
    history = [
        {"at": f"2026-01-01T00:0{at}:0{place}.000Z", "by": "leader", "verb": verb, "from": before[place], "to": to}
        | {"attempt": attempt, **more}
        for place, (verb, to, attempt, more) in enumerate(moves)
    ]
    return TaskSnapshot({"taskId": name, "status": before[-1]} | ({"agent": agents[-1]} if agents else {}), history)


def written(found: TaskSnapshot, by: str) -> TaskSnapshot:
    return replace(found, history=[{**entry, "by": by} for entry in found.history])


def answers(*found: tuple[int, Mapping[str, Any]]) -> SystemSnapshot:
    seen = picture()
    for status, body in found:
        seen.names.answers.note("r", RecordedResponse(status, body))
    return seen


def registry(*found: TaskSnapshot, **known: Any) -> SystemSnapshot:
    return picture(*found, registry=RegistrySnapshot(**known))


def logged(role: str, line: str, *found: TaskSnapshot, **more: Any) -> SystemSnapshot:
    return picture(*found, members=[MemberSnapshot("m", role, 1, "running")], read_said=lambda: {"m": [line]}, **more)


def waiting(queue: str, count: int) -> SystemSnapshot:
    return picture(read_traffic=lambda: [QueueStats(queue, count)])


def problems(*kinds: str) -> SystemSnapshot:
    return picture(read_problems=lambda: kinds)


def samples(name: str, *values: float) -> SystemSnapshot:
    registered = RegistrySnapshot(measured={"here": {}})
    return picture(registry=registered, figures=lambda _: [MetricSample(name, {}, value) for value in values])


def beats(number: int, **own: int) -> SystemSnapshot:
    idle = Heartbeat("", "b", number, 0, 0, 4, 0.0, 0.0, 0.0, 0.0, False, frozenset(), frozenset())
    return picture(
        A, beats={name: replace(idle, agent=name, own=used, running=used, free=4 - used) for name, used in own.items()}
    )


def alive(*found: TaskSnapshot) -> SystemSnapshot:
    return picture(*found, find_processes=lambda: [TaskProcess("a", 1, 7, "sleep")])


def state(of: str) -> list[MemberSnapshot]:
    return [MemberSnapshot("x", "agent", 1, of)]


A, WAITS, MOVED = task("a", "x"), task("a"), task("a", "x", "y")
UNSIGNED = written(A, "")
TAKEN_BACK = replace(A, fields={**A.fields, "status": "PENDING"})
LEADS = RegistrySnapshot(schedulers={"x": {}}, leader="x", epoch=3)
STEPPED_DOWN = '{"time": "2026-01-01T00:00:00.000Z", "event": "stepped down", "epoch": 2}'
LETTER = '{"reason": "not JSON", "body": "\\"a\\""}'

CASES: list[tuple[Probe, SystemSnapshot, list[SystemSnapshot]]] = [
    (api.rpc_providers(0), registry(), [registry(managers={"m": {}})]),
    (api.answered("r", 200), answers((200, {})), [answers((503, {})), answers((200, {}), (0, {}))]),
    (api.response_has("r", error=None), answers((200, {"error": None})), [answers((503, {}))]),
    (api.one_task("r"), answers((201, {"taskId": "a"})), [answers((503, {}), (503, {}))]),
    (api.listed("r", 0), answers((200, {"tasks": []})), [answers((401, {}))]),
    (api.lists_targets("r", 1), answers((200, {"items": [{"targets": ["t"]}]})), [answers((200, {"items": []}))]),
    (
        assignments.assigned_to(1, "a", "b"),
        picture(A, task("b", "x")),
        [picture(A), picture(A, task("b")), picture(A, task("b", "y")), picture(TAKEN_BACK, task("b", "x"))],
    ),
    (assignments.moved("a"), picture(MOVED), [picture(A), picture(task("a", "x", "x"))]),
    (
        assignments.avoided("a", "b"),
        picture(A, task("b", "y")),
        [picture(A, task("b")), picture(WAITS, task("b", "y")), picture(A, task("b", "x"))],
    ),
    (assignments.later_term("a", "b"), picture(A, task("b", "x", epoch=2)), [picture(A, task("b", "x")), picture(A)]),
    (
        assignments.runs_in_later_term("a", "s", 1),
        picture(A, task("s.1", "x", epoch=2)),
        [picture(A, task("s.1", "x")), picture(A, task("other", "x", epoch=2)), picture(task("s.1", "x", epoch=2))],
    ),
    (
        assignments.leader_replaced(since="a"),
        logged("scheduler", STEPPED_DOWN, A, registry=LEADS),
        [picture(A, registry=LEADS), logged("scheduler", STEPPED_DOWN, task("a", "x", epoch=3), registry=LEADS)],
    ),
    (
        assignments.terms_in_order(),
        picture(A, task("b", "x", epoch=2, at=1)),
        [picture(A), picture(task("a", "x", epoch=2), task("b", "x", at=1))],
    ),
    (bus.queue_length(lambda _: DEAD, 1), picture(queues={DEAD: QueueSnapshot(DEAD, 1)}), []),
    (
        bus.dead_letter("a", "not JSON"),
        picture(queues={DEAD: QueueSnapshot(DEAD, 1, [LETTER])}),
        [picture(queues={DEAD: QueueSnapshot(DEAD, 1, [LETTER.replace("not JSON", "too long")])})],
    ),
    (bus.heartbeats_from(2), beats(1, x=0, y=0), [beats(1, x=0)]),
    (bus.waits_for_managers(0), waiting(KEYS.status_queue, 0), [waiting(KEYS.status_queue, 1)]),
    (bus.manager_dead_letters(1), waiting(KEYS.dead_letters(KEYS.status_queue), 1), [waiting(KEYS.status_queue, 1)]),
    (bus.refused("SAME", times=2), picture(refused={"SAME": 2}), [picture(refused={"SAME": 1, "FENCED": 5})]),
    (logs.agent_logged("m", "unavailable"), logged("agent", "Redis is unavailable"), [logged("agent", "ready")]),
    (logs.role_logged("agent", "away"), logged("agent", "away"), [logged("scheduler", "away")]),
    (logs.traced("job-1", "agent"), logged("agent", "job-1 ended"), [logged("api", "job-1"), logged("agent", "ready")]),
    (members.member("x", "dead"), picture(members=state("dead")), [picture(members=state("running"))]),
    (members.process("a", 1, lives=True), alive(A), [picture(A)]),
    (members.process("a", 1, lives=False), picture(A), [alive(A), picture(WAITS)]),
    (members.started("a", lives=True), alive(A), [picture(A), alive(MOVED)]),
    (members.started("a", lives=False), alive(MOVED), [alive(A), picture(WAITS)]),
    (members.overlap("a"), alive(MOVED), [alive(A), picture(MOVED)]),
    (
        members.lease("x", held=False),
        picture(leases={"x": LeaseSnapshot("x", {})}),
        [picture(leases={"x": LeaseSnapshot("x", {"boot": "b"})})],
    ),
    (
        members.lease_lasts("x", 1.5),
        picture(leases={"x": LeaseSnapshot("x", {"boot": "b"}, 1.9)}),
        [picture(leases={"x": LeaseSnapshot("x", {"boot": "b"}, 0.9)})],
    ),
    (members.registered("agent", 0), registry(), [registry(agents={"x": {}})]),
    (members.unregistered("a"), registry(A), [picture(A), registry(WAITS), registry(A, agents={"x": {}})]),
    (
        members.has_leader(by="running"),
        picture(registry=LEADS, members=state("running")),
        [picture(registry=LEADS), picture(registry=LEADS, members=state("dead")), registry(leader="x")],
    ),
    (members.state_of_agent("a", "dead"), picture(A, members=state("dead")), [picture(WAITS, members=state("dead"))]),
    (metrics.metrics_exporters(1), samples(metrics.INFO, 1), [samples(metrics.INFO)]),
    (metrics.metric("missed", 0), samples("missed", 0), [samples("missed", 1), samples("other", 0)]),
    (metrics.alert("no-leader", "firing"), problems("no-leader"), [problems(), problems("agent-lost")]),
    (metrics.alert("no-leader", "clear"), problems("agent-lost"), [problems("no-leader"), problems("check-failing")]),
    (tasks.fields("a", error=""), picture(A), [picture(replace(A, fields={**A.fields, "error": "no"}))]),
    (tasks.status_sequence("a", "PENDING"), picture(WAITS), [picture(A)]),
    (tasks.verbs("a", "submit"), picture(WAITS), [picture(A)]),
    (tasks.has_authors("a"), picture(A), [picture(replace(A, history=[])), picture(UNSIGNED)]),
    (tasks.output("a", 1, ""), picture(A), [picture(replace(A, log="hi"))]),
    (
        tasks.same_field("agent", "a", "b"),
        picture(A, task("b", "x")),
        [picture(WAITS, task("b")), picture(A, task("b", "y"))],
    ),
    (tasks.all_ended("SUCCESS", "a", "b"), picture(A, task("b", "x")), [picture(A), picture(A, task("b"))]),
    (tasks.explained("a", "b"), picture(A, task("b", "x")), [picture(A, task("b", "x", why=""))]),
    (tasks.written_by("a", "report", "x"), picture(A), [picture(WAITS), picture(MOVED)]),
    (
        tasks.taken_over("a", "b"),
        picture(written(A, "manager-1"), written(task("b", "x"), "manager-2")),
        [
            picture(written(A, "manager-2"), written(task("b", "x"), "manager-2")),
            picture(written(A, "manager-1"), written(task("b", "y"), "manager-2")),
        ],
    ),
    (tasks.ran_once("a"), picture(A), [picture(WAITS), picture(MOVED)]),
    (
        tasks.valid_histories("a"),
        picture(A),
        [picture(WAITS), picture(replace(A, history=[*A.history, A.history[-1]]))],
    ),
    (all_of(tasks.ran_once("a"), tasks.ran_once("b")), picture(A, task("b", "x")), [picture(A)]),
]


@pytest.mark.parametrize(("probe", "right", "wrong"), CASES)
def test_a_probe_passes_only_on_evidence(probe: Probe, right: SystemSnapshot, wrong: list[SystemSnapshot]) -> None:
    assert probe.seen(right) == probe.expect
    for one in (picture(), picture(away="Redis is unavailable"), *wrong):
        assert probe.seen(one) != probe.expect


def test_an_agent_is_busy_only_after_three_heartbeats_and_beside_others() -> None:
    def judged(**own: int) -> list[bool]:
        probe = bus.busy("a")
        return [probe.passes(beats(number, **own)) for number in (1, 2, 3)]

    assert judged(x=3, y=0) == [False, False, True]
    assert judged(x=3) == judged(x=3, y=3) == [False] * 3


def test_a_result_is_spooled_only_if_the_file_of_that_agent_names_the_task(tmp_path: Path) -> None:
    now, file = SystemSnapshot(ScenarioNames(KEYS, home=tmp_path)), tmp_path / "x/spool/x/boot"
    assert not members.spooled("x", "a").passes(now)
    file.parent.mkdir(parents=True)
    file.write_text('{"taskId":"a"}\n')
    assert members.spooled("x", "a").passes(now)
    assert not members.spooled("x", "b").passes(now)
    assert not members.spooled("y", "a").passes(now)


def test_every_probe_is_tested_here() -> None:
    source = inspect.getsource(import_module(__name__))
    for found in pkgutil.iter_modules(probes.__path__):
        module = import_module(f"{probes.__name__}.{found.name}")
        for name, function in inspect.getmembers(module, inspect.isfunction):
            if function.__module__ == module.__name__ and not name.startswith("_"):
                assert f"{found.name}.{name}(" in source


@pytest.mark.parametrize(
    "make",
    [
        all_of,
        tasks.ran_once,
        tasks.valid_histories,
        bus.refused,
        lambda: tasks.all_ended("SUCCESS"),
        lambda: tasks.fields("a"),
        lambda: tasks.same_field("boot"),
        lambda: assignments.assigned_to(0),
        lambda: assignments.avoided("a"),
        lambda: api.response_has("r"),
        lambda: logs.traced("a"),
    ],
)
def test_a_probe_about_nothing_is_refused(make: Callable[[], Probe]) -> None:
    with pytest.raises(ValueError, match="at least one"):
        make()


@pytest.mark.parametrize("number", [number for number, spec in load_stages().items() if spec.scenario])
def test_no_claim_or_gap_of_a_demo_holds_on_an_empty_system(number: str) -> None:
    scenario = load_stages()[number].scenario
    assert scenario
    steps = [step for beat in scenario() for step in (*beat.claims, *beat.gaps)]
    assert [one.id for one in steps if (one.probe if isinstance(one, Claim) else one.when).passes(picture())] == []


def test_a_yes_or_no_among_several_values_has_a_name() -> None:
    both = all_of(members.lease("agent-1", held=False), tasks.fields("a", status="RUNNING"))
    assert both.expect == [{"lease": False}, {"status": "RUNNING"}]


def test_the_command_for_the_runs_of_a_schedule_does_not_need_the_schedule() -> None:
    probe = assignments.runs_in_later_term("a", "s", 1)
    assert probe.ask(ScenarioNames(Keys())) == "dts list --tag schedule=s"
