"""Measures the cost of a log line in each format, and of logging batches.

python -m benchmarks.logs
"""

import io
import logging
import time
from collections.abc import Callable, Iterator
from functools import partial

import click

from common.process.logs import JsonFormatter, TextFormatter, log_by_outcome
from dts_tools.output.console import print_table

LINES, ROUNDS = 20_000, 7
BATCH = 200
OWN = {"role": "agent", "member": "agent-1", "pid": 12345, "host": "machine-1"}
SECRETS = ["0123456789abcdef" * 4, "fedcba9876543210" * 2]
ID = "01JC5W3N8Q0000000000000000"

log = logging.getLogger("dts.costs")


class NullStream(io.StringIO):
    """A stream that discards everything."""

    def write(self, text: str) -> int:
        return len(text)


def one_task() -> None:
    """Log the end of one attempt, like an agent does."""
    log.info("ended %s%s", "SUCCESS", "", extra={"task_id": ID, "attempt": 1})


def a_batch() -> None:
    """Log the ends of many attempts, like a manager does."""
    log_by_outcome(log, "applied", [("SUCCESS", ID, 1)] * BATCH)


def seconds(say: Callable[[], None], times: int) -> float:
    """Return the lowest processor time of one call."""

    def rounds() -> Iterator[float]:
        for _ in range(ROUNDS):
            began = time.thread_time()
            for _ in range(times):
                say()
            yield (time.thread_time() - began) / times

    return min(rounds())


@click.command()
def main() -> None:
    """Print the results."""
    handler = logging.StreamHandler(NullStream())
    log.addHandler(handler)
    log.setLevel(logging.INFO)
    log.propagate = False
    logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False
    plain = partial(logging.Formatter, "%(asctime)s %(levelname)s %(name)s %(message)s")
    forms: dict[str, Callable[[], logging.Formatter]] = {
        "logging's own": plain,
        "text": partial(TextFormatter, SECRETS),
        "json": partial(JsonFormatter, OWN, SECRETS),
    }
    rows = []
    for name, form in forms.items():
        handler.setFormatter(form())
        line, batch = seconds(one_task, LINES), seconds(a_batch, LINES // BATCH)
        rows.append((name, f"{1e6 * line:.1f}", f"{1 / line:,.0f}", f"{1e6 * batch / BATCH:.2f}"))
    print_table(("format", "us a line", "lines/s", "us a task in a batch of 200"), rows)


if __name__ == "__main__":
    main()
