"""Requests to a provider carry secrets, so they need HTTPS."""

import pytest

from stage5_ops.access.login.errors import ProviderUnavailable
from stage5_ops.access.login.oidc.http import JsonClient


def test_nothing_is_sent_to_another_machine_without_https(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(JsonClient, "_send", lambda *_: (200, b"{}"))
    with pytest.raises(ProviderUnavailable, match="does not use HTTPS"):
        JsonClient("").request("http://provider.invalid/token", form="code=1")
