"""Checks that the gate has let no run repeat work, unless somebody insisted or the repeat is meant: I55.

It does not read the records. It also compares the parameters of runs, so that a wrong work id can't hide a repeat.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence

from dts_tools.doctor.history.invariants import I55, Violation
from dts_tools.doctor.history.work.stored_work import StoredWork
from dts_tools.doctor.history.work.work_runs import WorkRun


def check_repeats(work: StoredWork, runs: Sequence[WorkRun]) -> Iterator[Violation]:
    """`runs` are those under the present rule, in the order in which they passed the gate."""
    by_work: dict[str, list[WorkRun]] = defaultdict(list)
    for run in runs:
        by_work[run.work_id].append(run)
        by_work[_values(work, run)].append(run)
    numbers = {run.number for run in runs}
    reported = set()
    for same in by_work.values():
        for index, run in enumerate(same[1:], 1):
            if run.name in reported or _may_repeat(work, run) or run.started is None:
                continue
            # A run that was deleted or retried since may have failed between the two, which opens the work again.
            is_complete = numbers.issuperset(range(same[index - 1].number + 1, run.number))
            is_complete = is_complete and not any(later.was_retried for later in same[index + 1 :])
            seen = _overlap(same[:index], run) or (_repeat(work, same[index - 1]) if is_complete else "")
            if seen:
                reported.add(run.name)
                yield Violation(I55, run.run_id, f"{seen}, and nobody has insisted", (_values(work, run),))


def _values(work: StoredWork, run: WorkRun) -> str:
    """Return a text that is equal only for runs of the same work."""
    if work.mode == "once":
        return json.dumps({name: run.params.get(name) for name in (*work.rule["keys"], *work.rule["days"])})
    return json.dumps([run.piece.get("period"), run.params], sort_keys=True)


def _may_repeat(work: StoredWork, run: WorkRun) -> bool:
    """Without `once`, a step follows the run around it, and some starts are meant to repeat their work."""
    is_meant = run.is_inner or "done" in run.piece.get("passes", "") or run.piece.get("isOnlyManual")
    is_meant = is_meant or run.fields["workOutdated"]
    return bool(run.fields["again"] or (is_meant and work.mode != "once"))


def _overlap(earlier: Sequence[WorkRun], run: WorkRun) -> str:
    for other in earlier:
        if other.fields["workProvisional"] or other.started is None or run.started is None:
            continue
        if other.started < run.ended and run.started < other.ended:
            return f"it ran beside {other.run_id}, which did the same work"
    return ""


def _repeat(work: StoredWork, previous: WorkRun) -> str:
    if previous.has_succeeded and not previous.fields["workProvisional"] and not previous.may_be_rolled_back:
        return f"it began although {previous.run_id} had done its work"
    if work.mode == "once" and previous.was_interrupted:
        return f"it began although {previous.run_id} was interrupted and may have done its work"
    return ""
