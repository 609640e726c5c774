"""The processes of stage 5: those of stage 4, each with metrics, and a console in the task-api.

every process  →  GET /metrics  ←  Prometheus, which finds them at /metrics/targets of the task-api
a browser      →  task-api  →  RPC →  a task-manager, which reads store, registry, bus and dead letters
"""

import dts_start.first  # noqa: F401  # first, so that no file in the current folder replaces a module of dts

# isort: split

from collections.abc import Callable, Sequence
from functools import partial

from redis import Redis

from common.domain.term import Term
from common.domain.versions import STAGE_5_FEATURES
from common.process.member import RegisteredProcess
from common.process.options import KAFKA, RPC, SERVERS, ZOOKEEPER, process, stage
from common.process.resources import Resources
from common.process.running import Signals
from common.process.service import Service
from common.process.settings import Settings
from common.service.schedules import Document
from common.service.store_service import StoreService
from common.transports.dead_letters import open_dead_letters
from common.transports.kafka.access import kafka_access
from stage1_mvp.agent.command import ASSIGNED, agent
from stage1_mvp.agent.process import AgentProcess
from stage1_mvp.agent.safety.fence_link import FenceLink
from stage2_zk.agent.inbox import AssignedAttempts
from stage2_zk.scheduler.leader import Leader, scheduler_process
from stage2_zk.scheduler.scans.rebalance import RebalanceScan
from stage3_kafka.agent.process import bus_agent
from stage3_kafka.manager.manager import LogWriter, Manager
from stage3_kafka.scheduler.services import bus_services
from stage4_api.ask import ask
from stage4_api.gate_check import GateCheck
from stage4_api.manager.cluster_state import ClusterState, Sources
from stage4_api.manager.service import ManagerClient, RemoteService, methods
from stage4_api.manager.services import MetricsRecorder, plugin_services, rpc_services
from stage5_ops.archive.handle import archive_of
from stage5_ops.archive.parts import parts_of
from stage5_ops.archive.reading.store import manager_store
from stage5_ops.archive.services import announce_features
from stage5_ops.artifacts.agent.server import ManagerServer
from stage5_ops.artifacts.agent.wiring import support_artifacts
from stage5_ops.dependencies.wiring import support_dependencies
from stage5_ops.gateway.scheduling.duties import JoinedScheduling
from stage5_ops.gateway.scheduling.roster import Roster
from stage5_ops.metrics.agent import AgentMetrics, MeteredReport
from stage5_ops.metrics.archive import ArchiveMonitor
from stage5_ops.metrics.endpoint import process_metrics
from stage5_ops.metrics.joined import JoinedEndMetrics, export_joined_load
from stage5_ops.metrics.scheduler import LeaderMetrics
from stage5_ops.metrics.store import StoreMetrics, TaskLatencyMetrics
from stage5_ops.secrets.agent.wiring import support_secrets
from stage5_ops.secrets.gate import SecretGate
from stage5_ops.secrets.keyring import Keyring
from stage5_ops.secrets.placement import SecretLabels
from stage5_ops.unreachable.agent.wiring import support_wait
from stage5_ops.users.task_users import task_users


def compose_agent(
    settings: Settings, client: Callable[..., Redis], signals: Signals, fence_link: FenceLink
) -> AgentProcess:
    """Create one boot of an agent. `client` creates Redis clients and takes the options of `connect`."""
    resources = Resources(settings, client, settings.agent)
    metrics, first = process_metrics(resources, "agent")
    managers = resources.opened(ManagerClient(settings, resources.registry, resources.clock))
    users, assigned = task_users(settings, always=False), AssignedAttempts(resources.member, resources.boot)
    agent_process = AgentProcess(resources, signals, fence_link, users=users)
    transfers = ManagerServer(resources.opened(managers.sibling()), settings.agent)
    uploader = support_artifacts(agent_process, users, transfers, ManagerServer(managers, settings.agent))
    support_secrets(agent_process, users)
    janitor = support_dependencies(agent_process, users)
    agent_process.readiness.checks.append(GateCheck(managers, resources))
    gate = RemoteService(managers)
    wait = support_wait(agent_process, assigned, gate.start, gate.confirm)
    seen = AgentMetrics(metrics, resources.clock, agent_process.runs, assigned, settings)
    metered, on_deadline = partial(MeteredReport, seen=seen), seen.recording(wait.on_deadline)
    first = [*first, uploader, janitor, *wait.services]
    return bus_agent(
        agent_process,
        assigned,
        wait.start,
        metered=metered,
        on_deadline=on_deadline,
        first=first,
        reporting=wait.reporting,
    )


