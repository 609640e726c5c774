"""Measures how soon a killed member disappears, and how soon another candidate leads.

python -m benchmarks.takeover --times 20
"""

import statistics
import sys
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack

import click

from common.contracts import MemberInfo
from common.domain.term import Term
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.infra import servers
from dts_tools.lab.profile import Profile
from dts_tools.lab.until import until
from dts_tools.output.console import print_table
from dts_tools.testing.contracts.observers import ELECTION, GROUP
from tests.common.registries.member_processes import MemberProcess, StartMember, member_processes
from tests.common.registries.registry_server import SOON, RegistryServer, of_zookeeper, registry_server

BLOWS: Mapping[str, Callable[[MemberProcess], None]] = {"killed": MemberProcess.kill, "closed": MemberProcess.close}
MEMBER = "agent-1"


class TakeoverObserver:
    """Watches one member and stands as a candidate. Records when the member disappeared, and when it led itself."""

    def __init__(self, backend: RegistryServer) -> None:
        self.registry = backend.handle(float(backend.settings["DTS_SESSION"]))
        self.there = False
        self.gone = self.led = 0.0
        self.registry.watch(GROUP, self._changed)
        until(lambda: self.there)
        self.registry.campaign(ELECTION, "agent-2", self._lead)

    def _changed(self, members: Mapping[str, MemberInfo]) -> None:
        self.there = self.there or MEMBER in members
        if self.there and MEMBER not in members:
            self.gone = time.monotonic()

    def _lead(self, term: Term) -> None:
        self.led = time.monotonic()
        term.lost.wait()


def seconds_after(
    blow: Callable[[MemberProcess], None], backend: RegistryServer, start: StartMember
) -> tuple[float, float]:
    """Return after how many seconds the member had disappeared, and another candidate led."""
    holder = start(MEMBER, "b1")
    holder.told("leads")
    holder.told("proved")
    onlooker = TakeoverObserver(backend)
    began = time.monotonic()
    blow(holder)
    until(lambda: onlooker.gone and onlooker.led, within=60)
    holder.end()
    onlooker.registry.close()
    return onlooker.gone - began, onlooker.led - began


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--times", type=click.IntRange(1), default=20, show_default=True, help="Measurements of each kind.")
@click.option("--session", type=click.FloatRange(1, 60), default=2, show_default=True, help="Seconds of a lease.")
def takeover(*, times: int, session: float) -> None:
    """Kill and close a leading member, and measure how soon the others notice and one of them leads.

    It uses a real ZooKeeper with one node, and leases in a real Redis. It fails if the median exceeds T + 1 s after a
    kill, or 1 s after closing.

    Exit codes: 0 all in time · 1 something was late.
    """
    rows: list[list[str]] = []
    late = False
    with ExitStack() as cleanup:
        only = servers(("zookeeper", "redis"), 1)
        where = cleanup.enter_context(Cluster.temporary(only, Profile.REAL)).environment
        usual = {"session": str(session)}
        places = {
            "ZooKeeper": of_zookeeper(where["DTS_ZOOKEEPER"], **usual),
            "Redis leases": registry_server(redis_url=where["DTS_REDIS_URL"], **usual),
        }
        for kind, making in places.items():
            backend = cleanup.enter_context(making)
            start = cleanup.enter_context(member_processes(backend.settings))
            for name, blow in BLOWS.items():
                took = [seconds_after(blow, backend, start) for _ in range(times)]
                within = SOON + (session if name == "killed" else 0)
                for what, seen in zip(("gone", "next leads"), zip(*took, strict=True), strict=True):
                    median = statistics.median(seen)
                    late = late or median > within
                    rows.append([kind, name, what, f"{median:.2f}", f"{max(seen):.2f}", f"{within:g}"])
    print_table(["registry", "holder", "what", "median s", "worst s", "aim s"], rows)
    sys.exit(1 if late else 0)


if __name__ == "__main__":
    takeover()
