"""Jobs as a graph: they name each other in steps, and in `after`. It reads no store."""

from collections.abc import Callable, Iterable

from common.text.phrases import phrase


def paths_from(start: str, neighbours: Callable[[str], Iterable[str]]) -> dict[str, list[str]]:
    """Return a shortest path to each job that can be reached. `start` is among them only if it is on a circle."""
    found: dict[str, list[str]] = {}
    queue = [[start]]
    for path in queue:
        for job_id in neighbours(path[-1]):
            if job_id not in found:
                found[job_id] = [*path, job_id]
                queue.append(found[job_id])
    return found


def circle_text(path: Iterable[str]) -> str:
    """Return the error for the jobs of a circle."""
    english = "these jobs form a circle: {}. Remove one of the steps or `after` fields that connect them"
    return phrase("nested.circle", english, " → ".join(path))
