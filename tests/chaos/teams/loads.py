"""The load for the features for teams: approvals, late runs, webhooks, calendars, trust, flows, projects, repairs."""

import itertools
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from common.store.tasks import TaskStore
from dts_client import Client
from tests.chaos.flows.budgets import BUDGET, BudgetLoad
from tests.chaos.flows.calls import CallLoad
from tests.chaos.flows.families import FamilyLoad
from tests.chaos.flows.runs import FlowLoad
from tests.chaos.load import Load, answered
from tests.chaos.messages.child_runs import FailingChildLoad
from tests.chaos.teams.approvals import ApprovalLoad
from tests.chaos.teams.calendars import CalendarLoad
from tests.chaos.teams.hooks import HookLoad
from tests.chaos.teams.late_runs import LateLoad
from tests.chaos.teams.once import OnceLoad
from tests.chaos.teams.payouts import PayoutLoad
from tests.chaos.teams.projects import ProjectLoad
from tests.chaos.teams.repairs import RepairLoad
from tests.chaos.teams.trust import TrustLoad
from tests.chaos.verdict import FeatureVerdict
from tests.stage5.agents.http.application import serving
from tests.stage5.automation.notifications.receiver import receiving
from tests.support.journal import Journal

SETTINGS = {"DTS_NOTIFY_NETWORKS": "127.0.0.1", "DTS_RUN_BUDGET": str(BUDGET)}
"""The receiver of notifications is on this machine. The budget is small enough to exceed."""


class TeamLoad:
    """`connect` returns a client with a token; the admin's for ''. `secret` is the value of all secrets."""

    def __init__(
        self,
        connect: Callable[[str], Client],
        store: TaskStore,
        load: Load,
        journal: Journal,
        secret: str,
        *,
        projects: ProjectLoad,
    ) -> None:
        self._cleanup = cleanup = ExitStack()
        admin = cleanup.enter_context(connect(""))
        ann, bob = (cleanup.enter_context(connect(_operator_token(admin, name))) for name in ("ann", "bob"))
        folder = Path(cleanup.enter_context(TemporaryDirectory(prefix="dts-flows-")))
        self.payouts = PayoutLoad(admin, bob, journal, folder, cleanup.enter_context(receiving()).url)
        self._parts = (
            projects,
            ApprovalLoad(admin, ann, bob, journal),
            LateLoad(admin, store, load, journal, cleanup.enter_context(receiving())),
            HookLoad(admin, journal, secret),
            CalendarLoad(admin, journal),
            TrustLoad(admin, ann, store, journal, secret),
            FlowLoad(admin, store, journal, folder, cleanup.enter_context(receiving()).url),
            BudgetLoad(admin, store, journal, cleanup.enter_context(receiving()).url),
            FamilyLoad(admin, store, journal),
            CallLoad(load, journal, cleanup.enter_context(serving())),
            FailingChildLoad(admin, journal),
            RepairLoad(admin, journal, folder, cleanup.enter_context(receiving()).url),
            OnceLoad(admin, ann, journal, folder, cleanup.enter_context(receiving()).url),
            self.payouts,
        )

    def start(self) -> None:
        for part in self._parts:
            part.start()

    def stop(self) -> None:
        """Call it when all faults are healed, and before the load stops."""
        # First end all requests. A part that waits for its runs would otherwise compete with new runs of the others.
        for part in self._parts:
            part.join()
        for part in self._parts:
            part.stop()

    def task_ids(self) -> list[str]:
        return [task_id for part in self._parts for task_id in part.task_ids()]

    def verdicts(self) -> list[FeatureVerdict]:
        """Call it when all tasks have ended."""
        return [FeatureVerdict(one.name, one.holds, len(one.task_ids()), list(one.problems())) for one in self._parts]

    def close(self) -> None:
        self._cleanup.close()


def _operator_token(admin: Client, name: str) -> str:
    # A new name for each try, because a token whose answer was lost can't be read again.
    names = (f"{name}-{number}" for number in itertools.count())
    return str(answered(lambda: admin.create_token(next(names), "operator", all_projects=True))["token"])
