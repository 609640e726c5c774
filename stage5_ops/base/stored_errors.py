"""Errors that are stored as plain text. The console gives them their ids back, to translate them. Internal."""

from common.text.phrases import Phrase, phrase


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
    return next((candidate for candidate in known if candidate == error), error)
