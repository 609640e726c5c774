"""Chooses the rows of the table of days, and their order."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from common.features.stage5.teams.names import Names
from stage5_ops.automation.open_work.days.store import Index


class Place(NamedTuple):
    """Where a job is in the table."""

    job_id: str
    follows: str | None = None
    depth: int = 0


class Families:
    """The jobs whose days count, and which of them follow each other. Use it for one call."""

    def __init__(self, index: Index, names: Names) -> None:
        self._index = index
        # A new project may have adopted one of the two jobs. Then the follower can't start.
        self._leaders = {
            job_id: leader
            for job_id, leader in index.leaders.items()
            if leader in index.leaders and names.project(leader) == names.project(job_id)
        }

    def leaders(self, job_id: str) -> list[str]:
        """Return the jobs that this one follows, the nearest first."""
        chain = [job_id]
        while (leader := self._leaders.get(chain[-1])) and leader not in chain:
            chain.append(leader)
        return chain[1:]

    def of_job(self, job_id: str, visible: Collection[str]) -> list[Place]:
        """Return a job and its followers."""
        return list(_family(Place(job_id), self._followers(visible))) if job_id in visible else []

    def all(self, visible: Collection[str]) -> list[Place]:
        """Return the families with failures, with other open work, with overdue times, and the rest, each by name."""
        index = self._index
        followers = self._followers(visible)
        urgent = (index.failed, index.owing, index.overdue)
        ranked: list[tuple[int, list[Place]]] = []
        for job_id in sorted(job_id for job_id in visible if self._leaders.get(job_id) not in visible):
            family = list(_family(Place(job_id), followers)) if job_id in followers else [Place(job_id)]
            ids = {place.job_id for place in family}
            rank = next((rank for rank, jobs in enumerate(urgent) if not ids.isdisjoint(jobs)), len(urgent))
            # Nobody asks for the days of a job that only people start.
            if rank < len(urgent) or index.leaders[job_id] or job_id in index.scheduled:
                ranked.append((rank, family))
        return [place for _, family in sorted(ranked, key=lambda pair: pair[0]) for place in family]

    def only(self, places: list[Place], job_ids: Collection[str]) -> list[Place]:
        """Return the places of these jobs, and of the jobs that they follow and may be waiting for."""
        kept = {leader for job_id in job_ids for leader in self.leaders(job_id)}.union(job_ids)
        return [place for place in places if place.job_id in kept]

    def _followers(self, visible: Collection[str]) -> dict[str, list[str]]:
        followers: dict[str, list[str]] = {}
        for job_id, leader in sorted(self._leaders.items()):
            if job_id in visible:
                followers.setdefault(leader, []).append(job_id)
        return followers


def _family(place: Place, followers: dict[str, list[str]]) -> Iterator[Place]:
    yield place
    # Each list is used once, which also ends a circle.
    for follower in followers.pop(place.job_id, ()):
        yield from _family(Place(follower, place.job_id, place.depth + 1), followers)
