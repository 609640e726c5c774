"""Probes for processes, leases and registrations."""

from contextlib import suppress

from common.domain.status import Status
from dts_tools.demo.engine.probe import NO_REGISTRY, Probe
from dts_tools.demo.engine.snapshot import SystemSnapshot


def member(name: str, state: str) -> Probe:
    """The member is in this state: running, frozen, stopped or dead."""

    def see(picture: SystemSnapshot) -> str:
        found = picture.member(name)
        return found.state if found else "unknown"

    return Probe(see, state, lambda _: "dts ps", local=True)


def process(task: str, attempt: int, *, lives: bool) -> Probe:
    """The attempt has a live process if `lives`, otherwise it was assigned and has none."""

    def see(picture: SystemSnapshot) -> bool | str:
        if picture.processes_of(task, attempt):
            return True
        return False if picture.task(task).agent_of(attempt) else picture.away or "no such attempt"

    return Probe(
        see,
        lives,
        lambda names: f"ps axeww | grep '[T]ASK_ID={names.id(task)}' | grep TASK_ATTEMPT={attempt}",
        local=True,
        nearby=True,
    )


def started(task: str, *, lives: bool) -> Probe:
    """Like `process`, for the task's newest attempt. An attempt that waits for its start may go to another agent."""

    def see(picture: SystemSnapshot) -> object:
        return process(task, picture.task(task).verbs.count("assign"), lives=lives).see(picture)

    return Probe(see, lives, lambda names: f"ps axeww | grep '[T]ASK_ID={names.id(task)}'", local=True, nearby=True)


def overlap(task: str) -> Probe:
    """The task's second attempt has started, and the first one still has a process."""

    def see(picture: SystemSnapshot) -> bool:
        # Processes are read after Redis, so this is never true of attempts that ran one after the other.
        started = picture.task(task).trail.count(Status.RUNNING) > 1
        return started and bool(picture.processes_of(task, 1))

    return Probe(see, True, process(task, 1, lives=True).ask, nearby=True)


def lease(agent: str, *, held: bool) -> Probe:
    """The agent's lease is valid if `held`, otherwise expired."""
    return Probe(
        lambda picture: bool(picture.leases[agent].fields) if agent in picture.leases else "no such agent",
        held,
        lambda names: names.redis_cli("EXISTS", names.keys.agent(agent)),
        label="lease",
    )


def lease_lasts(agent: str, seconds: float) -> Probe:
    """The agent's lease is valid for more than so many seconds."""
    return Probe(
        lambda picture: agent in picture.leases and picture.leases[agent].left > seconds,
        True,
        lambda names: names.redis_cli("PTTL", names.keys.agent(agent)),
        label=f"lease>{seconds:g}s",
    )


def spooled(agent: str, task: str) -> Probe:
    """The agent's spool, a file on its disk, has a result of this task."""

    def see(picture: SystemSnapshot) -> bool:
        wanted = f'"{picture.names.id(task)}"'.encode()
        with suppress(FileNotFoundError):
            return any(wanted in file.read_bytes() for file in picture.names.home.glob(f"**/spool/{agent}/*"))
        return False

    return Probe(
        see, True, lambda names: f"cat {names.home}/cluster.data/{agent}/spool/{agent}/*", local=True, nearby=True
    )


def registered(role: str, count: int) -> Probe:
    """So many members with this role (agent or scheduler) are registered."""

    def see(picture: SystemSnapshot) -> int | str:
        known = picture.registry
        return len(known.agents if role == "agent" else known.schedulers) if known else NO_REGISTRY

    return Probe(
        see,
        count,
        lambda names: names.members(f"live-{role}s"),
        resized=lambda size: registered(role, size.roles[role]),
    )


def unregistered(task: str) -> Probe:
    """The agent of the task's first attempt is not registered."""

    def see(picture: SystemSnapshot) -> bool:
        agent = picture.task(task).agent_of(1)
        return bool(agent and picture.registry and agent not in picture.registry.agents)

    return Probe(see, True, lambda names: names.members("live-agents"))


def has_leader(*, by: str = "") -> Probe:
    """A registered scheduler leads. If `by` is a state, the leader's process is in that state."""

    def see(picture: SystemSnapshot) -> bool:
        known = picture.registry
        if not (known and known.leader in known.schedulers):
            return False
        leader = picture.member(known.leader)
        return not by or (leader is not None and leader.state == by)

    return Probe(see, True, lambda names: names.leader("scheduler"))


def state_of_agent(task: str, state: str) -> Probe:
    """The agent of the task's first attempt is in this state: running, frozen, stopped or dead."""

    def see(picture: SystemSnapshot) -> str:
        found = picture.member(picture.task(task).agent_of(1))
        return found.state if found else "unknown"

    return Probe(see, state, lambda _: "dts ps")
