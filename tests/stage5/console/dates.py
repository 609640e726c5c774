"""Dates relative to today."""

from datetime import UTC, datetime, timedelta


def ago(days: int) -> str:
    return str(datetime.now(UTC).date() - timedelta(days))
