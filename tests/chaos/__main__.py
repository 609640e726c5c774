"""Injects faults into a whole system under load, then checks three independent records.

python -m tests.chaos --stage 5 --minutes 10
"""

import json
import random
import secrets
import shutil
import sys
import tempfile
import time
from contextlib import AbstractContextManager, ExitStack, closing
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from pathlib import Path

import click
from redis import Redis

from common.process.settings import Settings
from common.transports.redis.client import connect
from dts_client import Client
from dts_tools.cli.views.console import print_table
from dts_tools.doctor.history.archived import ArchiveRecords, archive_records
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import LabError
from dts_tools.lab.stages import MemberSpec, RoleCounts, stage
from dts_tools.lab.until import WaitTimeout
from stage5_ops.archive.reading.store import open_store
from tests.chaos.archive import RETENTION, ArchiveLoad
from tests.chaos.faults import FaultInjector, FaultKind, FaultLoop, kinds
from tests.chaos.jobs import JobLoad, make_key_file
from tests.chaos.joined import JOINED, JoinedFaults, Setting
from tests.chaos.leaks import Contents, archive_contents, file_contents, find_leaks, store_contents, topic_contents
from tests.chaos.load import WAITING, Load, task_client
from tests.chaos.teams.loads import SETTINGS as TEAM_SETTINGS
from tests.chaos.teams.loads import TeamLoad
from tests.chaos.verdict import Verdict, check_run, table_of
from tests.chaos.witnesses import check_witnesses
from tests.stage1.journal import Journal
from tests.stage1.queue_client import QueueClient

MAX_LOST, GRACE = 1000, 0.3
UNGATED = "3"
JOINED_LEASES = 2
"""The lease of joined agents, as a multiple of T."""


