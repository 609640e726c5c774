import importlib
from pathlib import Path
from typing import Any

import pytest


@pytest.fixture
def shop(monkeypatch: pytest.MonkeyPatch) -> Any:
    """The application, under the name that it has in its bundle."""
    monkeypatch.syspath_prepend(Path(__file__).parent)
    return importlib.import_module("local_shop")
