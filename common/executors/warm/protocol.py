"""The constants that the agent shares with the programs of its warm interpreters."""

ROOM = "DTS_ROOM"
"""A long variable in the first environment of an interpreter. In a call's process, the task's mark replaces it."""
NOT_REPORTED = 120
"""The exit code of a call whose function has returned, but can't hand over its value. Python ends with the same code if
it can't write its output at the end."""
SAFE = (
    "argparse", "asyncio", "base64", "contextlib", "csv", "dataclasses", "datetime", "decimal", "enum", "functools",
    "hashlib", "http.client", "inspect", "json", "logging", "pathlib", "random", "re", "shutil", "signal", "socket",
    "sqlite3", "ssl", "subprocess", "tempfile", "traceback", "typing", "urllib.parse", "uuid",
)  # fmt: skip
"""Modules of the standard library that are loaded for later calls once a call has used them.

Importing them reads no variable and opens nothing. `loading.reset_state` renews the little state that they have.
"""
