"""Prints the summary, the errors and the progress of `dts apply`."""

import sys
import threading
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, suppress

from dts_client.apply_types import ApplyReport, FileProblem
from dts_client.errors import DtsError
from dts_client.json_types import Document
from dts_tools.cli.errors import print_error
from dts_tools.cli.views.diff import SIGNS, place_of
from dts_tools.cli.views.effective import print_effective
from dts_tools.output.console import print_note, waiting

MOST_NAMED = 20


def print_outlook(result: ApplyReport) -> None:
    """Print the effective values of what a dry run would change, and its warnings, on standard error."""
    changed = (f"{change['kind']} {change['id']}" for change in result["changes"])
    print_effective({name: result.get("effective", {}).get(name) for name in changed})
    for warning in result["warnings"]:
        print_note(f"warning: {warning}")


def print_summary(result: ApplyReport, shown: Collection[str] = ()) -> None:
    """Print the warnings that were not `shown` before, and the number of changes, on standard error."""
    for warning in result["warnings"]:
        if warning not in shown:
            print_note(f"warning: {warning}")
    if left := result["leftovers"]:
        more = f" and {len(left) - MOST_NAMED} more" if left[MOST_NAMED:] else ""
        print_note(f"No longer in the files: {', '.join(left[:MOST_NAMED])}{more}. --prune deletes them.")
    counts = Counter(change["action"] for change in result["changes"])
    parts = [f"{counts[verb]} {f'to {verb}' if result['dryRun'] else f'{verb}d'}" for verb in SIGNS if counts[verb]]
    end = " Nothing was changed." if result["dryRun"] or not parts else ""
    print_note(f"Source {result['source']}: {', '.join([*parts, str(result['unchanged']) + ' unchanged'])}.{end}")


def print_errors(errors: Sequence[FileProblem]) -> None:
    """Print each error as FILE:LINE: MESSAGE, which editors and CI systems turn into links."""
    for error in errors:
        print_note(f"{place_of(error)}: {error['message']}" if error["file"] else error["message"])
    print_error(f"{len(errors)} error{'s' * (len(errors) > 1)}; nothing was changed")


@contextmanager
def showing_progress(running: Callable[[], Document | None]) -> Iterator[None]:
    """Show what the server is applying during the block: in one line on a terminal, else every few seconds."""
    over, on_terminal = threading.Event(), sys.stderr.isatty()

    def follow(show: Callable[[str], None]) -> None:
        while not over.wait(0.5 if on_terminal else 3):
            with suppress(DtsError):
                if (now := running()) and now["total"] and not over.is_set():
                    show(f"Applying {now['source']}: {now['done']} of {now['total']} changes")

    with waiting("Checking the files") as update:
        threading.Thread(target=follow, args=[update if on_terminal else print_note], daemon=True).start()
        try:
            yield
        finally:
            over.set()
