"""Which objects of the real modules are replaced during a simulation, and by what."""

import fcntl
import os
import random
import socket
import threading
import time
import uuid
from collections.abc import Callable, Mapping
from importlib.metadata import entry_points
from pathlib import Path
from random import Random
from types import SimpleNamespace
from typing import Any

from prometheus_client import CollectorRegistry

from common.executors.containment.auto import AutoProcessGroups
from common.executors.containment.orphans import kill_by_environment
from common.executors.lookup import custom_types, load_executors
from common.features.stage5.fields import LARGE_PARAMS, PARAM_FILES
from common.features.stage5.trust import SANDBOX
from common.features.upgrades.versions import RETURNS
from common.process.failpoints import failpoint
from common.process.plugins import plugin_packages
from common.process.service import Service, seconds_until_tick
from common.queues.factory import create_bus
from common.registries.factory import create_registry
from common.rpc import server as rpc_server
from common.rpc.protocol import dial
from common.rpc.transport import wrap_socket
from dts_simulation.disk import FakeFcntl, FakeOs
from dts_simulation.machine import Machine, SimulatedExecutor, WakingCancelToken
from dts_simulation.rpc import FakeRpcConnection, FakeRpcListener, FakeSocket, RpcRouter
from dts_simulation.threads import Condition as SimulatedCondition
from dts_simulation.threads import Event as SimulatedEvent
from dts_simulation.threads import FakeThreading, FakeTime, Lock, now, process
from stage1_mvp.agent.running_tasks import CancelToken
from stage1_mvp.agent.safety.fence import KillResult
from stage1_mvp.agent.safety.work_directory import WorkDirectory
from stage3_kafka.agent.heartbeat import LoadMeter, ResourceUsage
from stage5_ops.agents.artifacts.wiring import support_artifacts
from stage5_ops.agents.bundles.wiring import support_bundles
from stage5_ops.agents.capacity.wiring import support_capacity
from stage5_ops.agents.dependencies.wiring import support_dependencies
from stage5_ops.agents.http.wiring import support_http
from stage5_ops.agents.sandbox.wiring import support_sandbox
from stage5_ops.agents.secrets.files import remove_abandoned_files
from stage5_ops.agents.unreachable.agent.boots import KEPT, BootRecords
from stage5_ops.agents.unreachable.agent.machine import machine_identity, seconds_suspended
from stage5_ops.agents.users.task_users import task_users
from stage5_ops.agents.values.wiring import support_values
from stage5_ops.system.metrics.endpoint import process_metrics


def machine() -> Machine:
    """Return the machine of the current process."""
    found = process().machine
    assert isinstance(found, Machine)  # noqa: S101
    return found


class _FakeWorkDirectory:
    """Replaces the directories of tasks. Like the real one, it kills commands that earlier boots left running."""

    def __init__(self, parent: Any, boot: str) -> None:
        self.path, self._boot = parent / boot, boot

    def open(self, cgroups: object = ()) -> None: ...
    def check(self) -> str:
        return ""

    def remove(self) -> None: ...
    def unlock(self) -> None: ...
    def clean_up_dead_boots(self) -> None:
        machine().kill(but=self._boot)


class _BootRecords:
    """Replaces the files from which a boot proves the end of earlier ones."""

    def __init__(self, _: object, boot: str, __: object) -> None:
        self._boot = boot

    def proofs(self, fenced: KillResult | None) -> dict[str, str]:
        if fenced:
            machine().boots[fenced.boot_id] = "fence"
        return {boot: proof for boot, proof in list(machine().boots.items())[-KEPT:] if proof}

    def open(self, _: object) -> None:
        machine().boots[self._boot] = ""

    def leave(self) -> None: ...
    def ended(self) -> None:
        machine().boots[self._boot] = "agent"


class _ProcessGroups:
    bases: tuple[Path, ...] = ()

    def __init__(self, *_: object, **__: object) -> None: ...
    def open(self) -> None: ...
    def close(self) -> None: ...


