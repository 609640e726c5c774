"""KeyFinder: recognises the server's keys in a file that a task leaves.

It knows a file of `dts backup` and the key file of secrets, each alone or in an uncompressed tar archive. Of any other
file it looks only at the first bytes.
"""

import re

_KEY_FILE = b"# The keys that encrypt the secrets of dts."
_BACKUP_COMMENT = b"dts-backup "
_SIGNATURES = ((0, _KEY_FILE), (30, b"store.jsonl"), (257, b"ustar"))
"""The offsets and bytes that identify a key file, a backup and a tar archive."""
_KEY_LINE = re.compile(re.escape(_KEY_FILE) + rb".{0,200}\n\d{4}-\d\d-\d\dT")
_KEYS_IN_BACKUP = re.compile(rb"PK\x01\x02.{42}keys/.{0,600}" + _BACKUP_COMMENT + rb"\d+ sha256:", re.DOTALL)
"""A backup is a ZIP archive. It ends with the list of its members, in which the keys come late, and a comment."""
_OVERLAP = 1024
"""More bytes than a match has."""


class KeyFinder:
    """For one file."""

    def __init__(self) -> None:
        self._may_have_keys: bool | None = None
        self._end = b""

    def finds_keys(self, data: bytes) -> bool:
        """Search the next bytes of the file."""
        if self._may_have_keys is None:
            self._may_have_keys = any(data.startswith(signature, offset) for offset, signature in _SIGNATURES)
        if not self._may_have_keys:
            return False
        text = self._end + data
        self._end = text[-_OVERLAP:]
        # `in` is much faster than a regular expression.
        if _KEY_FILE in text and _KEY_LINE.search(text):
            return True
        return _BACKUP_COMMENT in text and bool(_KEYS_IN_BACKUP.search(text))
