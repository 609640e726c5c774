"""Chooses the rows of the table of days, and their order."""

from collections.abc import Collection, Iterator, Mapping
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
        # A new project may have adopted one of two jobs. Then the follower can't start.
        self.direct_leaders = {
            job_id: [each for each in named if each in index.leaders and names.project(each) == names.project(job_id)]
            for job_id, named in index.leaders.items()
            if named
        }
        """The jobs that each follower names."""

    def leaders(self, job_id: str) -> list[str]:
        """Return the jobs that this one follows, directly or not. Each comes after those that it follows itself."""
        found: dict[str, None] = {}
        seen = {job_id}

        def visit(follower: str) -> None:
            for leader in self.direct_leaders.get(follower, ()):
                if leader not in seen:
                    seen.add(leader)
                    visit(leader)
                    found[leader] = None

        visit(job_id)
        return list(found)

    def of_job(self, job_id: str, visible: Collection[str]) -> list[Place]:
        """Return a job and its followers."""
        return list(_family(Place(job_id), self._followers(visible), set())) if job_id in visible else []

    def all(self, visible: Collection[str]) -> list[Place]:
        """Return the families with failures, with other open work, with overdue times, and the rest, each by name."""
        index = self._index
        followers = self._followers(visible)
        urgent = (index.failed, index.owing, index.overdue)
        ranked: list[tuple[int, list[Place]]] = []
        for family in self._families(visible, followers):
            ids = {place.job_id for place in family}
            rank = next((rank for rank, jobs in enumerate(urgent) if not ids.isdisjoint(jobs)), len(urgent))
            roots = [place.job_id for place in family if not place.depth]
            # Nobody asks for the days of a job that only people start.
            if rank < len(urgent) or any(index.leaders[job_id] or job_id in index.scheduled for job_id in roots):
                ranked.append((rank, family))
        return [place for _, family in sorted(ranked, key=lambda pair: pair[0]) for place in family]

    def _families(self, visible: Collection[str], followers: Mapping[str, list[str]]) -> Iterator[list[Place]]:
        """Yield the jobs that are linked by `after`. A follower comes below the last of its leaders."""
        leaders = {job_id: [each for each in named if each in visible] for job_id, named in self.direct_leaders.items()}
        placed: set[str] = set()
        for job_id in sorted(job_id for job_id in visible if not leaders.get(job_id)):
            if job_id in placed:
                continue
            linked = [job_id]
            for member in linked:
                linked += [
                    each for each in (*followers.get(member, ()), *leaders.get(member, ())) if each not in linked
                ]
            roots = sorted(member for member in linked if not leaders.get(member))
            yield [place for root in roots for place in _family(Place(root), followers, placed, leaders)]

    def only(self, places: list[Place], job_ids: Collection[str]) -> list[Place]:
        """Return the places of these jobs, and of the jobs that they follow and may be waiting for."""
        kept = {leader for job_id in job_ids for leader in self.leaders(job_id)}.union(job_ids)
        return [place for place in places if place.job_id in kept]

    def _followers(self, visible: Collection[str]) -> dict[str, list[str]]:
        followers: dict[str, list[str]] = {}
        for job_id in sorted(self.direct_leaders.keys() & visible):
            for leader in self.direct_leaders[job_id]:
                followers.setdefault(leader, []).append(job_id)
        return followers


def _family(
    place: Place, followers: Mapping[str, list[str]], placed: set[str], leaders: Mapping[str, list[str]] | None = None
) -> Iterator[Place]:
    """Yield a job and its followers, each once. With `leaders`, a follower waits until those are all `placed`."""
    placed.add(place.job_id)
    yield place
    for follower in followers.get(place.job_id, ()):
        if follower not in placed and placed.issuperset(leaders[follower] if leaders else ()):
            yield from _family(Place(follower, place.job_id, place.depth + 1), followers, placed, leaders)
