"""Errors that are stored as plain text. The console gives them their ids back, to translate them."""

import re

from common.text.phrases import Phrase, phrase

_MISSING_SCRIPT = re.compile(r"exit code \d+: (?:.*; )?(\S+) is not in the working directory\. ")
_MISSING_PATH = re.compile(r"exit code \d+: (?:.*; )?if (\S+) is not on this machine, ")
_REJECTED = re.compile(r"rejected by (.+?)(?:: (.*))?", re.DOTALL)
_EXPIRED = re.compile(r"(nobody approved it|it had not started) by (\d\S+Z)")
_UNUSABLE_CWD = re.compile(r"cwd: this agent can't use (.+) as a directory; .*?(?:task's user is (\S+))?$")


def private_address_error(host: str) -> Phrase:
    """Return the reason why no notification is sent to this host."""
    english = (
        "{} has a private address. To allow it, restart the server with its network in a setting like "
        "DTS_NOTIFY_NETWORKS=10.1.0.0/16; see `dts docs notifications#private-addresses`"
    )
    return phrase("stored.private-address", english, host)


def with_phrase_id(error: str) -> str:
    """Return the phrase that has exactly this text; without one, the text itself."""
    host = error.partition(" ")[0]
    seconds = error.removesuffix(" s").rpartition(" ")[2]
    known = (
        private_address_error(host),
        phrase("stored.cancelled", "cancelled while it ran"),
        phrase("stored.agent-stopped", "the agent was stopped while it ran"),
        phrase("stored.fenced", "its agent could not renew its lease in time"),
        phrase("stored.timeout", "stopped at its time limit of {} s", seconds),
    )
    found = next((candidate for candidate in known if candidate == error), None)
    return found or _unstarted_phrase(error) or _with_path_id(error)


def _unstarted_phrase(error: str) -> Phrase | None:
    """Recognize the errors that Lua scripts give to a task that was rejected, or has waited for too long."""
    if found := _EXPIRED.fullmatch(error):
        return Phrase(error, "approval.expired" if found[1].startswith("nobody") else "expired", found[2])
    if not (found := _REJECTED.fullmatch(error)):
        return None
    by, comment = found.groups()
    if comment:
        return phrase("stored.rejected", "rejected by {}: {}", by, comment)
    return phrase("approval.rejected", "rejected by {}", by)


def _with_path_id(error: str) -> str:
    """Recognize the errors of agents about a script or a working directory (common/executors/)."""
    if found := _MISSING_SCRIPT.match(error):
        return Phrase(error, "stored.missing-script", found[1])
    if found := _MISSING_PATH.match(error):
        return Phrase(error, "stored.missing-path", found[1])
    if not (found := _UNUSABLE_CWD.match(error)):
        return error
    if user := found[2]:
        return Phrase(error, "stored.closed-cwd", found[1], user)
    return Phrase(error, "stored.missing-cwd", found[1])
