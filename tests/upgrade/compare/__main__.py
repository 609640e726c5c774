"""The command that compares what users see in two versions of dts."""

import json
import subprocess
from collections import defaultdict
from fnmatch import fnmatch
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from tests.support.doc_pages import ROOT
from tests.upgrade.compare.cases import all_cases
from tests.upgrade.compare.comparison import CHECKOUT, Comparison, comparing
from tests.upgrade.compare.facts import Difference
from tests.upgrade.releases import RELEASES

OLDEST = "6337be6a"
"""Earlier commits lack names that the player uses."""


def check_version(_context: click.Context, _parameter: click.Parameter, version: str) -> str:
    command = ["git", "merge-base", "--is-ancestor", OLDEST, RELEASES.get(version, version)]
    if version != CHECKOUT and subprocess.run(command, cwd=ROOT, capture_output=True, check=False).returncode:
        raise click.BadParameter(f"{version} is neither {OLDEST} nor a later commit of this repository")
    return version


@click.command()
@click.argument("old", callback=check_version)
@click.argument("new", default=CHECKOUT, callback=check_version)
@click.option("--seeds", type=click.IntRange(0), default=60, show_default=True, help="Generated cases of each kind.")
@click.option("--only", default="*", help="Play the cases with such a name, like 'release 7' or 'docs/*'.")
def main(old: str, new: str, seeds: int, only: str) -> None:
    """Play the same cases on the commit OLD, and on the commit NEW or the checkout.

    It groups the differences, and prints the smallest case of each: `-` is what only OLD shows, and `+` only NEW.
    Judge each one: it is a fault, or a corrected result for the changelog. Exits with 1 if there is a difference.
    """
    cases = [(name, events) for name, events in all_cases(seeds) if fnmatch(name, only)]
    if not cases:
        raise click.UsageError(f"no case is named {only!r} with --seeds {seeds}")
    groups: dict[str, dict[str, Difference]] = defaultdict(dict)
    with TemporaryDirectory() as folder, comparing(old, new, Path(folder)) as comparison:
        with click.progressbar(cases, label=f"Playing {len(cases)} cases on {old} (-) and {new} (+)") as progress:
            for name, events in progress:
                for title, difference in comparison.differences(events).items():
                    groups[title][name] = difference
        for title in sorted(groups):
            show_group(comparison, title, groups[title])
    differing = {name for group in groups.values() for name in group}
    click.echo(f"\n{len(differing)} of {len(cases)} cases differ, in {len(groups)} groups.")
    raise SystemExit(bool(groups))


def show_group(comparison: Comparison, title: str, cases: dict[str, Difference]) -> None:
    names = sorted(cases, key=lambda name: len(str(cases[name].events)))
    smallest = comparison.shrink(title, cases[names[0]])
    click.secho(f"\n{title}", bold=True)
    click.echo(f"  cases ({len(names)}): {', '.join(names[:6])}")
    for event in smallest.events:
        fields = {name: value for name, value in event.items() if name not in ("do", "origin") and value != ""}
        click.echo(f"    {event['do']} {json.dumps(fields, default=str, ensure_ascii=False)[1:-1]}")
    for line in smallest.lines:
        click.secho(f"  {line}", fg="red" if line.startswith("-") else "green")


if __name__ == "__main__":
    main()
