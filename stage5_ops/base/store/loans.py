"""Reads what decides whether a task of stage 5 may use a borrowed machine. It raises Unavailable."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace

from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.teams.projects import Ownership, OwnMachine
from common.features.upgrades.agents import STORED_BY_AGENT, fields_lacking
from common.features.workflows.left_out import agent_of, expected_agents
from common.store.tasks import TaskStore


def ownerships_for_placement(store: TaskStore) -> dict[str, Ownership]:
    """Return who may use each machine. Those that are offered or lent come with the machines of their guests."""
    ownerships = store.ownerships()
    found = dict(ownerships)
    if guests := {project for machine in found.values() for project in machine.guests + machine.offered}:
        owned = defaultdict(list)
        for own in own_machines(store, [name for name in store.agents() if ownerships[name].owner in guests]):
            owned[ownerships[own.agent].owner].append(own)
        for name, machine in found.items():
            of_guests = {project: tuple(owned[project]) for project in machine.guests + machine.offered}
            found[name] = replace(machine, machines_of_guests=of_guests)
    return found


def own_machines(store: TaskStore, names: Sequence[str]) -> list[OwnMachine]:
    """Return those of these machines that are connected or may come back. An absent one counts as lacking no field."""
    leases = store.leases(names)
    agents = [agent_of(name, lease) for name, lease in leases.items() if lease and "revoked" not in lease]
    if away := [name for name, lease in leases.items() if not lease]:
        agents += expected_agents(store.redis, store.keys, away, drained_too=True)
    return [
        OwnMachine(
            agent.agent_id,
            {**agent.labels, AGENT_LABEL: agent.agent_id},
            frozenset(agent.types),
            fields_lacking(lease) - STORED_BY_AGENT if (lease := leases[agent.agent_id]) else frozenset(),
        )
        for agent in agents
    ]
