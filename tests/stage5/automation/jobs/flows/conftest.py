from collections.abc import Iterator
from pathlib import Path

import pytest
from redis import Redis

from tests.stage5.automation.jobs.flows.ledger import Ledger
from tests.stage5.automation.jobs.flows.stepped import Flows
from tests.support.store_invariants import assert_consistent


@pytest.fixture
def flows(redis: Redis) -> Iterator[Flows]:
    found = Flows(redis)
    yield found
    assert_consistent(redis, found.keys)


@pytest.fixture
def ledger(flows: Flows, tmp_path: Path) -> Ledger:
    return Ledger(flows, tmp_path)
