"""A real server and three agents share a rate."""

import pytest

from common.domain.status import Status
from common.text.timestamps import to_seconds
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.rates.paced import AGENTS, shortest_span
from tests.support.patience import PATIENCE

pytestmark = pytest.mark.long
TASKS = 40


def test_a_rate_holds_after_an_agent_was_frozen_and_the_server_was_killed(own_site: Site) -> None:
    agents = [own_site.join(name) for name in AGENTS]
    frozen = agents[0].part()
    with own_site.client() as client, own_site.store() as store:
        client.submit("true", rates={"mail": "1/h"})
        until(lambda: store.counts()[Status.SUCCESS], PATIENCE)
        client.submit("true", rates={"mail": "1/h"}, task_id="hourly")
        frozen.suspend()
        for number in range(TASKS):
            client.submit("true", rates={"bank": "10/s"}, task_id=f"t{number}", strategy="round-robin")
        until(lambda: store.counts()[Status.SUCCESS] > 8, PATIENCE)
        frozen.resume()
        until(lambda: store.counts()[Status.SUCCESS] > 20, PATIENCE)
    own_site.restart(kill=True)
    with own_site.store() as store:
        until(lambda: store.counts()[Status.SUCCESS] > TASKS, PATIENCE)
        starts = [store.redis.hget(store.keys.task(f"t{number}"), "startedAt") for number in range(TASKS)]
        assert store.redis.hget(store.keys.task("hourly"), "status") == "PENDING"
    assert shortest_span(sorted(to_seconds(str(start)) for start in starts), 11) > 1
