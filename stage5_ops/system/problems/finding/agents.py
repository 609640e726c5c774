"""AgentCheck: finds lost and unready agents with the runs that they hold up, and runs that fit no agent."""

import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cache, partial

from common.domain.messages import CANT_SEND
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.advice import open_offer
from common.features.stage5.teams.projects import Ownership
from common.strategies.pool import Requirements, fits, fits_if_accepted
from common.text.phrases import phrase
from stage2_zk.scheduler.explanations import rejection_reason
from stage5_ops.agents.presence.store import STALLED
from stage5_ops.base.agent_api.protocol import WHILE_STOPPING
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.fleet import LOSES_LEASE, QUARANTINED, Agent, Fleet, FleetReader, State
from stage5_ops.system.problems.finding.registrations import UNREGISTERED, RegistrationCheck
from stage5_ops.system.problems.finding.survey import (
    API_DOWN,
    KAFKA_DOWN,
    Survey,
    in_project,
    listed,
    minute,
    sentences,
)
from stage5_ops.system.problems.finding.waiting import Waiting, WaitingReader, holding_up

AT_FAULT = {State.LOST: Kind.AGENT_LOST, State.UNREADY: Kind.AGENT_UNREADY}
RECONNECTS_WITHIN = 15.0
"""How many seconds an agent has to send again after an outage of Kafka."""


class AgentCheck:
    """Each waiting task belongs to one problem at most: that of the agent that is nearest to running it."""

    def __init__(self, agents: FleetReader, tasks: WaitingReader, registrations: RegistrationCheck) -> None:
        self._registrations = registrations
        self._agents, self._tasks = agents, tasks
        self._kafka_down_at = 0.0
        self.fleet = Fleet({})
        """The project's agents, as they were last read."""
        self._offered: list[tuple[Agent, Ownership]] = []
        self.placeable: list[Waiting] = []
        """The waiting tasks that fit an agent which is ready."""

    def find(self, survey: Survey) -> Iterator[Problem]:
        fleet = survey.once("fleet", lambda: self._read_fleet(survey))
        self.fleet, self.placeable = fleet.serving(survey.project, survey.machines), []
        self._offered = [
            (agent, machine)
            for name, machine in survey.machines.items()
            if survey.project in machine.offered and (agent := fleet.agents.get(name)) and agent.state is State.READY
        ]
        # A restored system knows the agents of the old one, which have had no reason to connect yet.
        if Kind.ON_HOLD in survey.found:
            return
        of_all, damaged = survey.once("waiting", self._tasks.read)
        tasks = survey.own("tasks", lambda: of_all, lambda waiting: waiting.task.project)
        for problem in survey.known.values():
            if problem.kind is Kind.NO_AGENT_FITS and any(run.id in damaged for run in problem.runs):
                yield problem
        yield from self._by_cause(survey, tasks)

    def problem_of(self, survey: Survey, agent: Agent) -> Problem | None:
        """Return the problem for work that needs this agent. For a stopped or drained one, it may be a new problem."""
        if agent.state in (State.DRAINED, State.STOPPED):
            new = Problem(Kind.NO_AGENT_FITS, agent.name, *_left_on_purpose(agent), page=f"/agents/{agent.name}")
            return survey.found.get(new.id, new)
        if agent.state in AT_FAULT:
            return survey.found.get(f"{AT_FAULT[agent.state]}:{agent.name}")
        return survey.found.get(API_DOWN) if agent.name in self.fleet.cut_off else None

    def _read_fleet(self, survey: Survey) -> Fleet:
        fleet = self._agents.read(survey.now, survey.known_anywhere)
        if KAFKA_DOWN in survey.found or KAFKA_DOWN in survey.known_anywhere:
            self._kafka_down_at = survey.now
        if abs(survey.now - self._kafka_down_at) < RECONNECTS_WITHIN:
            fleet = _excused_by_kafka(fleet, survey)
        return self._registrations.marked(fleet, survey)

    def _by_cause(self, survey: Survey, tasks: Sequence[Waiting]) -> Iterator[Problem]:
        nearest, subject_of = cache(self._nearest), cache(partial(_subject, survey))
        by_agent: defaultdict[str, list[Waiting]] = defaultdict(list)
        unfit: defaultdict[str, list[Waiting]] = defaultdict(list)
        for waiting in tasks:
            agent = nearest(waiting.requirements)
            if waiting.task.unreachable_since:
                by_agent[waiting.task.agent].append(waiting)
            elif not agent or agent.state in (State.DRAINED, State.STOPPED):
                unfit[subject_of(waiting.requirements, agent.name if agent else "")].append(waiting)
            elif agent.state is State.READY:
                self.placeable.append(waiting)
            else:
                by_agent[agent.name].append(waiting)
        for name, agent in self.fleet.agents.items():
            yield from _problems_of(survey, agent, by_agent.get(name, ()))
        yield from _api_down(survey, self.fleet.cut_off, by_agent)
        for subject, held in unfit.items():
            yield holding_up(survey, self._no_fit(subject, held[0], nearest(held[0].requirements)), held)
        # One that was only kept from the round before has its runs already.
        if survey.halt and not survey.halt.runs:
            yield holding_up(survey, survey.halt, self.placeable)

    def _nearest(self, requirements: Requirements) -> Agent | None:
        return nearest_of(
            [agent for agent in self.fleet.with_labels(requirements[1]) if fits(agent.abilities, requirements)]
        )

    def _no_fit(self, subject: str, oldest: Waiting, agent: Agent | None) -> Problem:
        asked, project = oldest.requirements, oldest.task.project
        labels = asked[1]
        if agent:
            summary, advice = _left_on_purpose(agent)
        elif offers := [
            lent.name for lent, machine in self._offered if fits_if_accepted(lent.abilities, machine, asked)
        ]:
            summary = phrase("team.unfit", "No agent of the project {} fits.", project)
            advice = phrase("found.full-summary", "Agent {}.", open_offer(min(offers), project))
        elif other := nearest_of(self.fleet.with_labels(labels)):
            _, why = rejection_reason(oldest.task, other.abilities)
            summary = phrase("found.unfit", "No agent fits ({}: {}).", other.name, why)
            command = in_project("dts agent token", oldest.task.project)
            advice = phrase("found.unfit-do", "Change that agent, or add one that fits: `{}`.", command)
        else:
            pairs = [f"{label}={value}" for label, value in labels]
            if pairs:
                summary = phrase("found.no-label", "No agent has the label {}.", " + ".join(pairs))
            else:
                summary = phrase("found.no-agent", "No agent is running.")
            advice = _add_agent(oldest)
        cancel = phrase("found.cancel", "To cancel a run: `{}`.", oldest.run.cancel_command)
        return Problem(Kind.NO_AGENT_FITS, subject, summary, sentences(advice, cancel), page=oldest.run.page)


