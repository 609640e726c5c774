"""The errors of jobs."""

from collections.abc import Mapping

from common.domain.errors import Rejected


class InvalidParams(Rejected):
    """The parameters of a run are invalid. The message names each one and says what it takes."""

    def __init__(self, message: str, problems: Mapping[str, str] | None = None) -> None:
        super().__init__(message)
        self.problems = dict(problems or {})
        """Name of a parameter -> what is wrong with it."""
