"""ScheduleCheck: finds the schedules that can't fire, or that skip their times because of unended runs."""

from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import cache

from common.domain.errors import Rejected
from common.features.schedules.admission import scheduled_run
from common.features.schedules.store import StoredSchedule
from common.features.stage5.rate_waits import rate_of_line
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import decode_phrases, find_phrase, phrase, with_phrases
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.base.runs import RunRef
from stage5_ops.system.problems.finding.agents import AgentCheck, nearest_of
from stage5_ops.system.problems.finding.holders import Holders, stalled_limit
from stage5_ops.system.problems.finding.store import SurveyStore, Suspect
from stage5_ops.system.problems.finding.survey import DAY, Survey, listed, minute, sentences

OVERDUE = 120
"""After how many seconds the leader should have started or skipped a time."""
REPLACED = 3
"""So many replaced runs in a row are a problem."""


class SuspectReader:
    """Reads only the schedules that may have changed since the last round."""

    def __init__(self, store: TaskStore) -> None:
        self._records = SurveyStore(store)
        self._next_checks: dict[str, float] = {}
        self._suspects: dict[str, Suspect] = {}

    def read(self, survey: Survey) -> list[Suspect]:
        next_checks = self._records.next_checks()
        # Each skipped time and each trouble moves the leader's next check, so the other schedules need not be read.
        overdue = 1000 * (survey.now - OVERDUE)
        same = {name for name, at in next_checks.items() if self._next_checks.get(name) == at and at > overdue}
        suspects = {name: old for name, old in self._suspects.items() if name in same and old.run in survey.explained}
        ids = [name for name in next_checks if name not in same or (name in self._suspects and name not in suspects)]
        suspects |= {suspect.id: suspect for suspect in self._records.suspects(ids, OVERDUE)}
        self._next_checks, self._suspects = next_checks, suspects
        pauses = PauseStore(survey.store).pauses() if suspects else []
        paused = {schedule_id for pause in pauses for schedule_id in pause["schedules"]}
        return [suspect for suspect in suspects.values() if not (suspect.id in paused or suspect.is_paused(survey.now))]


