"""Faults at the worst moment of a payout: its command has paid, but dts has no result yet."""

import itertools
import time
from dataclasses import replace

from tests.chaos.faults import FaultInjector, FaultKind, InjectedFault, Injector
from tests.chaos.joined import JoinedFaults
from tests.chaos.teams.payouts import WITH_ONCE, WITHOUT_ONCE, PayoutLoad

_DIRECT = {
    FaultKind("agent", "killed during a payment"): "kill",
    FaultKind("agent", "frozen during a payment"): "freeze",
    FaultKind("leader", "killed during a payment"): "kill",
    FaultKind("manager", "killed during a payment"): "kill",
}
_CUT_OFF = FaultKind("agent", "cut off during a payment")
"""Only a joined agent has a link of its own."""


def payout_kinds(joined: JoinedFaults) -> list[FaultKind]:
    return [*_DIRECT, *([_CUT_OFF] if joined.labels() else [])]


class PayoutFaults:
    """Hits the agent that pays, or the roles that handle its result. `others` injects all other kinds of faults."""

    def __init__(self, payouts: PayoutLoad, direct: FaultInjector, joined: JoinedFaults, others: Injector) -> None:
        self._payouts = payouts
        self._direct = direct
        self._joined = joined
        self._others = others
        # The job with `once` is hit more often, because it promises more.
        self._jobs = itertools.cycle((WITH_ONCE, WITH_ONCE, WITHOUT_ONCE))

    def strike(self, kind: FaultKind) -> InjectedFault:
        if kind not in payout_kinds(self._joined):
            return self._others.strike(kind)
        verb = _DIRECT.get(kind, "cut off")
        with self._payouts.paying(next(self._jobs), self._joined.labels() if kind == _CUT_OFF else {}) as agent:
            if kind.role == "agent":
                return replace(self._hit(agent, verb), kind=kind)
        # The command is ending now.
        return replace(self._direct.strike(FaultKind(kind.role, verb)), kind=kind)

    def _hit(self, agent: str, verb: str) -> InjectedFault:
        kind = FaultKind("agent", verb)
        begun = time.time()
        if self._joined.hit(agent, verb):
            return InjectedFault(kind, agent, begun, time.time())
        return self._direct.strike(kind, agent)
