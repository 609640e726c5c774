"""StallCheck: finds work that waits for agents of which none starts a task, whatever the cause is."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cache

from common.features.stage5.rate_waits import next_start
from common.features.stage5.teams.projects import stored_key
from common.text.phrases import find_phrase, phrase
from common.text.timestamps import from_seconds
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.agents import AgentCheck
from stage5_ops.system.problems.finding.holders import Holders, read_holders, stalled_quota
from stage5_ops.system.problems.finding.store import AgentLoad, SurveyStore
from stage5_ops.system.problems.finding.survey import Survey, listed
from stage5_ops.system.problems.finding.waiting import Waiting, holding_up

KINDS = (Kind.AGENT_FULL, Kind.QUEUE_STALLED)
QUOTA = "maxRunning"
SHORTEST_IDLE = 30.0
"""Agents with a free slot get at least so many seconds to start a task, because the leader may have set it aside."""


class StallCheck:
    """Runs after `agents`. The tasks that fit the same agents form a line.

    It times the line and not its tasks, because scheduled runs expire while they wait, and new ones replace them.
    """

    def __init__(self, agents: AgentCheck) -> None:
        self._agents = agents
        self._waits_since: dict[tuple[str, ...], float] = {}

    def find(self, survey: Survey) -> Iterator[Problem]:
        if survey.halt or (Kind.CLOCK_JUMPED in survey.found and not survey.earlier(Kind.CLOCK_JUMPED)):
            self._waits_since = {}
            yield from (problem for problem in survey.known.values() if problem.kind in KINDS)
            return
        lines = self._lines(survey)
        if lines and survey.store.running_quota(survey.project):
            yield from self._at_quota(survey, [waiting for line in lines.values() for waiting in line])
            return
        self._waits_since = {names: min(self._waits_since.get(names, survey.now), survey.now) for names in lines}
        borrowed = self._agents.fleet.borrowed_by(survey.project)
        loads = {load.name: load for load in SurveyStore(survey.store).loads(sorted(set().union(*lines)), borrowed)}
        stalled: dict[str, tuple[list[AgentLoad], list[Waiting], float]] = {}
        # The widest line comes first, so that the lines for some of its agents join its problem.
        for names in sorted(lines, key=len, reverse=True):
            agents = [loads[name] for name in names]
            full = all(agent.full for agent in agents)
            known = [name for name in names if survey.earlier(Kind.AGENT_FULL, name)]
            goes_on = known if full else survey.earlier(Kind.QUEUE_STALLED)
            since = max(0.0 if goes_on else self._waits_since[names], *(agent.last_start for agent in agents))
            if survey.now - since >= max(survey.settings.problem_after, 0.0 if full else SHORTEST_IDLE):
                wider = [subject for subject, (others, *_) in stalled.items() if subject and agents[0] in others]
                subject = [*known, *wider, *names][0] if full else ""
                stalled.setdefault(subject, (agents, [], max(since, self._waits_since[names])))[1].extend(lines[names])
        for subject, (agents, tasks, since) in stalled.items():
            if not subject:
                yield holding_up(survey, _idle(agents, since), tasks)
            elif problem := _full(survey, subject, agents, tasks, since):
                yield holding_up(survey, problem, tasks)

    def _at_quota(self, survey: Survey, tasks: Sequence[Waiting]) -> Iterator[Problem]:
        """All tasks of a project at its quota form one line, which waits for no particular agent."""
        since, after = min(self._waits_since.get((), survey.now), survey.now), survey.settings.problem_after
        self._waits_since = {(): since}
        if survey.now - since < after and not survey.earlier(Kind.QUEUE_STALLED, QUOTA):
            return
        holders = stalled_quota(survey.store, survey.project, self._agents.fleet.agents, survey.now, after)
        if holders and not _in_one_run(survey, holders, tasks):
            oldest = holders.tasks[0]
            text = "If the oldest hangs, end it with `{}`, and shorten its `timeout`. Otherwise ask for a higher quota."
            advice, page = phrase("found.quota-do", text, oldest.run.cancel_command), oldest.run.page
            problem = Problem(Kind.QUEUE_STALLED, QUOTA, holders.text, advice, since=from_seconds(since), page=page)
            yield holding_up(survey, problem, tasks)

    def _lines(self, survey: Survey) -> dict[tuple[str, ...], list[Waiting]]:
        ready_for, taken = cache(self._agents.fleet.ready_for), cache(SurveyStore(survey.store).places_taken)
        allowed_at = cache(lambda key, rate: next_start(survey.store.redis, survey.store.keys, {key: rate}))
        # A shorter wait for a rate must not hide a stall, because other agents may use the key all the time.
        soon = survey.now + max(survey.settings.problem_after, SHORTEST_IDLE)
        lines = defaultdict(list)
        for waiting in self._agents.placeable:
            # A task leaves the queue for its limit or rate only when an agent has room for it.
            task = waiting.task
            if any(allowed_at(stored_key(task.project, key), rate) > soon for key, rate in task.spec.rates.items()):
                continue
            if all(taken(stored_key(task.project, key)) < slots for key, slots in task.spec.limits.items()):
                lines[ready_for(waiting.requirements)].append(waiting)
        return lines


def _full(
    survey: Survey, subject: str, agents: Sequence[AgentLoad], tasks: Sequence[Waiting], since: float
) -> Problem | None:
    holders = read_holders(survey.store, agents, survey.now, survey.project)
    summary = phrase("found.full-summary", "Agent {}.", holders.text)
    if not holders.tasks and find_phrase(holders.text, "team.full"):
        text = (
            "Ask the projects that have borrowed it to cancel their tasks; `dts agent unshare` only keeps further "
            "ones away. With two or more slots (DTS_SLOTS), guests never get the last free one."
        )
        return Problem(Kind.AGENT_FULL, subject, summary, phrase("team.full-do", text), since=from_seconds(since))
    if not holders.tasks or _in_one_run(survey, holders, tasks):
        return None
    oldest = holders.tasks[0]
    text = (
        "`dts logs {}` shows what the oldest does. If it hangs, end it with `{}`, and give such tasks a shorter "
        "`timeout`. Otherwise add an agent, or more slots (DTS_SLOTS)."
    )
    advice = phrase("found.full-do", text, oldest.task.task_id, oldest.run.cancel_command)
    if oldest.schedule:
        text = "{} To keep its schedule from filling the slot again, first run `dts schedule pause {}`."
        advice = phrase("found.full-pause", text, advice, oldest.schedule)
    return Problem(Kind.AGENT_FULL, subject, summary, advice, since=from_seconds(since), page=oldest.run.page)


def _in_one_run(survey: Survey, holders: Holders, tasks: Sequence[Waiting]) -> bool:
    """The long items of one run wait for their turns, and hold up nobody else."""
    one_of_each = {waiting.run: waiting.task.task_id for waiting in (*holders.tasks, *tasks)}
    return SurveyStore(survey.store).in_one_run(list(one_of_each.values()))


def _idle(agents: Sequence[AgentLoad], since: float) -> Problem:
    names = listed([agent.name for agent in agents if not agent.full])
    summary = phrase("found.stalled", "Tasks don't start, although agents that fit them have free slots: {}.", names)
    text = "Read the logs of the server and of those agents, then restart them. `dts doctor` checks the queue."
    advice = phrase("found.stalled-do", text)
    return Problem(Kind.QUEUE_STALLED, "", summary, advice, since=from_seconds(since), page="/tasks?status=PENDING")
