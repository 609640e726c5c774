"""Converts settings to the limits of the store, for processes and commands alike."""

from common.process.settings import Settings
from common.store.writing import Limits


def limits_of(settings: Settings) -> Limits:
    """Return the limits that the settings ask for."""
    return Limits(
        settings.pending_bound,
        settings.max_lost,
        retention=settings.retention,
        notified=bool(settings.notify_url),
        notified_of_success="succeeded" in settings.notify_on,
        audit_retention=settings.audit_retention,
        audit_entries=settings.audit_entries,
        archived=bool(settings.archive_url),
    )
