"""Downloads in these tests use plain HTTP."""

import os

import pytest


@pytest.fixture(autouse=True)
def _no_certificates(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each request would load those of this machine, which takes longer than the download."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)
