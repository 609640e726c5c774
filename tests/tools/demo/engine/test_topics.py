"""What the picture of a demo knows about the bus."""

import pytest

from dts_tools.demo.engine.actions import Push
from dts_tools.demo.engine.snapshot import TopicSnapshot
from dts_tools.demo.engine.worlds import IN_PROCESS, private_world
from dts_tools.lab.stages import stage
from dts_tools.lab.until import until
from tests.tools.demo.engine.conftest import LONG_LEASES
from tests.tools.demo.engine.recording import observer_of

pytestmark = pytest.mark.long

PATIENCE = 60.0


def test_reports_wait_in_their_topic_while_no_manager_reads_it() -> None:
    with private_world(stage("3"), IN_PROCESS, LONG_LEASES) as world:
        observer = observer_of(world)

        def status() -> TopicSnapshot:
            return next(one for one in observer.look().read_topics() if one.kind == "status")

        assert until(lambda: status().readers, PATIENCE) in (["manager-1"], ["manager-2"])
        for name in ("manager-1", "manager-2"):
            world.fault("stop", name)
        Push("unheard", "true").perform(world, observer.names)
        until(lambda: status().waiting and not status().readers, PATIENCE)
        orders = [(one.name, one.readers) for one in observer.look().read_topics() if one.kind == "orders"]
        assert orders == [(f"queue:agent:agent-{number}", (f"agent-{number}",)) for number in (1, 2, 3)]