def compose_scheduler(settings: Settings, client: Callable[..., Redis]) -> RegisteredProcess:
    """Create one boot of a scheduler. For `client` see above."""
    resources = Resources(settings, client, settings.scheduler)
    metrics, first = process_metrics(resources, "scheduler")
    joined, seen = JoinedScheduling(resources), LeaderMetrics(metrics)
    export_joined_load(metrics, joined.loads)
    leader = Leader(resources, joined.orders, StoreMetrics(metrics), narrow=SecretLabels)

    def duties(term: Term) -> Sequence[Service]:
        live, pulse = joined.live(), joined.heartbeats(term)
        rebalance = leader.resting(
            RebalanceScan(
                leader.store, term, agents=live.agents, taking_back=leader.take_back, narrow=SecretLabels(leader.store)
            ),
            0.4,
        )
        return [
            *(leader.slowed(scan, 1.0) for scan in joined.scans(leader.store, term)),
            *bus_services(leader, joined.orders, term, live, pulse),
            rebalance,
            seen.of_term(term, live.agents),
        ]

    return scheduler_process(resources, duties, *first).announcing(STAGE_5_FEATURES)


def compose_manager(settings: Settings, client: Callable[..., Redis]) -> RegisteredProcess:
    """Create one boot of a task-manager. For `client` see above."""
    # Imported here, because the other processes need no calendars, late runs or webhooks.
    from stage5_ops.late_runs.overview import with_late_runs
    from stage5_ops.metrics.manager import MeteredQueue, RpcMetrics, SystemCollector
    from stage5_ops.webhooks.metrics import HookMetrics

    resources, name = Resources(settings, client, settings.manager), settings.manager
    metrics, first = process_metrics(resources, "manager")
    measured = JoinedEndMetrics(metrics, TaskLatencyMetrics(metrics, StoreMetrics(metrics)))
    store = manager_store(resources, HookMetrics(metrics, measured))
    letters = partial(open_dead_letters, resources.redis(), resources.keys, settings.kafka, kafka_access(settings))
    joined = Roster(store.redis, resources.keys).heartbeats
    cluster = ClusterState(Sources(resources.registry, resources.bus, letters, settings, joined), resources.clock)
    keyring = Keyring(store, settings.secret_keys, name)
    store.secret_gate = SecretGate(store, keyring)
    state: Callable[[], Document] = with_late_runs(cluster.latest, store, resources.used_features)
    if archive := archive_of(store):
        monitor = ArchiveMonitor(metrics, store, parts_of(archive, settings), resources.clock)
        first, state = [*first, monitor], monitor.added_to(state)
    service = StoreService(store, resources.ids, state, name, letters)
    services = [
        *first,
        MetricsRecorder(store),
        keyring,
        SystemCollector(metrics, store, resources.bus, resources.clock),
        LogWriter(resources.bus.logs(name), store, name),
        Manager(MeteredQueue(resources.bus.status(name), metrics), store, name, resources.clock, gated=True),
        *cluster.pollers,
        *plugin_services(resources, store),
        *rpc_services(resources, RpcMetrics(metrics).measured(methods(service))),
    ]
    manager = RegisteredProcess(resources, "manager", services, "answers calls, and stores what agents report")
    return announce_features(manager, services)


def compose_api(
    settings: Settings, client: Callable[..., Redis], beside: Sequence[Callable[..., Service]] = ()
) -> RegisteredProcess:
    """Create one boot of a task-api. For `client` see above; only a registry in Redis needs it.

    Each function in `beside` gets the application, and returns a service that runs beside its server.
    """
    # Imported here, because the other processes don't need Flask.
    from stage4_api.api.app import create_app
    from stage4_api.api.process import ApiProcess, why_not_ready
    from stage4_api.api.server import ApiServer
    from stage5_ops.console.blueprint import add_to as add_console
    from stage5_ops.gateway.api.wiring import add_agent_api
    from stage5_ops.metrics.api import RequestMetrics, routes

    resources = Resources(settings, client, settings.api)
    metrics, first = process_metrics(resources, "api")
    service = RemoteService(resources.opened(ManagerClient(settings, resources.registry, resources.clock)))
    ready, more = partial(why_not_ready, service), routes(metrics, resources.registry)
    app = create_app(service, settings, resources.clock, resources.ids, ready=ready, more=more)
    measured = RequestMetrics(metrics)
    measured.watch(app)
    first = [*first, add_agent_api(app, settings, measured.posted)]
    alerts = add_console(app, settings).alerts
    first = [*first, *(create(app) for create in beside)]
    return ApiProcess(resources, ApiServer(app, settings), *first, app.refusals, *([alerts] if alerts else []))


main = stage(
    "stage5_ops",
    "Stage 5 of dts: stage 4 with metrics, alerts and a web console.\n\nEach process serves GET /metrics at "
    f"DTS_METRICS_LISTEN, by default only to this machine.\n\n{SERVERS}",
    agent(ASSIGNED, compose_agent, ZOOKEEPER, KAFKA, log_form="json"),
    process("scheduler", compose_scheduler, KAFKA, log_form="json"),
    process("manager", compose_manager, KAFKA, more=RPC, log_form="json"),
    process("api", compose_api, more="GET / is the web console.", log_form="json"),
    ask,
)

if __name__ == "__main__":
    main(prog_name="python -m stage5_ops")
