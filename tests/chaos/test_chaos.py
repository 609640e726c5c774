"""A short run of the chaos command on real servers, and tests of its parts."""

import random
from base64 import b64encode
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest
from click.testing import CliRunner
from redis import Redis

from common.domain.errors import Unanswered, Unavailable
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.audit.entry import AuditEntry
from common.store.tasks import TaskStore
from dts_client.status import Submitted
from dts_tools.doctor.history.client_log import ClientLog
from dts_tools.lab.until import until
from tests.chaos.__main__ import chaos
from tests.chaos.audit import audit_problems
from tests.chaos.faults import FaultKind, FaultLoop, InjectedFault
from tests.chaos.leaks import file_contents, find_leaks, store_contents
from tests.chaos.load import Load
from tests.chaos.verdict import _recoveries
from tests.support.journal import Journal
from tests.support.shared_stage import stage_on_shared_servers

pytestmark = pytest.mark.long

HURT = ("redis frozen", "redis killed", "zookeeper frozen", "leader frozen", "agent killed during a payment")
"""The faults that no other test injects into a whole system under load."""
SMALL = (
    *("--profile", "embedded", "--archive", "none", "--seed", "1", "--rate", "3"),
    *("--joined", "1", "--agents", "2", "--schedulers", "1", "--managers", "1", "--apis", "1"),
)


@pytest.mark.needs("bwrap")
@pytest.mark.timed(alone=True)
def test_a_stage_5_on_real_servers_loses_nothing_and_violates_no_invariant(
    binary_of: Callable[[str], Path], plain_topics: Callable[[str], str], monkeypatch: pytest.MonkeyPatch
) -> None:
    binary_of("real")
    words = ["--faults", str(len(HURT)), "--minutes", "3", "--every", "2..3", "--rate", "10", "--agents", "2"]
    words += ["--joined", "0", "--archive", "local"]
    with stage_on_shared_servers(plain_topics, "5", own="zookeeper", plain=True) as spec:
        monkeypatch.setattr("tests.chaos.run.stage", lambda _: spec)
        shown = CliRunner().invoke(chaos, [*words, "--seed", "5", *(word for one in HURT for word in ("--only", one))])
    assert shown.exit_code == 0, shown.output
    assert {line.split("\t")[0] for line in shown.stdout.splitlines()} >= set(HURT)
    assert "0 lost, 0 violations" in shown.stdout
    assert "not checked" not in shown.stdout
    loads = (
        "jobs",
        "archive",
        "approvals",
        "late",
        "hooks",
        "calendar",
        "trust",
        "flows",
        "budgets",
        "families",
        "calls",
        "messages",
        "output",
        "audit",
        "repairs",
        "once",
        "payouts",
    )
    assert all(f"{name}\t0 of " in shown.stdout for name in (*loads, "projects"))


@pytest.mark.needs("root", "bwrap")
@pytest.mark.timed(alone=True)
def test_a_wait_task_outlasts_a_joined_agents_outage_and_does_not_overlap_after_a_revocation(tmp_path: Path) -> None:
    # Joined agents get twice this lease. That outlasts a stall of the machine, which would be an unrecorded fault.
    faults = ["--only", "joined away", "--only", "joined revoked", "--faults", "2", "--every", "0", "--lease", "6"]
    shown = CliRunner().invoke(chaos, [*SMALL, *faults, "--keep", str(tmp_path)])
    assert shown.exit_code == 0, shown.output
    assert "wait\t0 of 2" in shown.stdout
    assert '"agent-lost:joined-' in (tmp_path / "messages.jsonl").read_text()


@pytest.mark.needs("root", "bwrap")
@pytest.mark.timed(alone=True)
def test_a_system_without_faults_reports_no_problem_and_no_warning() -> None:
    # The leases outlast a stall of the machine, which would be a fault.
    shown = CliRunner().invoke(chaos, [*SMALL, "--faults", "0", "--minutes", "0.15", "--lease", "20"])
    assert shown.exit_code == 0, shown.output
    assert "messages\t0 of " in shown.stdout


def test_an_unknown_fault_is_refused_with_the_known_ones(binary_of: Callable[[str], Path]) -> None:
    binary_of("real")
    shown = CliRunner().invoke(chaos, ["--stage", "2", "--profile", "embedded", "--only", "moon", "--faults", "1"])
    assert shown.exit_code == 2
    assert "redis frozen" in shown.output
    assert "kafka" not in shown.output


