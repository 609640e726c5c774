"""The hooks by which tests see the requests of all clients in this process, also of those that already exist."""

from collections.abc import Callable, Mapping
from typing import Any

NO_SERVER = "http://test-mode.invalid"
"""The address of a client that was created in the test mode, and was given none."""


class Hooks:
    """Each function is None outside of tests."""

    answer: Callable[[str, str, Mapping[str, str], bytes | None], Any] | None = None
    """Replaces the network. Takes the method, path, headers and body, and returns a JSON document."""
    before_sending: Callable[[str, Mapping[str, str]], None] | None = None
    """Called with the API's address and the headers of each real request."""

    def __init__(self) -> None:
        self.selections: dict[str, object] = {}
        """In the test mode: the `files` from which each bundle was made."""


hooks = Hooks()
