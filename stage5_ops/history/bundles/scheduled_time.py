"""Searches a bundle for TASK_SCHEDULED_AT. A job whose script reads it has other work at each of its times."""

from common.features.schedules.runs import SCHEDULED_AT
from dts_client.bundle_format import Reader

_NAME = SCHEDULED_AT.encode()


def reads_time(reader: Reader) -> bool:
    """Return whether a file names the variable. It reads and verifies all files in chunks; raises InvalidBundle."""
    is_named = False
    for _, content in reader.files():
        # The name may lie across two chunks.
        tail = b""
        for chunk in content:
            is_named = is_named or _NAME in tail + chunk
            tail = chunk[-len(_NAME) :]
    return is_named
