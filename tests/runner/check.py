"""Chooses the long tests of `.ci/run`, and reports where its time went.

python -m tests.runner.check parts               prints the parts of this turn, like cheap,core,3,image
python -m tests.runner.check report FILE …       prints the minutes of each row beside its budget
"""

import sys
from argparse import ArgumentParser
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from tests.runner.budget import machine_seconds, row_of
from tests.runner.git import changed_paths, git
from tests.runner.measuring import Measurement, read_measurements
from tests.runner.parts import part_of
from tests.runner.plan import ADDED_TRIALS, BUDGET, CHEAP, CORE, QUICK, ROOT, SETUP, SLICE, SLICES
from tests.runner.times import Entry

TURN = ".ci/turn"
"""It has a number, which the first commit of each issue raises by one."""
ADDED = "added"
SLOWEST = 15


def parts_of_this_turn(root: Path) -> list[str]:
    """Return the parts that follow `make test`. The paths that count are those changed since the turn began."""
    turn = (root / TURN).read_text().strip()
    if not turn.isdigit():
        sys.exit(f"{TURN} must have one whole number, but has {turn!r}")
    raised = git(root, "log", "-1", "--first-parent", "--format=%H", "--", TURN).decode().strip()
    changed = changed_paths(root, f"{raised}^")
    added = [name for name, trials in ADDED_TRIALS.items() if any(path.startswith(trials.paths) for path in changed)]
    return [CHEAP, CORE, SLICES[(int(turn) - 1) % len(SLICES)], *added]


def report(tests: Mapping[str, Measurement], parts: list[str], seconds: Mapping[str, float]) -> str:
    """Return the slowest tests, and the table of minutes.

    `seconds` has those of the whole check, of `make test`, and of the run of long tests. The rows of that run get
    shares of it, by the time for which their tests have kept the machine busy.
    """
    busy: Counter[str] = Counter()
    for test in tests.values():
        busy[_row(test, parts)] += machine_seconds(Entry(test.test, "", test.wall, test.processor, kind=test.kind))
    rows = {SETUP: seconds["whole"] - seconds["quick"] - seconds["long"], QUICK: seconds["quick"]}
    rows |= {row: seconds["long"] * busy[row] / busy.total() for row in (CHEAP, CORE, SLICE, ADDED)}

    lines = [f"seconds  processor  the {SLOWEST} tests with the most processor time"]
    slowest = sorted(tests.values(), key=lambda test: -test.processor)[:SLOWEST]
    lines += [f"{test.wall:7.1f}  {test.processor:9.1f}  {test.test}" for test in slowest]
    lines += ["", "minutes  budget  part"]
    for row, (title, budget) in BUDGET.items():
        numbers = "".join(f" (number {part})" for part in parts if part in SLICES and row == SLICE)
        lines.append(f"{rows[row] / 60:7.1f} {budget:7.1f}  {title}{numbers}")
    if added := [part for part in parts if part in ADDED_TRIALS]:
        lines.append(f"{rows[ADDED] / 60:7.1f} {'':7}  trials for changed paths: {', '.join(added)}")
    lines.append(f"{seconds['whole'] / 60:7.1f} {sum(row.minutes for row in BUDGET.values()):7.1f}  the whole check")
    return "\n".join(lines)


def _row(test: Measurement, parts: list[str]) -> str:
    part = part_of(test.test, long=test.is_long)
    if part == QUICK:
        return CHEAP
    return row_of(part) if part in parts else ADDED


def main() -> None:
    parser = ArgumentParser(description="Choose the long tests of .ci/run, or report where its time went.")
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("parts")
    reporting = commands.add_parser("report")
    reporting.add_argument("times", type=Path, help="the file of --times of the long tests")
    reporting.add_argument("--parts", required=True)
    for name in ("whole", "quick", "long"):
        reporting.add_argument(f"--{name}", type=float, required=True, metavar="SECONDS")
    arguments = parser.parse_args()
    if arguments.command == "parts":
        text = ",".join(parts_of_this_turn(ROOT))
    else:
        text = report(read_measurements(arguments.times), arguments.parts.split(","), vars(arguments))
    sys.stdout.write(text + "\n")


if __name__ == "__main__":
    main()
