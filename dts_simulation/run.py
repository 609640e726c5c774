"""Simulates one plan from start to end, and checks the result."""

import gc
import logging
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from importlib import import_module
from random import Random
from unittest.mock import patch

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.process.plugins import plugin_module
from common.store.tasks import TaskStore
from dts_simulation.clients import ApiClient, StoreClient
from dts_simulation.cluster import Cluster, OnEvent, RedisClientFactory
from dts_simulation.fakes import own_plugins, replacements
from dts_simulation.lists import BATCH
from dts_simulation.load import CLIENTS, Load, TaskClient
from dts_simulation.loop import TooManyTurns
from dts_simulation.patching import patched
from dts_simulation.plan import Plan
from dts_simulation.roles import PACKAGES
from dts_simulation.threads import now
from dts_simulation.verdict import SimulationResult, all_checked_for_lateness, all_tasks_ended, check_run
from stage5_ops.automation.jobs.flows import item_list

LATE = (
    *("common.registries.redis_lease", "common.queues.redis.bus", "stage4_api.api.process"),
    *("stage5_ops.system.metrics.manager", "stage5_ops.system.problems.scan"),
    "stage5_ops.system.problems.outside.watchdog",
)
"""Modules that roles import late. They must be imported before their objects are replaced."""
PATIENCE = 90.0
"""How long after the last fault all tasks must have ended, in seconds."""
LOOK_EVERY = 0.1
SETTLE = 0.3
"""How long after the end of all tasks their commands must have ended, too, in seconds."""
STRAYS = 15.0
"""The same for stage 3. There, an agent can start a task that is cancelled or taken back at the same time. The leader
stops such a command after a few heartbeats.
"""


@contextmanager
def simulation() -> Iterator[None]:
    """Replace threads, clocks, servers and files of dts in this process, during the `with` block.

    Meanwhile, dts can't be used for anything else in this process.
    """
    for name in (*(f"{package}.__main__" for package in PACKAGES.values()), *LATE):
        import_module(name)
    for package in own_plugins():
        plugin_module(package, "services")
        plugin_module(package, "operations")
    quiet, enabled = logging.root.manager.disable, gc.isenabled()
    logging.disable(logging.CRITICAL)
    gc.disable()
    try:
        with patched(replacements(lambda: now.exchange)), patch.object(item_list, "BATCH", BATCH):
            # What is loaded now stays, so the collector need not look at it again between runs.
            gc.freeze()
            yield
    finally:
        gc.unfreeze()
        logging.disable(quiet)
        if enabled:
            gc.enable()


def free_memory() -> None:
    """Free what remains of earlier runs."""
    # Each role that starts freezes all objects, also those of earlier runs.
    gc.unfreeze()
    gc.collect()
    gc.freeze()


def run_plan(plan: Plan, on_event: OnEvent | None = None) -> SimulationResult:
    """Simulate a plan, and check the result. Call it in a `with simulation()` block."""
    return run_cluster(Cluster(plan, on_event))


def run_cluster(cluster: Cluster) -> SimulationResult:
    """Like `run_plan`, for a caller that looks into the new cluster."""
    plan = cluster.plan
    now.exchange, now.reach = cluster.exchange, cluster.reach
    loop = cluster.loop
    for member in cluster.members.values():
        member.start()
    load = _load(cluster)
    for fault in plan.faults:
        loop.at(fault.at, lambda fault=fault: cluster.do(fault))  # type: ignore[misc]
    _watch(cluster, load)
    trouble = []
    try:
        loop.run()
    except TooManyTurns as error:
        trouble.append(f"endless: {error}")
    if load.busy:
        trouble.append(f"endless: {load.busy} clients have got no answer within {loop.now:.0f} s")
    trouble += [f"unreached: no process has come to {point}" for point in cluster.armed]
    verdict = check_run(cluster, load.calls, [(fault.at, fault.at + fault.lasts) for fault in plan.faults])
    _end(cluster)
    return replace(verdict, violations=[*trouble, *verdict.violations])


def _watch(cluster: Cluster, load: Load) -> None:
    """End the run when all tasks and their commands have ended, or when it takes too long."""
    plan, loop = cluster.plan, cluster.loop

    def look() -> None:
        done = (
            not load.busy and loop.now > plan.healed and all_tasks_ended(cluster) and all_checked_for_lateness(cluster)
        )
        if done or loop.now > plan.healed + PATIENCE:
            latest = loop.now + SETTLE + (STRAYS if plan.stage == 3 else 0.0)
            loop.at(loop.now + SETTLE, lambda: stop(latest))
        else:
            loop.at(loop.now + LOOK_EVERY, look)

    def stop(latest: float) -> None:
        if loop.now < latest and any(cluster.commands()):
            loop.at(loop.now + LOOK_EVERY, lambda: stop(latest))
        else:
            loop.over = True

    loop.at(1.0, look)


def _load(cluster: Cluster) -> Load:
    plan, loop = cluster.plan, cluster.loop
    process = cluster.clients
    client: TaskClient
    if cluster.apis:
        client = ApiClient(cluster.exchange, cluster.apis)
    else:
        redis = RedisClientFactory(cluster, process)()
        client = StoreClient(TaskStore(redis, cluster.keys), IdGenerator(SystemClock()))  # type: ignore[arg-type]
    load = Load(client, plan.sizes.tasks, Random(f"load {plan.seed}"), waiting=plan.stage == 5, kinds=plan.kinds)
    for _ in range(CLIENTS):
        loop.start(process, load.run)
    loop.start(process, load.run_workflows)
    for number in range(plan.lists):
        loop.start(process, partial(load.run_list, f"list-{number}"))
        if isinstance(client, ApiClient):
            loop.start(process, partial(load.run_releases, client, f"rollout-{number}"))
    if plan.stage > 1:
        loop.start(process, lambda: load.keep_schedule(plan.times, max(load.over, plan.healed)))
    return load


def _end(cluster: Cluster) -> None:
    """End all threads of the run."""
    for process in [cluster.clients, *(member.process for member in cluster.members.values())]:
        cluster.loop.kill(process)
