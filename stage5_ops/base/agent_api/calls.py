"""All requests of joined agents that need a credential."""

from typing import Any

from stage5_ops.base.agent_api.artifact_protocol import ARTIFACT_CALLS
from stage5_ops.base.agent_api.protocol import (
    LEASE,
    NEEDED_OUTPUT,
    NEEDS,
    OUTPUT,
    POLL,
    RELEASE,
    RENEW,
    REPORT,
    START,
    Call,
)

_OWN: list[Call[Any, Any]] = [LEASE, RENEW, RELEASE, POLL, START, OUTPUT, REPORT, NEEDS, NEEDED_OUTPUT]
CALLS = {call.path: call for call in (*_OWN, *ARTIFACT_CALLS)}
"""By path."""
