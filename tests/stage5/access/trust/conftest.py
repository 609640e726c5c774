"""The fixture for the stories in which an operator looks for a way around a guard."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from tests.stage5.access.trust.office import Office
from tests.stage5.automation.notifications.receiver import WebhookReceiver, receiving
from tests.support.store_invariants import assert_consistent


@pytest.fixture
def office(redis: Redis, tmp_path: Path) -> Iterator[Office]:
    found = Office(redis, tmp_path)
    yield found
    found.api.close()
    assert_consistent(redis, found.backend.keys)


@pytest.fixture
def hook(office: Office) -> Iterator[WebhookReceiver]:
    """A receiver whose URL is the secret `url`, which the jobs `deploy` and `release` may use."""
    with receiving() as receiver:
        office.put("root", "secrets/url", value=receiver.url, jobs=["deploy", "release"])
        yield receiver