class ScheduleCheck:
    """Runs after `agents`, and leaves out what their problems explain."""

    def __init__(self, store: TaskStore, agents: AgentCheck, suspects: SuspectReader) -> None:
        self._suspects = suspects
        self._store, self._agents, self._records = store, agents, SurveyStore(store)
        self._first_skips: dict[str, float] = {}

    def find(self, survey: Survey) -> Iterator[Problem]:
        suspects = survey.own(
            "suspects", lambda: self._suspects.read(survey), lambda found: survey.project_of(found.id)
        )
        runs = {suspect.run for suspect in suspects}
        self._first_skips = {run: at for run, at in self._first_skips.items() if run in runs}
        stalled = cache(lambda limit: stalled_limit(self._store, limit, survey.now, survey.settings.problem_after))
        for suspect in suspects:
            if suspect.run:
                yield from self._stuck(survey, suspect, stalled)
        yield from self._broken(survey, [suspect for suspect in suspects if suspect.trouble])
        yield from _overdue(survey, sorted(suspect.id for suspect in suspects if not (suspect.run or suspect.trouble)))

    def _stuck(self, survey: Survey, suspect: Suspect, stalled: Callable[[str], Holders | None]) -> Iterator[Problem]:
        reported = survey.reported(Kind.SCHEDULE_STUCK, suspect.id)
        if (survey.halt or suspect.run in survey.explained) and not reported:
            return
        run, limit = RunRef.parse(suspect.run), suspect.waits_for.partition("limit:")[2]
        if suspect.at_limit:
            # A reported problem stays while new runs replace ended ones, so that it is not sent again for each.
            if (suspect.at_limit != "now" or run.page in survey.pages_of_holders) and not reported:
                return
            summary, advice = _at_own_limit(suspect, run)
        elif limit and (holders := stalled(limit)) and all(held.run != run for held in holders.tasks):
            # The problem of the lost agent says how to release such holders.
            if all(held.task.unreachable_since for held in holders.tasks) and not reported:
                return
            summary, advice = _behind_limit(suspect, holders)
        elif texts := self._lasts_too_long(survey, suspect, run):
            summary, advice = texts
        else:
            return
        survey.explained.update((suspect.run, f"schedule:{suspect.id}"))
        yield Problem(
            Kind.SCHEDULE_STUCK,
            suspect.id,
            summary,
            advice,
            page=run.page,
            runs=(run,),
            schedules=(suspect.id,),
            jobs=(suspect.job,) if suspect.job else (),
        )

    def _lasts_too_long(self, survey: Survey, suspect: Suspect, run: RunRef) -> tuple[str, str] | None:
        """Return the summary and the advice, if the run is a problem although no limit holds it up."""
        # With `overlap: replace`, the waiting run is always new. The delay of all problems still applies.
        has_waited = survey.now - to_seconds_or_zero(suspect.created_at) >= survey.settings.problem_after
        if suspect.waits_for.startswith("run:") and (has_waited or suspect.replaced):
            return _behind_run(suspect)
        if int(suspect.replaced or 0) >= REPLACED:
            return _always_replaced(suspect, run)
        if suspect.waits_for != "approval" and self._has_skipped_for_a_day(suspect, survey.now):
            if rate := rate_of_line(suspect.waits_for):
                return _behind_rate(suspect, run, rate)
            text = "The schedule {} has skipped its times for over a day, because its run of {} has not ended."
            return phrase("found.hangs", text, suspect.id, minute(suspect.created_at)), _give_up(run)
        return None

    def _has_skipped_for_a_day(self, suspect: Suspect, now: float) -> bool:
        created = to_seconds_or_zero(suspect.created_at)
        if now - created < DAY:
            return False
        if suspect.run not in self._first_skips:
            first = now
            for entry in reversed(self._records.schedule_history(suspect.id)):
                if entry.get("outcome") == "fired" or "pauseId" in entry:
                    break
                if entry.get("outcome") in ("skipped", "missed"):
                    first = to_seconds_or_zero(entry.get("at"))
            else:
                # The history is full of skipped times, so they follow each other closely.
                first = created
            if first == now:
                return False
            self._first_skips[suspect.run] = first
        return now - self._first_skips[suspect.run] >= DAY

    def _broken(self, survey: Survey, suspects: list[Suspect]) -> Iterator[Problem]:
        held: dict[str, tuple[Problem, dict[str, tuple[str, ...]]]] = {}
        for suspect, stored in zip(suspects, self._store.schedules([suspect.id for suspect in suspects]), strict=True):
            if not stored:
                continue
            name, why = suspect.id, with_phrases(suspect.trouble, decode_phrases(suspect.trouble_id))
            job = json_object(stored.spec_json).get("job")
            jobs = (str(job),) if job else ()
            survey.explained.add(f"schedule:{name}")
            if (cause := self._cause(survey, stored, why)) and not survey.reported(Kind.SCHEDULE_BROKEN, name):
                held.setdefault(cause.id, (cause, {}))[1][name] = jobs
                continue
            summary = phrase("found.broken", "The schedule {} can't start its runs: {}.", name, why)
            text = "Fix that, and it continues by itself. `dts schedule get {}` shows its definition."
            advice, page = phrase("found.broken-do", text, name), f"/schedules/{name}"
            yield Problem(Kind.SCHEDULE_BROKEN, name, summary, advice, page=page, schedules=(name,), jobs=jobs)
        for problem, schedules in held.values():
            if names := sorted(schedules.keys() - problem.schedules):
                waiting = phrase("found.schedules-wait", "Schedules that wait for it: {}.", listed(names))
                yield replace(
                    problem,
                    summary=sentences(problem.summary, waiting),
                    schedules=(*problem.schedules, *names),
                    jobs=tuple(sorted(set(problem.jobs).union(*schedules.values()))),
                )

    def _cause(self, survey: Survey, stored: StoredSchedule, why: str) -> Problem | None:
        """If a step with `onEach` has no agent because one takes no tasks, return the problem of that agent."""
        if not (no_agent := find_phrase(why, "trouble.no-agent")):
            return None
        try:
            run = scheduled_run(self._store, stored.schedule, stored.due, stored.due.state.waiting[0])
        except Rejected, ValueError, IndexError:
            return None
        step = run.tasks.get(no_agent.values[0]) if isinstance(run, Workflow) else None
        if not step:
            return None
        agents = self._agents.fleet.with_labels(step.labels.items())
        agent = nearest_of([agent for agent in agents if agent.abilities.ownership.owner == survey.project])
        return self._agents.problem_of(survey, agent) if agent else None