class _Load:
    disk_path = ""

    def __init__(self, *_: object, **__: object) -> None: ...
    def disk_space(self) -> None: ...
    def measure(self, **_: bool) -> ResourceUsage:
        return ResourceUsage(0.0, 0.0, 0.0)


class _NoService(Service):
    """Replaces the services for artifacts and dependencies: simulated commands have no files."""

    def step(self) -> float:
        return 3600.0


def _random() -> float:
    return now.loop.random.random()


def _entropy(count: int) -> bytes:
    return now.loop.random.randbytes(count)


def _reach(point: str) -> None:
    now.reach(point)


def own_plugins() -> tuple[str, ...]:
    """Return the plug-ins that are part of dts. Others would use real threads and clocks, so they don't run."""
    return tuple(package for package in plugin_packages() if package.startswith("stage5_ops."))


_FAMILIES = {family.name: family for family in socket.AddressFamily}


def _no_socket(*_: object) -> None:
    raise OSError("a simulated machine has no real sockets")


def replacements(exchange: Callable[[], RpcRouter]) -> Mapping[Any, Any]:
    """Return the replacement for each object. `exchange` returns the RpcRouter of the current run."""
    system, plugins = FakeOs(_entropy), own_plugins()
    return {
        threading: FakeThreading,
        threading.Event: SimulatedEvent,
        threading.Condition: SimulatedCondition,
        threading.Lock: Lock,
        time: FakeTime,
        time.monotonic: FakeTime.monotonic,
        os: system,
        os.urandom: _entropy,
        fcntl: FakeFcntl(),
        socket: SimpleNamespace(gethostname=lambda: process().name, socket=_no_socket, **_FAMILIES),
        uuid: SimpleNamespace(uuid4=lambda: SimpleNamespace(hex=_entropy(16).hex())),
        random: SimpleNamespace(Random=lambda: Random(_random()), random=_random),
        random.random: _random,
        failpoint: _reach,
        entry_points: lambda **_: (),
        plugin_packages: lambda: plugins,
        # The registry and the bus have their own servers, like ZooKeeper and Kafka.
        create_registry: lambda settings, client, clock: create_registry(settings, client.at("registry"), clock),
        create_bus: lambda settings, client, ids, name: create_bus(settings, client.at("bus"), ids, name),
        dial: lambda address, *_: FakeSocket(exchange(), address),
        wrap_socket: FakeRpcConnection,
        # All simulated machines share one clock, so common ticks would hide many orders of events.
        seconds_until_tick: lambda period, _: period,
        rpc_server._Server: lambda owner, *_: FakeRpcListener(exchange(), owner),  # noqa: SLF001
        WorkDirectory: _FakeWorkDirectory,
        AutoProcessGroups: _ProcessGroups,
        LoadMeter: _Load,
        BootRecords: _BootRecords,
        machine_identity: lambda: None,
        seconds_suspended: lambda: 0.0,
        task_users: lambda *_, **__: None,
        remove_abandoned_files: lambda: None,
        support_artifacts: lambda *_: _NoService(),
        support_dependencies: lambda *_: _NoService(),
        support_bundles: lambda *_: None,
        support_capacity: lambda *_: None,
        support_http: lambda *_: None,
        support_sandbox: lambda agent, _: agent.lease_fields.update(untrusted=SANDBOX),
        support_values: lambda agent, _: agent.supported_task_fields.extend([RETURNS, PARAM_FILES, LARGE_PARAMS]),
        process_metrics: lambda *_: (CollectorRegistry(), ()),
        CancelToken: WakingCancelToken,
        kill_by_environment: lambda mark, except_pid: machine().kill_by_environment(mark, except_pid),
        custom_types: lambda _: set(),
        load_executors: lambda *_: {"SHELL": SimulatedExecutor(machine())},
    }