def nearest_of(agents: Sequence[Agent]) -> Agent | None:
    """Return the agent that is nearest to taking tasks. Of several that are away, that is the one that left last."""
    usable = (agent for agent in agents if agent.state is not State.REVOKED)
    return max(usable, key=lambda agent: (-agent.state.value, agent.seen_at), default=None)


def _excused_by_kafka(fleet: Fleet, survey: Survey) -> Fleet:
    """Count the agents that can't send as ready, so that an outage of Kafka is one problem."""
    agents = dict(fleet.agents)
    for name, agent in fleet.agents.items():
        # The end of a problem from before the outage would be sent as a repair.
        is_known = f"{Kind.AGENT_UNREADY}:{name}" in survey.known_anywhere
        if agent.state is State.UNREADY and agent.unready == CANT_SEND and not is_known:
            agents[name] = replace(agent, state=State.READY, unready="")
    return replace(fleet, agents=agents)


def _left_on_purpose(agent: Agent) -> tuple[str, str]:
    if agent.state is State.DRAINED and agent.seen_at:
        text = "Agent {} is drained and not running, and no other agent can do its work."
        summary = phrase("found.retired", text, agent.name)
        text = "Add an agent like it, or start it and run `dts agent resume {}`."
        advice = phrase("found.retired-do", text, agent.name)
    elif agent.state is State.DRAINED:
        summary = phrase("found.drained", "Agent {} is drained, and no other agent can do its work.", agent.name)
        advice = phrase("found.drained-do", "Run `dts agent resume {}`, or add an agent like it.", agent.name)
    elif agent.unready in WHILE_STOPPING and not agent.seen_at:
        text = "Agent {} is stopping, and waits for its running tasks. No other agent can do its work."
        summary = phrase("found.stopping", text, agent.name)
        text = "Wait, or end those tasks with `dts cancel`; `dts list --agent {}` shows them. Then start it again."
        advice = phrase("found.stopping-do", text, agent.name)
    else:
        text = "Agent {} was stopped, and no other agent can do its work."
        summary = phrase("found.stopped", text, agent.name)
        advice = phrase("found.stopped-do", "Start the agent on the machine {}.", agent.host)
    return summary, advice


