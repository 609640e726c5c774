"""Finds the functions with which the stages create their processes."""

from collections.abc import Callable
from importlib import import_module
from typing import Any

from common.process.running import Lifecycle
from common.settings import Settings
from common.startup.resources import Resources
from dts_simulation.api_server import SimulatedApiServer
from dts_simulation.joined import SimulatedGateway
from dts_simulation.rpc import RpcRouter
from stage4_api.manager.service import ManagerClient, RemoteService

PACKAGES = {1: "stage1_mvp", 2: "stage2_zk", 3: "stage3_kafka", 4: "stage4_api", 5: "stage5_ops"}


def compose(stage: int, role: str, exchange: RpcRouter) -> Callable[..., Lifecycle]:
    """Return the function that creates one boot of a role."""
    if role == "api":
        return lambda settings, clients: _api(stage, settings, clients, exchange)
    module = import_module(f"{PACKAGES[stage]}.__main__")
    made: Callable[..., Lifecycle] = getattr(module, "compose" if stage == 1 else f"compose_{role}")
    return made


def _api(stage: int, settings: Settings, clients: Any, exchange: RpcRouter) -> Lifecycle:
    """Create an API that gets its requests from simulated clients, and not over HTTP."""
    from stage4_api.api.process import ApiProcess

    resources = Resources(settings, clients, settings.api)
    service = RemoteService(resources.close_later(ManagerClient(settings, resources.registry, resources.clock)))
    server = SimulatedApiServer(service, exchange, settings.api)
    if stage == 5:
        server.gateway = SimulatedGateway(service, settings.joined_lease, resources.clock)
    beside = server.gateway.services if server.gateway else []
    return ApiProcess(resources, server, *beside)  # type: ignore[arg-type]
