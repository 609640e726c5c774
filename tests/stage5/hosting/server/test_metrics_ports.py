"""The ports on which the parts of `dts server` export their metrics."""

from pathlib import Path

import pytest

from dts_tools.lab.ports import LOOPBACK, free_ports, reserve
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.support.web import http_request


@pytest.mark.long
def test_a_fixed_port_is_the_first_of_three(tmp_path: Path) -> None:
    first = next(port for port in free_ports() if reserve(port + 1) and reserve(port + 2))
    settings = {"DTS_METRICS_LISTEN": f"{LOOPBACK}:{first}", "DTS_METRICS_ADVERTISE": "dts.internal:9464"}
    with Site(tmp_path, settings) as site:
        site.start()

        def targets() -> list[str]:
            return sorted(one for group in site.request("GET", "/metrics/targets").json() for one in group["targets"])

        until(lambda: targets() == [f"dts.internal:{port}" for port in (9464, 9465, 9466)])
        for port, role in enumerate(("api", "manager", "scheduler"), first):
            assert f'role="{role}"' in http_request("GET", f"http://{LOOPBACK}:{port}/metrics").data.decode()
