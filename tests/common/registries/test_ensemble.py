"""A ZooKeeper ensemble of three nodes: the registry continues when its leader is killed or a node frozen."""

from collections.abc import Iterator

import pytest

from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.servers.zookeeper import mode_of
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import GROUP, OFFICE, TermRecorder, WatchRecorder, boots
from tests.common.registries.registry_server import SESSION, RegistryServer, of_zookeeper
from tests.common.registries.terms import led_one_after_the_other

pytestmark = pytest.mark.long

WITHIN = 45.0
"""Seconds; the election among three JVMs takes some time."""


@pytest.fixture
def backend(ensemble: Cluster) -> Iterator[RegistryServer]:
    with of_zookeeper(ensemble.environment["DTS_ZOOKEEPER"]) as found:
        yield found


def leading_node(ensemble: Cluster) -> str:
    """Return the node that leads the ensemble."""
    return until(lambda: next((node.name for node in ensemble.members() if mode_of(node.port) == "leader"), ""), WITHIN)


@pytest.mark.parametrize(("fault", "cure"), [("kill", "start"), ("freeze", "thaw")])
def test_if_the_ensemble_loses_its_leader_members_stay_and_a_scheduler_leads_with_a_larger_epoch(
    ensemble: Cluster, backend: RegistryServer, fault: str, cure: str
) -> None:
    seen, everybody = WatchRecorder(), [TermRecorder() for _ in range(3)]
    registries = [backend.handle(SESSION) for _ in everybody]
    registrations = [
        registry.register(GROUP, f"agent-{number}", {"boot": f"b{number}"})
        for number, registry in enumerate(registries)
    ]
    present = {f"agent-{number}": f"b{number}" for number in range(len(registries))}
    until(lambda: boots(registries[0]) == present)
    registries[0].watch(GROUP, seen)
    for number, (registry, leading) in enumerate(zip(registries, everybody, strict=True)):
        registry.campaign(OFFICE, f"agent-{number}", leading)
    until(lambda: seen.told and any(leading.leads for leading in everybody))
    proofs = [registration.proved_until for registration in registrations]
    lost = leading_node(ensemble)
    ensemble.fault(fault, lost)
    until(
        lambda: (
            any(leading.leads for leading in everybody)
            and all(one.proved_until > before + SESSION for one, before in zip(registrations, proofs, strict=True))
            and seen.told[-1] == present
        ),
        WITHIN,
        what="all members to run again, and one to lead",
    )
    ensemble.fault(cure, lost)
    until(lambda: boots(registries[1]) == present, WITHIN)
    for registry in registries:
        registry.close()
    assert led_one_after_the_other(*everybody)