def _api_down(survey: Survey, agents: Sequence[str], by_agent: Mapping[str, Sequence[Waiting]]) -> Iterator[Problem]:
    if not agents:
        return
    summary = phrase("found.api", "The API does not answer, so these joined agents are cut off: {}.", listed(agents))
    text = "Its process may be frozen or stopped. Read the server's log, then restart `dts server` or the task-api."
    problem = Problem(Kind.SERVER_DOWN, "API", summary, phrase("found.api-do", text), page="/system")
    yield holding_up(survey, problem, [waiting for name in agents for waiting in by_agent.get(name, ())])


def _add_agent(waiting: Waiting) -> str:
    labels = [f"{label}={value}" for label, value in waiting.requirements[1] if label != AGENT_LABEL]
    command = "dts agent token" + "".join(f" --label {shlex.quote(label)}" for label in labels)
    add = phrase(
        "found.add-agent",
        "Add such an agent; `{}` prints the command for it.",
        in_project(command, waiting.task.project),
    )
    text = "If the label is mistyped, correct it in the job or schedule instead, and cancel the runs that wait."
    return sentences(add, phrase("found.mistyped", text)) if labels else add


def _subject(survey: Survey, requirements: Requirements, agent: str) -> str:
    """Return the agent that was stopped or drained, or else what the task asks for. A known subject is kept."""
    task_type, labels, *_ = requirements
    asked = ",".join(f"{label}={value}" for label, value in sorted(labels)) or f"type={task_type}"
    return agent if agent and not survey.earlier(Kind.NO_AGENT_FITS, asked) else asked


def _problems_of(survey: Survey, agent: Agent, tasks: Sequence[Waiting]) -> Iterator[Problem]:
    name = agent.name
    awaited = [waiting.task for waiting in tasks if waiting.task.unreachable_since] if agent.seen_at else []
    if unproved := [waiting for waiting in tasks if _is_of_earlier_boot(waiting, agent)]:
        yield holding_up(survey, _restarted(agent, max(waiting.task.wait_until for waiting in unproved)), unproved)
        tasks = [waiting for waiting in tasks if not _is_of_earlier_boot(waiting, agent)]
    if awaited and agent.state is State.REVOKED:
        yield holding_up(survey, _unconfirmed(agent, max(task.wait_until for task in awaited)), tasks)
    elif awaited or agent.state is State.LOST:
        yield holding_up(survey, _lost(survey, agent, max((task.wait_until for task in awaited), default="")), tasks)
        yield from survey.reported(Kind.AGENT_UNREADY, name)
    elif agent.state is State.UNREADY:
        yield holding_up(survey, _unready(agent), tasks)
    elif agent.state is State.UNKNOWN:
        survey.explained.update(waiting.run.member for waiting in tasks)
        for kind in (*AT_FAULT.values(), Kind.NO_AGENT_FITS, Kind.AGENT_FULL):
            if not (unproved and kind is Kind.AGENT_LOST):
                yield from survey.earlier(kind, name)


def _is_of_earlier_boot(waiting: Waiting, agent: Agent) -> bool:
    is_connected = bool(agent.lease.boot) and not agent.seen_at
    return is_connected and bool(waiting.task.unreachable_since) and waiting.task.boot != agent.lease.boot


