"""CoreStore: the life of a task in Redis. Each change is atomic and fenced, and runs in one Lua script."""

from common.store.assign import AssignOperations
from common.store.claim import ClaimOperations
from common.store.report import ReportOperations
from common.store.requeue import RequeueOperations
from common.store.scans import ScanOperations
from common.store.start import StartOperations
from common.store.submit import SubmitOperations


class CoreStore(
    SubmitOperations,
    AssignOperations,
    ClaimOperations,
    StartOperations,
    ReportOperations,
    RequeueOperations,
    ScanOperations,
):
    """The part of TaskStore that needs no feature."""
