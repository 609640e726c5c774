"""All requests of joined agents that need a credential. Internal."""

from typing import Any

from stage5_ops.artifacts.protocol import ARTIFACT_CALLS
from stage5_ops.gateway.protocol import LEASE, NEEDED_OUTPUT, NEEDS, OUTPUT, POLL, RELEASE, RENEW, REPORT, START, Call

CALLS: dict[str, Call[Any, Any]] = {
    call.path: call
    for call in (LEASE, RENEW, RELEASE, POLL, START, OUTPUT, REPORT, NEEDS, NEEDED_OUTPUT, *ARTIFACT_CALLS)
}
"""By path."""