class NumberRange(click.ParamType):  # type: ignore[type-arg]  # generic only since click 8.4
    """A range like 5..10, or one number."""

    name = "SECONDS"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> tuple[float, float]:
        first, _, last = str(value).partition("..")
        try:
            return float(first), float(last or first)
        except ValueError:
            self.fail(f"{value!r} is no span of seconds like 5..10", param, ctx)


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--stage", "number", type=click.Choice(["2", "3", "4", "5"]), default="5", show_default=True)
@click.option(
    "--minutes", type=click.FloatRange(0.1), default=2.0, show_default=True, help="How long faults are injected."
)
@click.option("--faults", "most", type=click.IntRange(1), help="Stop after this many faults, if that comes first.")
@click.option("--every", type=NumberRange(), default="5..10", show_default=True, help="Seconds between two faults.")
@click.option("--profile", type=click.Choice(["embedded", "real"]), default="real", show_default=True)
@click.option(
    "--archive",
    type=click.Choice(["servers", "local", "none"]),
    help="In stage 5: PostgreSQL and S3, or SQLite and a folder.  [default: servers, or local if embedded]",
)
@click.option("--agents", type=click.IntRange(2), default=3, show_default=True)
@click.option("--joined", type=click.IntRange(0), default=2, show_default=True, help="Joined agents, in stage 5.")
@click.option("--schedulers", type=click.IntRange(1), default=2, show_default=True)
@click.option("--managers", type=click.IntRange(1), default=2, show_default=True)
@click.option("--apis", type=click.IntRange(1), default=2, show_default=True)
@click.option("--rate", type=click.FloatRange(1), default=50, show_default=True, help="Tasks per second.")
@click.option("--lease", type=click.FloatRange(1, 60), default=2, show_default=True, help="Seconds of a lease.")
@click.option("--only", multiple=True, help="Only these faults, like 'redis frozen' or 'agent' (repeatable).")
@click.option("--seed", type=int, help="Repeats the same faults and tasks.  [default: random]")
@click.option("--keep", type=click.Path(path_type=Path), help="Keep records and logs here, even if it passes.")
def chaos(
    *,
    number: str,
    minutes: float,
    most: int | None,
    every: tuple[float, float],
    profile: str,
    archive: str | None,
    agents: int,
    joined: int,
    schedulers: int,
    managers: int,
    apis: int,
    rate: float,
    lease: float,
    only: tuple[str, ...],
    seed: int | None,
    keep: Path | None,
) -> None:
    """Inject all kinds of faults under load, heal them, and check every task by the invariants.

    Tasks are submitted by the client library through the APIs. Some fail, take long or are cancelled. Each writes a
    journal. The faults kill, freeze or stop an agent, the leader, a manager, an API, Redis, ZooKeeper, Kafka,
    PostgreSQL or S3. With an archive, ended tasks leave Redis after seconds, while a reader pages through the list.
    Joined agents are also cut off, revoked and declared lost, while a task with `onAgentLost: wait` runs on them.
    In stage 5, a job with a secret is started and edited all the time; at the end, all data is searched for its value.
    Approvals race with rejections and their expiry, runs are late, a webhook is repeated, and a calendar is changed.

    \b
      python -m tests.chaos --minutes 10
      python -m tests.chaos --stage 3 --profile embedded --only redis --seed 7
      python -m tests.chaos --profile embedded --only joined

    Exit codes: 0 nothing was lost, and no invariant violated · 1 otherwise; each violation is shown with its evidence.
    """
    seed = secrets.randbelow(1_000_000) if seed is None else seed
    click.echo(f"seed {seed}", err=True)
    sizes = RoleCounts(
        agents=agents,
        schedulers=schedulers,
        managers=managers if number > "2" else None,
        apis=apis if number > "3" else None,
    )
    if archive not in (None, "none") and number != "5":
        raise click.UsageError("--archive needs --stage 5.")
    archive = archive or ("none" if number != "5" else "servers" if profile == "real" else "local")
    run = Run(number, profile, sizes, lease=lease, rate=rate, seed=seed, archive=archive)
    records = keep or Path(tempfile.gettempdir(), f"dts-chaos-{seed}-{secrets.token_hex(4)}")
    storm, verdict, wrong = run.play(
        Plan(minutes * 60, most or sys.maxsize, every, only, joined if number == "5" else 0), records
    )
    wrong += verdict.violations
    print_table(("fault", "times"), [(kind, str(times)) for kind, times in sorted(storm.counts().items())])
    print_table(("", "violations", "what holds"), table_of(verdict))
    for sentence in wrong:
        click.echo(sentence)
    click.echo(
        f"{len(storm.blows)} faults, {verdict.tasks:,} tasks: {verdict.lost} lost, {len(wrong)} violations; back "
        f"{max(verdict.recoveries, default=0.0):.1f} s at most after a fault was healed; all final "
        f"{verdict.settled_after:.1f} s after the last one; slowest task {verdict.slowest:.1f} s (T is {lease:g} s)"
    )
    failed = bool(verdict.lost or wrong)
    if failed or keep:
        click.echo(f"records and logs: {records}")
    else:
        shutil.rmtree(records)
    sys.exit(1 if failed else 0)


@dataclass(frozen=True, slots=True)
class Plan:
    """Which faults to inject, how often, and for how long."""

    seconds: float
    most: int
    every: tuple[float, float]
    only: tuple[str, ...]
    joined: int = 0
    """How many joined agents there are."""


