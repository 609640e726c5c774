"""Checks the right and wrong programs of steps many times, and counts how often the verdict was right.

    python -m benchmarks.course_verdicts --runs 50 --at-once 4 1.6 2.1

Each check has another seed. Checks that run at once have servers of their own.
"""

import argparse
import importlib
import re
import sys
import tempfile
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from dts_tools.course.course import Lesson, lessons
from dts_tools.course.servers import private_servers
from tests.tools.course.parallel import Check


@dataclass(frozen=True, slots=True)
class Candidate:
    """A program of a step, and the claim that it has to fail at; '' is a right one."""

    name: str
    job: Check
    claim: str = ""

    @property
    def number(self) -> str:
        """The step."""
        return self.job.number


def candidates_of(one: Lesson) -> Iterator[Candidate]:
    """Our solution of a step, and all wrong programs that its tests have."""
    yield Candidate("our solution", Check(str(one), one.number))
    tests = importlib.import_module(f"tests.tools.course.test_stage{one.stage}")
    for name, *change, claim in (*tests.MISTAKES, *getattr(tests, "MORE", ())):
        if change[0] == str(one):
            yield Candidate(name, Check(*change), claim)


def say(*lines: str) -> None:
    """Print lines at once, and all together: several processes write."""
    sys.stdout.write("\n    ".join(lines) + "\n")
    sys.stdout.flush()


def grade_all(checks: Sequence[tuple[Candidate, int]]) -> list[tuple[Candidate, float]]:
    """Check these programs, each with a seed. Returns those that got the right verdict, with the seconds it took."""
    right = []
    kinds = max((play.job.server_kinds for play, _ in checks), key=len)
    with private_servers(kinds) as servers, tempfile.TemporaryDirectory() as folder:
        for play, seed in checks:
            verdict = replace(play.job, seed=seed, brief=False).run(servers, Path(folder))
            found = verdict.wrong.claim or str(verdict.wrong) if verdict.wrong else ""
            about = f"{play.number}  {verdict.seconds:5.1f} s  {play.name}, seed {seed}"
            if found == play.claim:
                right.append((play, verdict.seconds))
                say(f"right  {about}")
            else:
                say(f"WRONG  {about}: {found or 'passed'} instead of {play.claim or 'passed'}")
                say(*map(str, (verdict.wrong, *verdict.done[-5:], *verdict.said)))
    return right


def main(arguments: Sequence[str] | None = None) -> int:
    """Returns 1 if a verdict was not right."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("steps", nargs="*", metavar="STEP", help="like 1.6, or 1 for all of stage 1; else all")
    parser.add_argument("--runs", type=int, default=50, metavar="N", help="how often each program is checked (50)")
    parser.add_argument("--at-once", type=int, default=1, metavar="N", help="how many checks run at once (1)")
    only = parser.add_mutually_exclusive_group()
    only.add_argument("--right", action="store_true", help="only check our solutions")
    only.add_argument("--wrong", action="store_true", help="only check the wrong programs")
    only.add_argument("--named", metavar="REGEX", default="", help="only check programs like '2.5 our|stderr'")
    parser.add_argument("--seed", type=int, default=1, metavar="N", help="the seed of the first check (1)")
    chosen = parser.parse_args(arguments)
    wanted = {*chosen.steps}
    steps = [one for one in lessons() if one.step.roles and (not wanted or {str(one), str(one.stage)} & wanted)]
    seeds = range(chosen.seed, chosen.seed + chosen.runs)
    plays = [play for one in steps for play in candidates_of(one) if not (chosen.right if play.claim else chosen.wrong)]
    plays = [play for play in plays if re.search(chosen.named, f"{play.number} {play.name}")]
    if not plays:
        parser.error("no program matches")
    right: list[tuple[Candidate, float]] = []
    with ProcessPoolExecutor(chosen.at_once) as pool:
        for stage in sorted({play.number[0] for play in plays}):
            # In this order each process gets its share of the slow programs.
            checks = [(play, seed) for play in plays for seed in seeds if play.number[0] == stage]
            parts = filter(None, (checks[first :: chosen.at_once] for first in range(chosen.at_once)))
            right += [one for part in pool.map(grade_all, parts) for one in part]
    for play in plays:
        took = [seconds for one, seconds in right if one == play]
        slowest = f"{max(took, default=0):.1f} s"
        say(f"{play.number}  {len(took)} of {chosen.runs} right, slowest {slowest}: {play.name}")
    return int(len(right) < len(plays) * chosen.runs)


if __name__ == "__main__":
    raise SystemExit(main())
