"""A strategy: DTS_STRATEGIES='{"fullest": "fullest:Fullest"}' dts up 3"""


class Fullest:
    """Fills one agent before it uses the next."""

    because = "it has {held} of {slots} tasks already"

    def __call__(self, task, candidates):
        return max(candidates, key=lambda candidate: candidate.load)
