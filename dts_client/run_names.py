"""Names like `release#42`: a job and the number of its run. `release#42.build` is a step of that run."""

import re
from typing import NamedTuple, TypedDict

NUMBER = "[1-9][0-9]{0,14}"
# With a blank, it is a title that somebody has copied.
_NAME = re.compile(rf"([A-Za-z0-9][A-Za-z0-9._-]*) ?#({NUMBER})((?:\.[A-Za-z0-9_-]+)*)")


class RunId(TypedDict, total=False):
    """How JSON names a run: by one of these."""

    taskId: str
    workflowId: str


class RunName(NamedTuple):
    """No id has a `#`, so a text is never both a name and an id."""

    job_id: str
    number: int
    step: str = ""
    """With its leading dot."""

    @classmethod
    def parse(cls, text: str) -> "RunName | None":
        found = _NAME.fullmatch(text)
        return cls(found[1], int(found[2]), found[3]) if found else None

    def __str__(self) -> str:
        return f"{self.job_id}#{self.number}{self.step}"

    @property
    def title(self) -> str:
        return f"{self.job_id} #{self.number}{self.step.replace('.', ' / ', 1)}"

    @property
    def api_path(self) -> str:
        return f"/api/v1/jobs/{self.job_id}/runs/{self.number}"
