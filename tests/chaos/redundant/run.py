"""A chaos run on a system without a single point of failure."""

import random
import shutil
import tempfile
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from common.store.tasks import TaskStore
from dts_tools.lab.until import WaitTimeout
from dts_tools.output.console import print_table
from tests.chaos.faults import FaultKind, FaultLoop
from tests.chaos.load import Load
from tests.chaos.redundant.faults import Outages
from tests.chaos.redundant.observer import Observer
from tests.chaos.redundant.promises import (
    CAUSES,
    MAX_PAUSE,
    PAUSES,
    REFUSALS,
    REPEATS,
    Outage,
    long_pauses,
    long_refusals,
    needless_repeats,
    unnamed_causes,
)
from tests.chaos.redundant.submitters import Submitters
from tests.chaos.redundant.system import System
from tests.chaos.redundant.three_servers import ThreeServers
from tests.chaos.redundant.work import LongTasks, Probes
from tests.chaos.run import MAX_LOST, Plan, save_faults, save_records, selected_kinds, with_audit_log, with_loud_tasks
from tests.chaos.verdict import FeatureVerdict, Verdict, check_run
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient

RATE = 3.0
"""Tasks per second that two cores carry beside the 21 processes, with room to catch up after a pause."""


class RedundantRun:
    def __init__(self, counts: Mapping[str, int], *, rate: float, seed: int, three_servers: bool = False) -> None:
        self._create_system = ThreeServers if three_servers else System
        self._counts = counts
        self._rate = rate
        self._seed = seed

    def play(self, plan: Plan, keep: Path) -> tuple[FaultLoop, Verdict, list[str]]:
        """Like `Run.play`. It also prints the pause and the refusals of each fault."""
        with ExitStack() as cleanup:
            folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="dts-chaos-")))
            system = self._create_system(folder / "home", self._counts, cleanup)
            wanted = selected_kinds(system.kinds, plan.only)
            cleanup.callback(_save_logs, system, keep)
            cleanup.callback(save_records, folder, keep)
            observer = _start(system, cleanup)

            queue_client = QueueClient(cleanup.enter_context(closing(system.connect())))
            store = queue_client.store
            journal = Journal(folder)
            client = system.client()
            load = Load(cleanup.enter_context(client), journal, folder / "calls.jsonl", self._rate, self._seed)
            load.start()
            agents = [member.name for member in system.with_role("agent")]
            long_tasks = LongTasks(agents, load, store, journal, folder)
            probes = Probes(agents, load, store, journal)
            probes.start()
            apis = zip((member.name for member in system.with_role("api")), system.addresses("api"), strict=True)
            submitters = Submitters(dict(apis), system.token, journal)
            submitters.start()

            outages = Outages(system, observer, probes, submitters, long_tasks, seed=self._seed)
            storm = FaultLoop(outages, random.Random(self._seed), every=(0, 0))
            wrong = _inject(storm, outages, wanted, plan)
            save_faults(storm, folder / "faults.jsonl")
            wrong += [f"{name} has ended" for name, member in system.members.items() if not member.process.runs()]
            long_tasks.end()
            probes.join()
            submitters.join()
            log = load.stop()

            verdict = check_run(
                system.world, queue_client, journal, log, storm.blows,
                gate=True, cancel_within=MAX_PAUSE + system.settings.grace, max_lost=MAX_LOST,
                other_tasks=lambda: submitters.task_ids,
            )  # fmt: skip
            injected = outages.injected
            refusals = submitters.refusals
            features = [
                FeatureVerdict("pauses", PAUSES, len(injected), list(long_pauses(injected, probes.sent))),
                FeatureVerdict("refusals", REFUSALS, len(injected), list(long_refusals(injected, refusals))),
                FeatureVerdict("causes", CAUSES, len(injected), list(unnamed_causes(injected))),
                FeatureVerdict("repeats", REPEATS, verdict.tasks, list(_repeats(store, journal, injected))),
            ]
            verdict = with_loud_tasks(replace(verdict, features=features), store, load)
            verdict = with_audit_log(verdict, store, load)
        (keep / "refusals.txt").write_text("".join(f"{refusal}\n" for refusal in refusals))
        rows = []
        for outage in injected:
            seconds = (outage.pause(probes.sent), outage.refused_for(refusals))
            rows.append((str(outage.kind), outage.link or outage.member, *(f"{value:.1f} s" for value in seconds)))
        print_table(("fault", "member", "pause", "refused"), rows)
        return storm, verdict, [*wrong, *probes.wrong, *submitters.wrong]


def _start(system: System, cleanup: ExitStack) -> Observer:
    click.echo(f"starting: {', '.join(system.servers)}", err=True)
    system.start_servers()
    observer = Observer(system, cleanup.enter_context(closing(system.registry())))
    for role in system.servers:
        observer.wait_until_complete(role)
    click.echo(f"starting: {', '.join(system.roles)}", err=True)
    for member in system.with_role(*system.roles):
        member.start()
    for role in system.roles:
        observer.wait_until_complete(role)
    return observer


def _inject(storm: FaultLoop, outages: Outages, wanted: Sequence[FaultKind], plan: Plan) -> list[str]:
    """Inject faults for the planned time, or else each kind once. Returns what went wrong with that."""
    deadline = time.monotonic() + plan.seconds

    def is_over() -> bool:
        count = len(storm.blows)
        is_complete = count >= len(wanted) if plan.each_kind_once else time.monotonic() >= deadline
        return count >= plan.most or is_complete

    try:
        outages.wait_until_all_work()
        if not plan.most:
            threading.Event().wait(plan.seconds)
        storm.rage(wanted, is_over, partial(click.echo, err=True))
    except WaitTimeout as error:
        return [f"a fault could not be done or healed: {error}"]
    return []


def _repeats(store: TaskStore, journal: Journal, outages: Sequence[Outage]) -> Iterator[str]:
    for task_id, lines in journal.by_task().items():
        started = [line.attempt for line in lines if line.what == "start"]
        for problem in needless_repeats(store.history(task_id), started, outages):
            yield f"{task_id}: {problem}"


def _save_logs(system: System, keep: Path) -> None:
    for log in system.data.glob("*/*.log"):
        shutil.copy(log, keep / f"{log.parent.name}.log")
