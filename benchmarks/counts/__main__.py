"""Counts what the start of a command and of a server costs, and one plain run. Unlike times, counts don't drift.

\b
python -m benchmarks.counts
python -m benchmarks.counts --instructions
python -m benchmarks.counts --renew

`modules` are those of dts, and `all modules` include the libraries. The parts of a server inherit the modules of the
supervisor; their memory and instructions are only their own. A start ends when all services are built.

A run and a function are counted from the submission until the client has the result, without background work like
scans, heartbeats and the archive. Their instructions are those of the client and the server's Python, not the agent's.

A command in the agent is `/bin/true` without a shell, from a backlog, in stage 1 with tuning and without control
groups. `bytecodes` are the instructions that Python executes for it in the code of dts.
"""

import tempfile
from pathlib import Path

import click

from benchmarks.counts.measuring import COMMITTED, EXACT, Counts, measure, write_committed
from benchmarks.instructions import instructions_per_task

COLUMNS = (EXACT[0], "all_modules", "MiB", *EXACT[1:], "instructions", "store_instructions")
STORE_CASES = {"a run of a job": "a job's run", "a function": "a plain task"}


@click.command(help=__doc__)
@click.option("--instructions", is_flag=True, help="Count these too. It takes minutes, valgrind and redis-server.")
@click.option("--renew", is_flag=True, help=f"Write the exact counts to {COMMITTED.name}, for the test.")
def main(*, instructions: bool, renew: bool) -> None:
    with tempfile.TemporaryDirectory() as folder:
        counts = measure(Path(folder))
    if renew:
        write_committed(counts)
    if instructions:
        _add_instructions(counts)
    _print(counts)


def _add_instructions(counts: Counts) -> None:
    # This is a second pass, because valgrind takes memory.
    with tempfile.TemporaryDirectory() as folder:
        for name, values in measure(Path(folder), instructions=True).items():
            counts[name]["instructions"] = values["instructions"]
    for name, case in STORE_CASES.items():
        counts[name]["store_instructions"] = instructions_per_task(case)


def _print(counts: Counts) -> None:
    columns = [["", *counts]]
    for column in COLUMNS:
        cells = [f"{values[column]:,}" if values.get(column) else "" for values in counts.values()]
        if any(cells):
            columns.append([column.replace("_", " "), *cells])
    widths = [max(map(len, cells)) for cells in columns]
    for name, *cells in zip(*columns, strict=True):
        padded = [cell.rjust(width) for cell, width in zip(cells, widths[1:], strict=True)]
        click.echo("  ".join([name.ljust(widths[0]), *padded]).rstrip())


if __name__ == "__main__":
    main()
