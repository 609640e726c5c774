"""The late runs that no other problem explains."""

from collections.abc import Iterator

from common.text.phrases import phrase
from stage5_ops.automation.late_runs.model import LateRun
from stage5_ops.automation.late_runs.store import LateStore
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.base.runs import KINDS, RunRef
from stage5_ops.history.runs.reader import RunReader
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.survey import Survey, listed
from stage5_ops.system.problems.finding.waiting import MOST_RUNS

MOST = 300
"""How many late runs a round reads."""


def late_runs(survey: Survey) -> Iterator[Problem]:
    """Yield one problem for each job, and one for all other runs."""
    names = [name for name, _ in survey.own("late", lambda: _projects(survey).items(), lambda pair: pair[1])]
    # Explained runs come last, so that they don't crowd out the others.
    names.sort(key=survey.explained.__contains__)
    entries = LateStore(survey.store).entries(names[:MOST])
    if len(names) > MOST or not all(entries):
        yield from (problem for problem in survey.known.values() if problem.kind is ProblemKind.RUN_LATE)
    by_job: dict[str, list[LateRun]] = {}
    for run in filter(None, entries):
        explained = f"{run.kind}:{run.id}" in survey.explained or (survey.halt and run.kind == "schedule")
        if not explained or survey.reported(ProblemKind.RUN_LATE, run.job or ""):
            by_job.setdefault(run.job or "", []).append(run)
    for job, runs in by_job.items():
        ids = listed([run.id for run in runs])
        if job:
            summary = phrase("found.late-job", "The job {} is late: {} should have ended by now.", job, ids)
        else:
            summary = phrase("found.late", "Late: {} should have ended by now.", ids)
        refs = [RunRef(run.kind, run.id) for run in runs if run.kind != "schedule"]
        show = refs[0].show_command if refs else f"dts schedule get {runs[0].id}"
        yield Problem(
            ProblemKind.RUN_LATE,
            job,
            summary,
            phrase("found.late-do", "`{}` shows its state, and `dts late` lists all late runs.", show),
            page="/late",
            runs=tuple(refs[:MOST_RUNS]),
            schedules=tuple(sorted({run.id for run in runs if run.kind == "schedule"})),
            jobs=(job,) if job else (),
        )


def _projects(survey: Survey) -> dict[str, str]:
    """Return the project of each late run, by its name."""
    names = SurveyStore(survey.store).late_names(10 * MOST + 1, list(survey.projects))
    found = {name: survey.project_of(name.partition(":")[2]) for name in names}
    for kind in KINDS if len(survey.projects) > 1 else ():
        ids = [name.partition(":")[2] for name in names if name.startswith(f"{kind}:")]
        runs = RunReader(survey.store).origins(kind, ids)
        found |= {f"{kind}:{run_id}": run.project for run_id, run in zip(ids, runs, strict=True) if run.created_at}
    return found
