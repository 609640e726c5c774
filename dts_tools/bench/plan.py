"""The sections of `dts bench`, and the measurements of each."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from dts_tools.bench import server_speed
from dts_tools.bench.cancellation import measure_cancellation
from dts_tools.bench.latency import latency
from dts_tools.bench.machine import description, measuring_background_load
from dts_tools.bench.measurements import ENGINE, LOAD, RATE, SERVER, TIME, BenchmarkReport, Measurement, Reading, Series
from dts_tools.bench.system import Progress, Target
from dts_tools.bench.throughput import bulk, drain, python, spawn, stream

BARE_STORE = "the store's scripts, called in a loop"
BARE_WAY = "the same or, with Kafka, two messages"
BARE_COMMAND = "bash -c true between two writes that are synced to disk"
BARE_PYTHON = "posix_spawn of python in a loop per core"


@dataclass(frozen=True, slots=True)
class MeasurementSpec:
    """The description of a figure."""

    title: str
    unit: str
    floor: str


@dataclass(frozen=True, slots=True)
class Section:
    """One benchmark: its function, its number of tasks by default and with --quick, and its measurements."""

    measure: Callable[[Target, int, Progress], list[Reading]]
    tasks: int
    quick: int
    figures: Mapping[str, MeasurementSpec]
    group: str = ENGINE
    counts_tasks: bool = True
    """If not, its size is a number of runs or seconds, and --tasks can only lower it."""


SECTIONS: Mapping[str, Section] = {
    "result": Section(
        server_speed.result,
        60,
        20,
        {
            "result.p50": MeasurementSpec("submit to result: half within", TIME, BARE_COMMAND),
            "result.p95": MeasurementSpec("submit to result: 95 % within", TIME, BARE_COMMAND),
        },
        SERVER,
    ),
    "commands": Section(
        server_speed.commands,
        600,
        200,
        {"commands": MeasurementSpec("commands: /bin/true", RATE, "posix_spawn in a loop per core")},
        SERVER,
    ),
    "functions": Section(
        server_speed.functions,
        600,
        200,
        {
            "functions": MeasurementSpec("Python functions, each in its own process", RATE, BARE_PYTHON),
            "functions.reuse": MeasurementSpec("Python functions with reuse", RATE, "a line to a process and back"),
        },
        SERVER,
    ),
    "cli": Section(
        server_speed.cli,
        10,
        3,
        {"cli.submit": MeasurementSpec("the command: dts submit true", TIME, "an empty Python")},
        SERVER,
        counts_tasks=False,
    ),
    "idle": Section(
        server_speed.idle,
        6,
        2,
        {"idle": MeasurementSpec("processor time without tasks", LOAD, "the part that the store uses")},
        SERVER,
        counts_tasks=False,
    ),
    "drain": Section(drain, 10_000, 1_000, {"drain": MeasurementSpec("no-op tasks that waited", RATE, BARE_STORE)}),
    "stream": Section(
        stream,
        10_000,
        1_000,
        {"stream": MeasurementSpec("no-op tasks, submitted while the agent works", RATE, BARE_STORE)},
    ),
    "bulk": Section(bulk, 20_000, 2_000, {"bulk": MeasurementSpec("tasks submitted in bulk", RATE, BARE_STORE)}),
    "latency": Section(
        latency,
        400,
        100,
        {
            "latency.p50": MeasurementSpec("submit to result, at 50 a second: half within", TIME, BARE_WAY),
            "latency.p99": MeasurementSpec("submit to result, at 50 a second: 99 % within", TIME, BARE_WAY),
        },
    ),
    "spawn": Section(
        spawn,
        1_000,
        200,
        {
            "spawn.argv": MeasurementSpec("/bin/true as a list", RATE, "posix_spawn in a loop per core"),
            "spawn.shell": MeasurementSpec("/bin/true by bash -c", RATE, "posix_spawn of bash in a loop per core"),
        },
    ),
    "python": Section(
        python,
        500,
        100,
        {
            "python.script": MeasurementSpec("empty Python scripts", RATE, BARE_PYTHON),
            "python.call": MeasurementSpec("calls of a Python function", RATE, BARE_PYTHON),
        },
    ),
    "kill": Section(
        measure_cancellation,
        30,
        5,
        {
            "kill.p50": MeasurementSpec("cancel to all 7 processes gone: half within", TIME, "SIGKILL to each"),
            "kill.max": MeasurementSpec("cancel to all 7 processes gone: the longest", TIME, "SIGKILL to each"),
        },
    ),
}


@dataclass(frozen=True, slots=True)
class BenchmarkPlan:
    """One run of `dts bench`."""

    sections: Sequence[str]
    place: Target
    rounds: int
    quick: bool = False
    tasks: int | None = None
    """How many tasks for each section; None is the section's default."""

    def size(self, section: str) -> int:
        usual = SECTIONS[section].quick if self.quick else SECTIONS[section].tasks
        asked = self.tasks or usual
        return asked if SECTIONS[section].counts_tasks else min(asked, usual)


PlanProgress = Callable[[str, int, int, int], None]
"""Called with the section, the number of the round, and how many tasks are done of how many."""


def run_plan(plan: BenchmarkPlan, progress: PlanProgress) -> BenchmarkReport:
    """Measure all sections in each round, so that a slow period of the machine doesn't affect only one figure.

    Raises LabError, and WaitTimeout or RuntimeError if the measured system fails.
    """
    readings: list[Reading] = []
    others: dict[str, float] = {}
    for number in range(1, plan.rounds + 1):
        for name in plan.sections:

            def in_section(done: int, of: int, name: str = name, number: int = number) -> None:
                progress(name, number, done, of)

            in_section(0, plan.size(name))
            with measuring_background_load() as meanwhile:
                readings += SECTIONS[name].measure(plan.place, plan.size(name), in_section)
            others[name] = max(others.get(name, 0.0), meanwhile.cores)
    return BenchmarkReport(description(plan.place.profile), plan.rounds, list(_measurements(plan, readings, others)))


def _measurements(
    plan: BenchmarkPlan, readings: Iterable[Reading], others: Mapping[str, float]
) -> Iterator[Measurement]:
    read = list(readings)
    for section in plan.sections:
        for name, kind in SECTIONS[section].figures.items():
            mine = [reading for reading in read if reading.figure == name]
            yield Measurement(
                id=name,
                section=section,
                title=kind.title,
                floor_title=kind.floor,
                unit=kind.unit,
                dts=Series(tuple(reading.value for reading in mine)),
                floor=Series(tuple(reading.floor for reading in mine)),
                others=others[section],
                samples=tuple(sample for reading in mine for sample in reading.samples),
                group=SECTIONS[section].group,
            )
