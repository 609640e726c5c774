"""The command line of `dts bench`: options, output and exit codes. Nothing is measured here."""

import json
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner, Result

from dts_tools.bench import machine, plan
from dts_tools.bench.measurements import BenchmarkReport, Measurement
from dts_tools.bench.plan import BenchmarkPlan, PlanProgress
from dts_tools.cli.commands.bench import GROUPS
from dts_tools.cli.root import root
from dts_tools.lab.servers import redis as servers
from dts_tools.lab.until import WaitTimeout

pytestmark = pytest.mark.long

Run = Callable[..., Result]


@pytest.fixture
def plans(monkeypatch: pytest.MonkeyPatch, figure: Callable[..., Measurement]) -> list[BenchmarkPlan]:
    """Records every plan that is carried out. Each returns one quiet figure and a disturbed one."""
    carried_out: list[BenchmarkPlan] = []

    def carry_out(asked: BenchmarkPlan, progress: PlanProgress) -> BenchmarkReport:
        progress("drain", 1, 1, 2)
        carried_out.append(asked)
        return BenchmarkReport(
            {}, asked.rounds, [figure(), figure(id="kill.p50", section="kill", unit="ms", others=1.0)]
        )

    monkeypatch.setattr(plan, "run_plan", carry_out)
    return carried_out


@pytest.fixture
def run() -> Run:
    return lambda *words: CliRunner().invoke(root, ["bench", *words])


def test_by_default_everything_is_measured_three_times(run: Run, plans: list[BenchmarkPlan]) -> None:
    assert run().exit_code == 0
    (carried_out,) = plans
    assert tuple(carried_out.sections) == tuple(plan.SECTIONS)
    assert (carried_out.rounds, carried_out.place.profile) == (3, "embedded")
    assert [carried_out.size(name) for name in plan.SECTIONS] == [one.tasks for one in plan.SECTIONS.values()]


def test_quick_takes_one_round_with_few_tasks(run: Run, plans: list[BenchmarkPlan]) -> None:
    run("--quick")
    assert plans[0].rounds == 1
    assert [plans[0].size(name) for name in plan.SECTIONS] == [one.quick for one in plan.SECTIONS.values()]


def test_options_override_the_defaults(run: Run, plans: list[BenchmarkPlan]) -> None:
    run("kill", "drain", "--quick", "--rounds", "5", "--tasks", "7", "--profile", "real", "--stage", "1")
    (carried_out,) = plans
    assert list(carried_out.sections) == ["drain", "kill"], "in their own order, whatever the order they are named in"
    assert (carried_out.rounds, carried_out.size("drain"), carried_out.place.profile) == (5, 7, "real")
    assert carried_out.place.stage.number == 1


@pytest.mark.parametrize(
    ("words", "sections"),
    [
        (["server"], GROUPS["server"]),
        (["kill", "server", "idle"], (*GROUPS["server"], "kill")),
        (["--stage", "1"], GROUPS["engine"]),
        (["--profile", "embedded"], GROUPS["engine"]),
    ],
)
def test_groups_and_the_options_of_the_engine_choose_sections(
    run: Run, plans: list[BenchmarkPlan], words: list[str], sections: tuple[str, ...]
) -> None:
    run(*words)
    assert tuple(plans[0].sections) == sections


def test_many_tasks_do_not_become_seconds_of_idling_or_runs_of_a_command(run: Run, plans: list[BenchmarkPlan]) -> None:
    run("--tasks", "50000")
    assert [plans[0].size(name) for name in ("commands", "cli", "idle")] == [50_000, 10, 6]


@pytest.mark.usefixtures("plans")
def test_a_pipe_gets_one_row_per_figure_and_warnings_go_to_stderr(run: Run) -> None:
    ended = run()
    assert [row.split("\t")[:5] for row in ended.stdout.splitlines()] == [
        ["drain", "200 tasks/s", "100–300", "400", "50%"],
        ["kill.p50", "200 ms", "100–300", "400", "0.5 ×"],
    ]
    assert "The machine was busy" in ended.stderr
    assert ended.stderr.rstrip().endswith("during kill.p50")


@pytest.mark.usefixtures("plans")
def test_json_prints_one_document(run: Run) -> None:
    assert [figure["id"] for figure in json.loads(run("--json").stdout)["figures"]] == ["drain", "kill.p50"]


@pytest.mark.usefixtures("plans")
def test_the_report_is_written_to_the_given_file(run: Run, tmp_path: Path) -> None:
    path = tmp_path / "bench.html"
    assert str(path) in run("--report", str(path)).stderr
    assert path.read_text().startswith("<!doctype html>")


@pytest.mark.parametrize("words", [("fly",), ("--rounds", "0"), ("--tasks", "1"), ("--stage", "99")])
def test_unknown_sections_and_stages_are_refused(run: Run, plans: list[BenchmarkPlan], words: tuple[str, ...]) -> None:
    assert run(*words).exit_code == 2
    assert plans == []


@pytest.mark.parametrize("error", [WaitTimeout("waited 60 s for more than 3 of 4 tasks"), RuntimeError("2 survived")])
def test_a_failure_of_the_measured_system_ends_with_an_error(
    run: Run, monkeypatch: pytest.MonkeyPatch, error: Exception
) -> None:
    def carry_out(*_: object) -> BenchmarkReport:
        raise error

    monkeypatch.setattr(plan, "run_plan", carry_out)
    ended = run()
    assert ended.exit_code == 1
    assert str(error) in ended.stderr


def test_a_missing_server_is_reported_with_what_to_install(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(servers, "path_binary", lambda: None)
    ended = run("bulk", "--profile", "real", "--quick")
    assert ended.exit_code == 5
    assert "apt-get install redis-server" in ended.stderr


def test_only_processes_outside_the_benchmark_count_as_others(monkeypatch: pytest.MonkeyPatch) -> None:
    busy, own, clock = iter([100.0, 104.0]), iter([50.0, 51.0]), iter([0.0, 2.0])
    monkeypatch.setattr("dts_tools.bench.machine.time", SimpleNamespace(monotonic=lambda: next(clock)))
    monkeypatch.setattr(machine, "_busy", lambda: next(busy))
    monkeypatch.setattr(machine, "own_cpu_time", lambda: next(own))
    with machine.measuring_background_load() as others:
        pass
    assert others.cores == pytest.approx(1.5)
