"""Names of earlier versions that dts itself doesn't use."""

from common.service.store_service import all_operations

CALLS = {name: operation.call for name, operation in all_operations().items()}
"""Maps each method of TaskService to the specification of its RPC call."""
READS = frozenset(name for name, call in CALLS.items() if not call.changes)
CLUSTER = ("leader", "schedulers", "managers", "apis", "traffic", "letters", "health")
MEMBER = ("boot", "host", "pid", "url")
