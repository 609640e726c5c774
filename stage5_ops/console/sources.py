"""Jobs and schedules that `dts apply` made have a `source`, and the console does not change them."""

from collections.abc import Mapping

from stage4_api.api.handling.problems import FORBIDDEN, Problem
from stage5_ops.console.page_request import PageRequest


def refuse_if_applied(visit: PageRequest, stored: Mapping[str, object] | None) -> None:
    """Raise Problem if this job or schedule has a source, because the next `dts apply` would undo the change."""
    if stored and stored.get("source"):
        raise Problem(FORBIDDEN, visit.words("source.how", source=stored["source"]), advised=True)