class Run:
    """One system with its load and its faults."""

    def __init__(
        self, number: str, profile: str, sizes: RoleCounts, *, lease: float, rate: float, seed: int, archive: str
    ) -> None:
        self._archive = archive
        self._number, self._profile, self._sizes = number, profile, sizes
        self._lease, self._rate, self._seed = lease, rate, seed

    def play(self, plan: Plan, keep: Path) -> tuple[FaultLoop, Verdict, list[str]]:
        """Run it, and return the faults, the verdict and unexpected errors. Records and logs are copied to `keep`."""
        wrong: list[str] = []
        rng = random.Random(self._seed)
        with ExitStack() as cleanup:
            folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="dts-chaos-")))
            cluster = cleanup.enter_context(self._cluster(folder / "home"))
            redis = cleanup.enter_context(closing(connect(cluster.redis_url)))
            queue_client, journal, faults = (
                QueueClient(redis),
                Journal(folder),
                FaultInjector(cluster, redis, rng, self._lease),
            )
            cleanup.callback(_save_records, folder, keep)
            records = self._open_archive(cluster, folder, queue_client, cleanup)
            load = Load(
                task_client(cluster, queue_client.store), journal, folder / "calls.jsonl", self._rate, self._seed
            )
            load.waiting = WAITING if self._number == "5" else 0.0
            setting = Setting(cluster, queue_client.store, folder, journal, JOINED_LEASES * self._lease)
            joined = JoinedFaults(setting, faults, load, self._seed, cleanup)
            joined.join(plan.joined)
            wanted = _selected_kinds([*kinds(cluster), *joined.kinds()], plan.only)
            storm, over = FaultLoop(joined, rng, plan.every), time.monotonic() + plan.seconds
            jobs = (
                JobLoad(cleanup.enter_context(_api_client(cluster)), queue_client.store, journal)
                if self._number == "5"
                else None
            )
            files = _archive_load(setting, load, cleanup) if records else None
            team = _team_load(setting, load, jobs, cleanup) if jobs else None
            for one in filter(None, (jobs, load, files, team)):
                one.start()
            try:
                storm.rage(
                    wanted,
                    lambda: time.monotonic() >= over or len(storm.blows) >= plan.most,
                    lambda text: click.echo(text, err=True),
                )
            except (WaitTimeout, LabError) as error:
                wrong.append(f"a fault could not be done or healed: {error}")
            finally:
                _noted(storm, folder / "faults.jsonl")
                faults.heal_all()
                joined.heal_all()
                if jobs and team:
                    jobs.stop(FaultPeriods([(one.begun, one.healed) for one in storm.blows]))
                    team.stop()
                if files:
                    files.join()
                log = load.stop()
            ended = GRACE + 4.0 + 2 * self._lease + 5.0
            verdict = check_run(
                cluster, folder / "home", queue_client, journal, log, storm.blows,
                gate=self._number != UNGATED, cancel_within=ended, max_lost=MAX_LOST,
                other_tasks=lambda: [*jobs.run_ids(), *team.task_ids()] if jobs and team else [],
                archive=records, when_idle=files.wait_until_all_have_left if files else lambda: None,
            )  # fmt: skip
            if jobs and team:
                verdict = replace(verdict, features=team.verdicts())
                archived = archive_contents(records, queue_client.store) if records else None
                verdict = _with_jobs(verdict, jobs, _places(cluster, redis, folder, archived))
            if files:
                verdict = replace(verdict, archive_problems=list(files.problems(log.stored)))
            harmed = list(check_witnesses(joined.witnesses, queue_client.store, journal))
            wrong += joined.ended_agents()
        return storm, replace(verdict, witnesses=len(joined.witnesses), harmed=harmed), wrong

    def _cluster(self, home: Path) -> AbstractContextManager[Cluster]:
        times = {"DTS_LEASE": self._lease, "DTS_SESSION": self._lease, "DTS_GRACE": GRACE, "DTS_HEARTBEAT": 0.5}
        settings = {**times, "DTS_SLOTS": 16, "DTS_MAX_LOST": MAX_LOST, "DTS_RPC_TIMEOUT": 2}
        settings["DTS_JOINED_LEASE"] = JOINED_LEASES * self._lease
        env = {name: str(value) for name, value in settings.items()}
        if self._number == "5":
            env["DTS_SECRET_KEYS"] = str(make_key_file(home.parent))
            env |= TEAM_SETTINGS
        spec = stage(self._number)
        if self._archive != "none":
            env |= {"DTS_RETENTION": str(RETENTION), **self._local_archive(home.parent)}
        if self._archive == "servers":
            servers, members = [MemberSpec(role, role) for role in ("postgres", "s3")], spec.members
            spec = replace(spec, members=lambda sizes: [*servers, *members(sizes)])
        return Cluster.owned(home, spec, self._profile, sizes=self._sizes, env=env)

    def _local_archive(self, folder: Path) -> dict[str, str]:
        settings = {"DTS_ARCHIVE_URL": f"sqlite:///{folder}/archive.db", "DTS_ARCHIVE_FILES": f"{folder}/archive"}
        return settings if self._archive == "local" else {}

    def _open_archive(
        self, cluster: Cluster, folder: Path, queue_client: QueueClient, cleanup: ExitStack
    ) -> ArchiveRecords | None:
        """Let the client's store read the archive too, and return the archive for the checker."""
        if self._archive == "none":
            return None
        settings = Settings.load(cluster.environment | self._local_archive(folder))
        queue_client.store = cleanup.enter_context(open_store(queue_client.redis, settings))
        return cleanup.enter_context(archive_records(queue_client.redis, queue_client.keys, settings))


