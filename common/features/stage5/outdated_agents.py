"""Keeps tasks from a direct agent that was started with an earlier release after the store had been migrated."""

from collections.abc import Mapping

from common.features.stage5.fields import WAIT
from common.process.release import release_numbers
from common.text.phrases import phrase

FIRST_RELEASE_OF_FORMAT = (0, 26)
"""The first release that has today's store format."""


def why_outdated(lease: Mapping[str, str]) -> str:
    """Return why the agent with this lease must get no tasks, or ''. Agents of other stages may send any version."""
    if "joined" in lease or WAIT not in lease.get("fields", ""):
        return ""
    version = lease.get("version", "")
    if not () < release_numbers(version) < FIRST_RELEASE_OF_FORMAT:
        return ""
    return phrase("agent.outdated", "its release {} is older than the store's format. Upgrade this agent", version)
