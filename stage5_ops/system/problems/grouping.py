"""Bounds the number of problems, because each one costs a message, and slows all projects."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from common.text.phrases import phrase
from stage5_ops.base.problems import Problem
from stage5_ops.system.problems.finding.waiting import MOST_RUNS
from stage5_ops.system.problems.store import Scan

MOST, MOST_WITHOUT_PROJECTS = 20, 200
"""How many problems of one kind a project may have before new ones are grouped."""
MORE = "+more"
"""The subject of such a group. No agent or job can have this name."""


def grouped(found: Sequence[Problem], before: Scan, most: int) -> Iterator[Problem]:
    """Yield the problems. Where a project has more than `most` of one kind, its new ones become one problem.

    Known problems stay, because their end would be sent as a repair. Free entries are not filled, because each scan
    sees other tasks of a long queue, and so problems would begin and end all the time.
    """
    known = {entry.problem.id for entry in before.entries}
    by_kind: dict[tuple[str, str], list[Problem]] = {}
    for problem in found:
        by_kind.setdefault((problem.project, problem.kind), []).append(problem)
    for problems in by_kind.values():
        if len(problems) <= most:
            yield from problems
            continue
        yield from (problem for problem in problems if problem.id in known)
        if rest := [problem for problem in problems if not (problem.id in known or before.silenced_until(problem.id))]:
            yield _as_one(rest)


def _as_one(problems: Sequence[Problem]) -> Problem:
    first = problems[0]
    text = "There are too many problems of this kind to list. This one represents at least {}, such as: {}"
    # A job's own receiver is found by its run.
    with_runs = [problem for at, problem in enumerate(problems) if at < MOST_RUNS or problem.jobs or problem.schedules]
    return replace(
        first,
        subject=MORE,
        summary=phrase("team.grouped", text, len(problems), first.summary),
        runs=tuple(dict.fromkeys(run for problem in with_runs for run in problem.runs)),
        schedules=tuple(sorted({name for problem in problems for name in problem.schedules})),
        jobs=tuple(sorted({name for problem in problems for name in problem.jobs})),
    )