def test_a_machine_without_bubblewrap_is_refused_at_once(tmp_path: Path) -> None:
    shown = CliRunner().invoke(chaos, list(SMALL), env={"PATH": str(tmp_path)})
    assert shown.exit_code == 2
    assert "apt install bubblewrap" in shown.output


class RecordingInjector:
    """Faults that are only recorded."""

    def __init__(self) -> None:
        self.now = 0.0

    def strike(self, kind: FaultKind) -> InjectedFault:
        self.now += 1
        return InjectedFault(kind, "member", self.now, self.now + 0.5)


@pytest.mark.parametrize("seed", [1, 2])
def test_a_seed_repeats_the_same_faults_and_each_kind_occurs_in_turn(seed: int) -> None:
    wanted = [FaultKind(role, verb) for role in ("agent", "redis") for verb in ("kill", "freeze")]

    def raged() -> list[str]:
        storm = FaultLoop(RecordingInjector(), random.Random(seed), (0.0, 0.0))
        storm.rage(wanted, lambda: len(storm.blows) >= 8, lambda _: None)
        return [str(fault.kind) for fault in storm.blows]

    first = raged()
    assert first == raged()
    assert sorted(first[:4]) == sorted(first[4:]) == sorted(map(str, wanted))


class FailsOnce:
    """Raises an error the first time, then works."""

    def __init__(self) -> None:
        self.asked: dict[str, int] = {}

    def submit_all(self, submissions: Sequence[Submission], by: str = "") -> list[Submitted]:
        (one,) = submissions
        request = str(one.request_id)
        self.asked[request] = self.asked.get(request, 0) + 1
        if self.asked[request] == 1:
            raise Unanswered("the line broke")
        if self.asked[request] == 2:
            raise Unavailable("nobody there")
        return [Submitted(f"task-{request}", Answer.SAME)]

    def cancel(self, task_ids: Sequence[str], by: str = "") -> list[Answer]:
        return [Answer.REQUESTED]


def test_the_load_repeats_a_request_until_the_answer_is_known_and_logs_each_answer(tmp_path: Path) -> None:
    moody = FailsOnce()
    load = Load(moody, Journal(tmp_path), tmp_path / "calls", rate=200, seed=1)
    load.start()
    until(lambda: len(moody.asked) > 20, 30)
    log = load.stop()
    assert len(log.stored) == len(moody.asked)
    some = log.stored[0]
    assert [call.outcome for call in log.of(some, some.removeprefix("task-"))][:3] == ["unknown", "fail", "ok"]
    assert [call.outcome for call in ClientLog.read(tmp_path / "calls").calls] == [call.outcome for call in log.calls]


def test_recovery_is_measured_by_a_task_that_was_submitted_after_the_fault() -> None:
    fault = InjectedFault(FaultKind("redis", "kill"), "redis", 10, 12)
    assert list(_recoveries([(9, 30), (11, 12.5), (12.5, 15), (13, 14.5), (14, 0)], [fault])) == [2.5]
    assert list(_recoveries([(9, 30)], [fault])) == []


def test_a_missing_and_a_doubled_audit_entry_are_found(redis: Redis) -> None:
    store = TaskStore(redis)
    store.audit([AuditEntry("task.submit", ["once", "twice"]), AuditEntry("task.submit", ["twice"])])
    assert list(audit_problems(store, ["once", "twice", "never"])) == [
        "task twice has 2 entries in the audit log",
        "task never has 0 entries in the audit log",
    ]


def test_the_search_finds_a_secrets_value_and_says_if_it_saw_nothing(redis: Redis, tmp_path: Path) -> None:
    value = "value-0123456789abcdef"
    redis.xadd("audit", {"ids": f"marker {value}"})
    redis.hset("task:a", "content", "marker")
    (tmp_path / "spool").write_bytes(b64encode(f"x{value}\n".encode()))
    places = {"the store": store_contents(redis), "the files": file_contents(tmp_path)}
    assert list(find_leaks(places, value, "marker")) == [
        "the secret's value is in the store: audit",
        "the secret's value is in the files: spool",
        "the search of the files proves nothing: it has not found the marker either",
    ]
