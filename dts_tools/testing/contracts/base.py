"""What all contracts share."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, ClassVar, TypeVar
from uuid import uuid4

import pytest

from common.process.settings import Settings
from common.process.threads import CallThread

T = TypeVar("T")
SOON = 30.0
"""The time limit in seconds for calls that don't wait."""


class Contract:
    """Subclass a contract with a name that begins with `Test`, and set `implementation`."""

    implementation: ClassVar[Callable[..., Any]]
    """The class to test."""

    @pytest.fixture
    def settings(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Settings:
        """Keep the tests apart: each has an empty current folder, and a namespace of its own."""
        monkeypatch.chdir(tmp_path)
        return Settings.load(namespace=f"test-{uuid4().hex[:12]}:")

    @pytest.fixture
    def cleanup(self, settings: Settings) -> Iterator[ExitStack]:
        """Close the handles of a test before it leaves its folder."""
        with ExitStack() as stack:
            yield stack


def soon(call: Callable[[], T]) -> T:
    """Return the result of a call. Raises TimeoutError if it hangs."""
    return CallThread().submit(call).result(SOON)