def _give_up(run: RunRef) -> str:
    text = "`{}` shows the run. To cancel it, so that the schedule continues: `{}`."
    return phrase("found.stuck-do", text, run.show_command, run.cancel_command)


def _at_own_limit(suspect: Suspect, run: RunRef) -> tuple[str, str]:
    text = "The schedule {} skips times, because its runs have reached its limit. The oldest is from {}."
    summary = phrase("found.at-limit", text, suspect.id, minute(suspect.created_at))
    text = "{} If new runs hang too, correct the command, or run `dts schedule pause {}`."
    return summary, phrase("found.at-limit-do", text, _give_up(run), suspect.id)


def _behind_limit(suspect: Suspect, holders: Holders) -> tuple[str, str]:
    text = "The schedule {} can't keep its times, because its run waits for {}."
    summary, oldest = phrase("found.behind-limit", text, suspect.id, holders.text), holders.tasks[0]
    text = "`dts logs {}` shows what the oldest does. If it hangs, end it with `{}`, and give it a shorter `timeout`."
    return summary, phrase("found.behind-limit-do", text, oldest.task.task_id, oldest.run.cancel_command)


def _behind_rate(suspect: Suspect, run: RunRef, rate: str) -> tuple[str, str]:
    text = "The schedule {} can't keep its times, because its run waits for the rate {}."
    summary = phrase("found.behind-rate", text, suspect.id, rate)
    text = "`{}` shows the run. Let the schedule fire less often, raise the rate, or submit fewer tasks with its key."
    return summary, phrase("found.behind-rate-do", text, run.show_command)


def _behind_run(suspect: Suspect) -> tuple[str, str]:
    name = suspect.waits_for.removeprefix("run:")
    text = "The schedule {} can't keep its times, because its run waits for the run {}."
    # Commands take the name of a run like an id of either kind.
    return phrase("found.behind-run", text, suspect.id, name), _give_up(RunRef("workflow", name))


def _always_replaced(suspect: Suspect, run: RunRef) -> tuple[str, str]:
    text = "No run of the schedule {} ends: {} runs in a row were replaced by the next one."
    summary = phrase("found.replaced", text, suspect.id, suspect.replaced)
    text = (
        "`{}` shows the current run. If it hangs, correct the command; if it needs more time, use `overlap: skip`. "
        "If it is meant to run until it is replaced, run `dts silence schedule-stuck:{} --for 365d`."
    )
    return summary, phrase("found.replaced-do", text, run.show_command, suspect.id)


def _overdue(survey: Survey, names: list[str]) -> Iterator[Problem]:
    """Yield one problem for all schedules whose times get no run, although nothing is wrong with them."""
    if not names:
        return
    survey.explained.update(f"schedule:{name}" for name in names)
    if survey.halt:
        halt = survey.found[survey.halt.id]
        yield replace(halt, schedules=tuple(sorted({*halt.schedules, *names})))
        yield from survey.reported(Kind.SCHEDULE_BROKEN)
        return
    summary = phrase("found.overdue", "These schedules are due, but get no runs: {}.", listed(names))
    text = "If the queue is full, cancel waiting tasks or raise DTS_PENDING_BOUND. Otherwise read the scheduler's log."
    advice = phrase("found.overdue-do", text)
    yield Problem(Kind.SCHEDULE_BROKEN, "", summary, advice, page="/tasks?status=PENDING", schedules=tuple(names))
