"""The fixture of the examples."""

import pytest
from redis import Redis

from tests.stage5.automation.ledger.examples.lab import Lab


@pytest.fixture
def lab(redis: Redis) -> Lab:
    return Lab(redis)
