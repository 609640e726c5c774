import pytest

from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights

__all__ = ["_api", "backend", "client", "dts"]

FRIDAY = "2026-06-05"
REGIONS = DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 100}}


@pytest.fixture
def nights(backend: ApiBackend) -> Nights:
    found = Nights(backend.redis)
    found.nightly("pay", params=DAY)
    found.fail("pay", MONDAY)
    found.fail("pay", TUESDAY)
    found.finish(found.fire("pay", "2026-06-03"))
    return found
