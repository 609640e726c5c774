"""The output of `dts doctor --history`."""

from collections.abc import Iterator

from dts_tools.doctor.history.checker import InvariantResult
from dts_tools.doctor.history.invariants import Violation
from dts_tools.doctor.history.store_scan import HistoryReport
from dts_tools.output.console import Cell, on_terminal, print_details, print_json, print_line, print_note, print_table

SHOWN = 20
"""How many violations are shown on a terminal."""
INVARIANT = "invariant"
_STYLES = {"ok": "green", "bad": "bold red", "unchecked": "dim"}


def show(visited: HistoryReport) -> None:
    """Print a table of invariants, and each violation with its evidence. In a pipe, print one row per violation."""
    if not on_terminal():
        print_table(("verdict", "invariant", "task", "seen", "holds"), _plain(visited))
        return
    print_table(("", "verdict", "violations", INVARIANT), map(_row, visited.outcomes), elastic=[INVARIANT])
    print_line("")
    violations = [one for outcome in visited.outcomes for one in outcome.violations]
    for one in violations[:SHOWN]:
        print_line(f"{one.invariant.name} {one.task_id or 'all tasks'}: {one.seen}")
        print_details(("", line) for line in one.evidence)
    if visited.count > SHOWN:
        print_line(f"… and {visited.count - SHOWN} more: --json lists them")
    tasks = f"{visited.looked:,} tasks in {visited.seconds:.1f} s"
    closing = f"{visited.count} violations in {tasks}." if visited.count else f"No violation in {tasks}."
    print_note(Cell(closing, _STYLES["bad" if visited.count else "ok"]))


def _row(outcome: InvariantResult) -> tuple[Cell | str, ...]:
    verdict, count = _verdict(outcome), str(outcome.count) if outcome.checked else ""
    return outcome.invariant.name, Cell(_word(outcome), _STYLES[verdict]), count, _description(outcome)


def _verdict(outcome: InvariantResult) -> str:
    if outcome.count:
        return "bad"
    return "ok" if outcome.checked else "unchecked"


def _word(outcome: InvariantResult) -> str:
    return "not checked" if _verdict(outcome) == "unchecked" else _verdict(outcome)


def _description(outcome: InvariantResult) -> str:
    missing, holds = _needs(outcome), outcome.invariant.holds
    if not outcome.checked:
        # The missing record comes first, because a narrow terminal cuts the end.
        return f"{missing}: {holds}"
    return f"{holds} ({missing})" if missing else holds


def _needs(outcome: InvariantResult) -> str:
    """Return which record is missing to check all or a part of the invariant, or ''."""
    if not outcome.unchecked:
        return ""
    return f"in part; the rest needs {outcome.unchecked}" if outcome.checked else f"needs {outcome.unchecked}"


def _plain(visited: HistoryReport) -> Iterator[tuple[str, ...]]:
    for outcome in visited.outcomes:
        name, verdict, holds = outcome.invariant.name, _verdict(outcome), outcome.invariant.holds
        if not outcome.violations:
            yield verdict, name, "", _needs(outcome), holds
        for one in outcome.violations:
            yield verdict, name, one.task_id, "; ".join((one.seen, *one.evidence)), holds


def show_json(visited: HistoryReport) -> None:
    """Print the result as one JSON document."""
    print_json(
        {
            "verdict": "bad" if visited.count else "ok",
            "invariants": [
                {
                    "invariant": outcome.invariant.name,
                    "holds": outcome.invariant.holds,
                    "verdict": _verdict(outcome),
                    "needs": outcome.unchecked or None,
                    "violations": outcome.count,
                }
                for outcome in visited.outcomes
            ],
            "violations": [_record(one) for outcome in visited.outcomes for one in outcome.violations],
            "tasks": visited.looked,
            "seconds": round(visited.seconds, 2),
        }
    )


def _record(one: Violation) -> dict[str, object]:
    return {
        "invariant": one.invariant.name,
        "taskId": one.task_id or None,
        "seen": one.seen,
        "evidence": one.evidence,
    }
