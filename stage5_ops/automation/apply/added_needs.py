"""Recognizes a rollback that 0.21.1 has stored from the same file.

Versions before 0.22.0 stored the steps whose values a rollback uses in its `needs`, as if its author had written them.
"""

from copy import deepcopy

from common.features.operations.declarations import Document
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.model import Job

KEPT = (
    "it keeps its trusted revision, in which a rollback also `needs` the steps whose values it uses, so a failure of "
    "one of them can start that rollback. To remove those needs, let an admin apply this file"
)


def with_added_needs(model: object, document: Document) -> Document:
    """Return the `document` of a model as those versions stored it."""
    if not isinstance(model, Job | Schedule) or not model.workflow:
        return document
    older = deepcopy(document)
    for name, step in model.workflow.tasks.items():
        if step.may_be_unclear_rollback:
            older["workflow"]["tasks"][name]["needs"] = list(step.needs)
    return older
