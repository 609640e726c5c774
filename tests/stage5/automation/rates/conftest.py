"""A store with rates, whose clock the test sets."""

from collections.abc import Iterator
from types import SimpleNamespace

import fakeredis.commands_mixins.server_mixin as fake_server
import pytest

from tests.stage5.automation.rates.paced import Paced
from tests.support.servers import FakeRedisServer
from tests.support.store_invariants import assert_consistent


@pytest.fixture
def paced(monkeypatch: pytest.MonkeyPatch) -> Iterator[Paced]:
    """After the test, the stored data must be consistent."""
    paced = Paced(FakeRedisServer().client())
    monkeypatch.setattr(fake_server, "time", SimpleNamespace(time=lambda: round(paced.now, 3)))
    paced.boot()
    yield paced
    assert_consistent(paced.redis, paced.store.keys)
