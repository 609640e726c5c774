"""Assignment 1 of README.md. Change this file."""

from common.contracts import Candidate, Candidates
from common.domain.task import Task


class Shards:
    """Should keep the tasks of each customer on two agents. As it is, it spreads them over all agents."""

    def __call__(self, task: Task, candidates: Candidates) -> Candidate:
        return min(candidates, key=lambda candidate: candidate.load)
