"""A story whose first half runs on release 0.25.0."""

from collections.abc import Callable

from redis import Redis

from tests.stage5.automation.ledger.releases import new_system
from tests.stage5.automation.ledger.setups import Document, Work
from tests.stage5.automation.ledger.story import Story
from tests.stage5.automation.ledger.system import System
from tests.stage5.automation.ledger.watched import GREEN
from tests.support.migrations import migrate

OPEN = ("open", "unknown")


class UpgradeStory(Story):
    """The old release repeats and loses days, so the ledger judges only from the upgrade on."""

    def __init__(self, seed: int, old_system_at: Callable[[int], System]) -> None:
        super().__init__(seed, old_system_at)
        self.is_old = True
        self.ledger.is_on = False

    def play_across_upgrade(self, redis: Redis) -> None:
        """`redis` is the store of the old release."""
        self.play(0.5)
        if self.random.random() < 0.5:
            self.outage()
        was_listed = self.take_over_old_days()
        if self.random.random() < 0.3:
            self.outage()
        self.upgrade(redis)
        self.read_list()
        vanished = {work for work in was_listed - self.listed.keys() if not self.ledger.is_settled(work)}
        self.ledger.require(not vanished, f"lost: {min(vanished, default='')} was listed before the upgrade")
        self.check_list()
        self.check_refused(self.settled())
        self.play(0.5)
        self.finish()

    def take_over_old_days(self) -> set[Work]:
        """Keep in the ledger only the work about which the old release is right. Returns the work that it lists."""
        ledger = self.ledger
        self.owe_mail()
        known = {*ledger.owed, *ledger.closed, *(work for work, lines in ledger.lines.items() if lines)}
        shown: dict[Work, Document] = {}
        for name, day in sorted({(work.job, work.day) for work in known}):
            shown |= self.read_day(name, day)
        listed_ids = {(self.name_of(work["jobId"]), work["workId"]) for work in self.system.open_work()}
        listed = {work for work in shown if (work.job, shown[work]["workId"]) in listed_ids}
        for work in sorted({*known, *shown}):
            cell = shown.get(work, {"state": "no-record"})
            state = "unknown" if cell.get("maybeDone") else cell["state"]
            is_right = self._is_right(work, state, is_listed=work in listed)
            self.note(f"the old release shows {work} as {state}{'' if is_right else ', which is wrong'}")
            if not is_right:
                ledger.forget(work)
                listed.discard(work)
            elif work in listed or (state in OPEN and work.job != "mail"):
                ledger.owed.add(work)
            if state != "unknown" and any(line.outcome == "lost" for line in ledger.lines[work]):
                # For the old release, a lost agent was a failure like any other.
                ledger.payers.pop(work, None)
            for line in ledger.running(work):
                line.is_meant = True
                # The old release has no record of a manual run that has failed beside it.
                ledger.lines[work] = [
                    other for other in ledger.lines[work] if other.started <= line.started or other.outcome != "failed"
                ]
        # No machine has seen the runs that still wait for another one.
        self.machines.insisted.update(self.system.unfinished_runs())
        ledger.forget_calendar()
        return listed

    def _is_right(self, work: Work, state: str, *, is_listed: bool) -> bool:
        ledger = self.ledger
        if state == "closed":
            return ledger.is_closed(work)
        if state in GREEN:
            return ledger.is_done(work)
        if state == "running":
            return bool(ledger.running(work)) and not ledger.is_settled(work)
        if work.job == "mail" and not is_listed:
            # A day that waits for its leader is only in the table.
            return not (ledger.is_settled(work) or ledger.is_settled(work._replace(job="pay")))
        if not is_listed and self.first.asks_later(work, self.now):
            # After a change, its time comes again.
            return False
        return state == "unknown" or ((state == "open" or is_listed) and not ledger.is_settled(work))

    def upgrade(self, redis: Redis) -> None:
        self.note("upgrade")
        self.now += 5
        system = new_system(redis, self.now)
        migrate(system.cluster.store)
        self.system = self.machines.system = system
        self.is_old = False
        self.ledger.is_on = True