def _api_client(cluster: Cluster, token: str = "") -> Client:
    apis = [f"http://127.0.0.1:{member.port}" for member in cluster.members() if member.role == "api"]
    return Client(",".join(apis), token or cluster.environment["DTS_API_TOKEN"])


def _archive_load(setting: Setting, load: Load, cleanup: ExitStack) -> ArchiveLoad:
    environment, client = setting.cluster.environment, cleanup.enter_context(_api_client(setting.cluster))
    api = environment["DTS_API_URL"].partition(",")[0], environment["DTS_API_TOKEN"]
    return ArchiveLoad(client, api, setting.store, load, setting.journal)


def _team_load(setting: Setting, load: Load, jobs: JobLoad, cleanup: ExitStack) -> TeamLoad:
    # The webhook's secret has the same value as the job's, so one search covers both.
    team = TeamLoad(partial(_api_client, setting.cluster), setting.store, load, setting.journal, jobs.value)
    return cleanup.enter_context(closing(team))


def _places(cluster: Cluster, redis: Redis, folder: Path, archived: Contents | None) -> dict[str, Contents]:
    places = {"the store": chain(store_contents(redis), archived or ()), "the files": file_contents(folder)}
    if kafka := cluster.environment.get("DTS_KAFKA"):
        places["Kafka"] = topic_contents(kafka)
    return places


def _with_jobs(verdict: Verdict, jobs: JobLoad, places: dict[str, Contents]) -> Verdict:
    problems = [*jobs.problems(), *find_leaks(places, jobs.value, jobs.marker)]
    return replace(verdict, job_runs=len(jobs.run_ids()), job_problems=problems)


def _selected_kinds(possible: list[FaultKind], only: tuple[str, ...]) -> list[FaultKind]:
    found = [kind for kind in possible if not only or any(words in str(kind) for words in only)]
    if not found:
        known = ", ".join(map(str, possible))
        raise click.UsageError(f"--only names none of: {known}")
    return found


def _noted(storm: FaultLoop, path: Path) -> None:
    faults = [
        {"fault": str(one.kind), "member": one.member, "at": one.begun, "healed": one.healed} for one in storm.blows
    ]
    path.write_text("".join(f"{json.dumps(fault)}\n" for fault in faults))


def _save_records(folder: Path, keep: Path) -> None:
    """Copy the records and the logs of all processes."""
    keep.mkdir(parents=True, exist_ok=True)
    for path in (
        *(folder / name for name in ("journal", "calls.jsonl", "faults.jsonl")),
        *(folder / "home" / "cluster.run").glob("*.log"),
    ):
        if path.exists():
            shutil.copy(path, keep / path.name)
    for path in folder.glob(f"{JOINED}-*/log"):
        shutil.copy(path, keep / f"{path.parent.name}.log")


if __name__ == "__main__":
    chaos(prog_name="python -m tests.chaos")
