"""The failures that can be simulated, as a table."""

import signal
from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType

from dts_tools.lab.errors import StopTimeout, WrongState
from dts_tools.lab.home import ClusterMember
from dts_tools.lab.processes import KILL, end
from dts_tools.lab.until import WaitTimeout, until


@dataclass(frozen=True, slots=True)
class Fault:
    """A signal, the states in which a member can receive it, and the states that may follow."""

    verb: str
    sign: signal.Signals
    before: tuple[str, ...]
    after: tuple[str, ...]
    done: str
    inner: bool = False
    """Whether the signal goes to the process behind the member's fence, so that the fence keeps running."""


FAULTS: Mapping[str, Fault] = MappingProxyType(
    {
        fault.verb: fault
        for fault in (
            Fault("kill", signal.SIGKILL, ("running", "frozen"), ("dead", "stopped"), "killed"),
            Fault("freeze", signal.SIGSTOP, ("running",), ("frozen",), "frozen", inner=True),
            Fault("thaw", signal.SIGCONT, ("frozen",), ("running", "dead"), "thawed", inner=True),
            Fault("stop", signal.SIGTERM, ("running",), ("stopped",), "stopped"),
        )
    }
)


def check(fault: Fault, member: ClusterMember) -> None:
    """Raise WrongState if the member's current state does not allow this fault."""
    if member.state not in fault.before:
        raise WrongState(f"can't {fault.verb} {member.name}: it is {member.state}, not {' or '.join(fault.before)}")


def inject(fault: Fault, member: ClusterMember, within: float) -> None:
    """Send the signal, and wait until the state has changed. Raises StopTimeout after `within` seconds."""
    body = member.body
    if member.role == "postgres":
        _signal_postgres(member, fault.sign)
    else:
        (body if fault.inner else member.process).send(fault.sign)
    if fault.sign is signal.SIGKILL:
        # The fence is dead. The process behind it ends itself, but only if it is not frozen.
        body.send(signal.SIGCONT)
    try:
        until(lambda: member.state in fault.after and (member.process.alive() or not body.alive()), within)
    except WaitTimeout:
        raise StopTimeout(
            f"{member.name} (pid {member.pid}) is still {member.state} {within:g} s after {fault.sign.name}"
        ) from None


def _signal_postgres(member: ClusterMember, sign: signal.Signals) -> None:
    if sign is signal.SIGTERM:
        # After SIGTERM it would wait for all its clients.
        member.process.send(signal.SIGINT)
        return
    # Meanwhile it must not start another process.
    member.process.send(signal.SIGSTOP)
    until(lambda: member.state != "running")
    processes = [*member.backends, member.process]
    for process in processes:
        process.send(sign)
    if sign is signal.SIGKILL:
        end(processes, KILL)