def _restarted(agent: Agent, awaited_until: str) -> Problem:
    name = agent.name
    text = "Agent {} has started again, and can't prove that its earlier tasks have ended."
    summary = phrase("found.unproved", text, name)
    text = (
        "They may still run, so dts waits until {}. If its old container is gone or its machine was restarted, "
        "run `dts agent lost {}`. Its new tasks keep running."
    )
    advice = phrase("found.unproved-do", text, minute(awaited_until), name)
    return Problem(Kind.AGENT_LOST, name, summary, advice, page=f"/agents/{name}/lost")


def _unconfirmed(agent: Agent, awaited_until: str) -> Problem:
    name = agent.name
    summary = phrase("found.unconfirmed", "Agent {} is revoked, and has not confirmed that its tasks have ended.", name)
    advice = _wait_advice(name, awaited_until)
    return Problem(Kind.AGENT_LOST, name, summary, advice, page=f"/agents/{name}/lost")


def _wait_advice(name: str, awaited_until: str) -> str:
    text = "Tasks may still run there, so dts waits until {}. If the machine is off, run `dts agent lost {}`."
    return phrase("found.awaited-do", text, minute(awaited_until), name)


def _unready(agent: Agent) -> Problem:
    name = agent.name
    summary = phrase("found.unready", "Agent {} can't start tasks: {}.", name, agent.unready)
    if agent.unready == QUARANTINED:
        text = (
            "Read its log on the machine {}, and remove the cause, like a lack of memory. "
            "A direct agent needs the servers' DTS_KAFKA, and must reach every broker. Then run `dts agent resume {}`."
        )
        advice = phrase("found.quarantined-do", text, agent.host, name)
    elif agent.unready == LOSES_LEASE:
        summary = phrase("found.lapses", "Agent {} keeps losing its lease, which interrupts its work.", name)
        text = "Read its log on the machine {}. Unless it keeps restarting, check the network and any proxy."
        advice = phrase("found.lapses-do", text, agent.host)
    elif agent.unready == UNREGISTERED:
        text = (
            "Read its log on the machine {}. An agent that is stopping first sends its remaining output. "
            "Otherwise check that it has the servers' DTS_ZOOKEEPER, and can reach it."
        )
        advice = phrase("found.unregistered-do", text, agent.host)
    elif agent.unready == STALLED:
        text = "Read its log on the machine {}. The agent accepts tasks again when its requests are answered."
        advice = phrase("found.not-fetching-do", text, agent.host)
    else:
        text = "Fix that on the machine {}. The agent then accepts tasks again by itself."
        advice = phrase("found.unready-do", text, agent.host)
    return Problem(Kind.AGENT_UNREADY, name, summary, advice, page=f"/agents/{name}")


def _lacks_its_server(survey: Survey, agent: Agent) -> bool:
    """Return whether it is the local agent of a server that is unavailable. Such an agent can't use another server."""
    managers = survey.cluster["managers"]
    if not (agent.joined and managers) or any(manager["host"] == agent.host for manager in managers):
        return False
    return agent.name in survey.local_agents


def _lost(survey: Survey, agent: Agent, awaited_until: str) -> Problem:
    name = agent.name
    summary = phrase("found.lost", "Agent {} is lost: it has not answered since {}.", name, minute(agent.seen_at))
    check = phrase("found.lost-do", "Check that the machine {} is on and connected, and start its agent.", agent.host)
    if _lacks_its_server(survey, agent):
        text = "The server on the machine {} is unreachable, so its own agent {} has been cut off since {}."
        summary = phrase("found.serverless", text, agent.host, name, minute(agent.seen_at))
        text = "Check that the machine {} is on and connected, and start `dts server` or the unit dts-server there."
        check = phrase("found.serverless-do", text, agent.host)
    if awaited_until:
        otherwise, page = _wait_advice(name, awaited_until), f"/agents/{name}/lost"
    else:
        command = f"dts agent {'revoke' if agent.joined else 'drain'} {name}"
        otherwise, page = phrase("found.gone-do", "If it is gone for good, run `{}`.", command), "/agents"
    return Problem(Kind.AGENT_LOST, name, summary, sentences(check, otherwise), page=page)
