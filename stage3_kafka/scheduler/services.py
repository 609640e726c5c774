"""The services of a leading scheduler that sends its control messages over the message bus."""

from common.contracts import ControlMessageSender
from common.domain.term import Term
from common.process.service import Service
from stage2_zk.scheduler.leader import Leader
from stage2_zk.scheduler.live_agents import LiveAgents
from stage3_kafka.scheduler.blame import BusDelayCheck
from stage3_kafka.scheduler.heartbeats import HeartbeatReader
from stage3_kafka.scheduler.scans.agent_queues import QueueJanitor, QueueWarmer
from stage3_kafka.scheduler.scans.commands import CommandSender
from stage3_kafka.scheduler.scans.reconciliation import ReconciliationScan
from stage3_kafka.scheduler.scans.silent_agents import SilentAgentScan

IDLE_SCAN_INTERVAL = 2.0
"""Seconds between two steps of a scan while the system is idle."""
_NO_IDLE_SLOWDOWN = 0
"""The idle interval of a scan that does not slow down. In an idle standalone server, it still sleeps."""


def bus_services(
    leader: Leader, sender: ControlMessageSender, term: Term, live: LiveAgents, heartbeats: HeartbeatReader
) -> list[Service]:
    """Return the background services that a scheduler runs while it leads and reaches its agents over a message bus.

    `sender` sends control messages to the agents.
    """
    resources = leader.resources
    store = leader.store
    clock = leader.resources.clock
    # The id differs in each term, so that the test messages of an earlier term are not counted.
    term_id = f"{resources.boot_id}-{term.epoch}"
    delay_check = BusDelayCheck(resources.status_updates, store, heartbeats, term_id, clock)
    # Redis keeps only the newest heartbeat of each agent. In Kafka, heartbeats pile up, so they are read more often.
    heartbeat_idle_interval = 1.0 if resources.settings.kafka else 3.0
    reconciliation = ReconciliationScan(
        store, sender, term, heartbeats, clock, without_bus_delay=delay_check.without_bus_delay
    )
    silent_agents = SilentAgentScan(
        store, term, heartbeats, agents=live.agents, clock=clock, without_bus_delay=delay_check.without_bus_delay
    )
    # `slow_when_idle` returns its service, which then pauses for the given seconds while the system has no tasks.
    return [
        # The services that every leader runs. The callbacks keep them from requeuing a task whose start or result is
        # still on the bus.
        *leader.create_services(
            term,
            live,
            heartbeats.machine_load,
            heartbeats.may_have_started,
            delay_check.without_pending_results,
            without_bus_delay=delay_check.without_bus_delay,
        ),
        delay_check,
        leader.slow_when_idle(heartbeats, heartbeat_idle_interval),
        leader.slow_when_idle(QueueWarmer(sender, agents=live.agents), IDLE_SCAN_INTERVAL),
        leader.slow_when_idle(reconciliation, _NO_IDLE_SLOWDOWN),
        leader.slow_when_idle(CommandSender(store, sender, heartbeats, clock), IDLE_SCAN_INTERVAL),
        leader.slow_when_idle(silent_agents, IDLE_SCAN_INTERVAL),
        # Deletes an agent's queue once the agent has been gone for `settings.forget` seconds.
        QueueJanitor(resources.bus, store, agents=live.agents, delete_after=resources.settings.forget, clock=clock),
    ]
