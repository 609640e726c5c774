"""LostAgentScan: takes tasks back from dead agents, so that other agents run them.

A boot is one run of an agent, and each has a new boot id. After a restart the agent is live again, but the tasks of its
earlier boot are lost. A suspect is a task whose boot is not in the list of live agents. That list may be out of date,
so each suspect is confirmed before it is requeued.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from itertools import islice

from common.clock import Clock, SystemClock
from common.contracts import Candidate, MemberInfo, Registry
from common.domain.result import Reason
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from stage2_zk.scheduler.live_agents import AGENT_GROUP

log = logging.getLogger("dts.scans")

SCAN_INTERVAL = 0.25
"""Seconds between two checks."""
KNOWN_AGENTS_POLL_INTERVAL = 2.0
"""How often, in seconds, to read the list of known agents while the live agents stay the same."""
UNLISTED_AGENTS_SEARCH_INTERVAL = 20.0
"""How often, in seconds, to search the tasks for agents that are missing in the list of known agents."""
WAITING_RETRY_INTERVAL = 1.0
"""How often, in seconds, to try again to take back attempts with `onAgentLost: wait`."""


class LostAgentScan(Service):
    """Takes back the tasks of boots that have neither a registration nor a lease.

    A registration alone, or a lease alone, proves that a boot is alive. The tasks of a live boot are read only
    once, so healthy agents cost nothing. At most SCRIPT_BATCH_SIZE tasks are taken back at once.

    The store may refuse for days to take back attempts with `onAgentLost: wait`, so these attempts are retried in
    rotation, in batches of their own.
    """

    name = "lost"

    def __init__(
        self,
        store: TaskStore,
        registry: Registry,
        term: Term,
        *,
        agents: Callable[[], Sequence[Candidate]],
        clock: Clock | None = None,
        without_pending_results: Callable[[Sequence[Task]], list[Task]] = list,
    ) -> None:
        """Set up a scan that requeues the tasks of agents that have died or restarted.

        `agents` returns the live agents. A dead agent's last results may still be on their way to the store, so
        `without_pending_results` drops from a list the tasks for which a result may yet arrive.
        """
        self._without_pending_results = without_pending_results
        self._store = store
        self._registry = registry
        self._term = term
        self._get_live_agents = agents
        self._clock = clock or SystemClock()
        self._agents_with_tasks: Sequence[str] = ()
        self._next_search_at = 0.0
        self._live_agents: Sequence[Candidate] = ()
        self._next_poll_at = 0.0
        self._agents_to_check: list[str] = []
        """The agents that may have died or restarted, and left tasks behind."""
        self._healthy_boot_ids: dict[str, str] = {}
        """The live agents that have no tasks from before a restart, each with its boot id (new at every start).

        They need no further check until that id changes.
        """
        self._deferred_requeues: dict[str, Task] = {}
        """Tasks, by id, whose agent is lost, but which are configured to wait for its return for a while."""
        self._next_retry_at = 0.0

    def step(self) -> float:
        """Find the tasks whose agent has died or restarted, and requeue them. Returns the seconds to pause."""
        live_agents = self._get_live_agents()
        live_boot_ids = {agent.agent: agent.boot for agent in live_agents}
        self._update_agents_to_check_if_due(live_agents, live_boot_ids)
        # Read the tasks first, and confirm by the agents' leases afterwards. In the other order, a task that is
        # assigned in between would count as lost.
        suspects = self._find_suspects(live_boot_ids) if self._agents_to_check else []
        if suspects:
            lost = self._confirm_lost(suspects[:SCRIPT_BATCH_SIZE])
            self._requeue(lost)
        # Some tasks are configured to wait for their agent's return. They are requeued once that time is over.
        if self._deferred_requeues and self._clock.monotonic() >= self._next_retry_at:
            self._retry_deferred_requeues(live_boot_ids)
        return SCAN_INTERVAL

    def may_idle(self) -> bool:
        """Return whether no agent remains to be checked, and no attempt remains to be requeued."""
        return not (self._agents_to_check or self._deferred_requeues)

    def _update_agents_to_check_if_due(
        self, live_agents: Sequence[Candidate], live_boot_ids: Mapping[str, str]
    ) -> None:
        """Update which agents to check for lost tasks: when the live agents change, and every few seconds."""
        # The list stays the same object until an agent changes.
        have_agents_changed = live_agents is not self._live_agents
        if have_agents_changed or self._clock.monotonic() >= self._next_poll_at:
            self._update_agents_to_check(live_boot_ids)
            self._live_agents = live_agents
            self._next_poll_at = self._clock.monotonic() + KNOWN_AGENTS_POLL_INTERVAL

    def _update_agents_to_check(self, live_boot_ids: Mapping[str, str]) -> None:
        """Choose the agents whose tasks have to be read: all known agents, except the healthy ones.

        An agent is healthy once a check has found no lost tasks on it. It stays so until it dies or restarts.
        """
        self._healthy_boot_ids = {
            agent: boot_id for agent, boot_id in self._healthy_boot_ids.items() if live_boot_ids.get(agent) == boot_id
        }
        self._agents_to_check = [agent for agent in self._list_known_agents() if agent not in self._healthy_boot_ids]

    def _find_suspects(self, live_boot_ids: Mapping[str, str]) -> list[Task]:
        """Return the orphans: tasks in flight whose agent has died, or has restarted and so has a new boot id.

        Orphans that are configured to wait for their agent's return are put into `_deferred_requeues` instead.
        Agents without orphans are not checked again.
        """
        suspects: list[Task] = []
        agents_without_orphans = set()
        counts = self._store.count_in_flight(self._agents_to_check)
        for agent, in_flight in zip(self._agents_to_check, counts, strict=True):
            if not in_flight:
                agents_without_orphans.add(agent)
                continue
            tasks = self._store.in_flight_tasks(agent, exclude=self._deferred_requeues)
            orphans = [task for task in tasks if task.boot != live_boot_ids.get(agent)]
            # `wait_until` is set only if the task waits for its agent's return.
            suspects += [task for task in orphans if not task.wait_until]
            self._deferred_requeues |= {task.task_id: task for task in orphans if task.wait_until}
            if not orphans:
                agents_without_orphans.add(agent)
            if len(suspects) >= SCRIPT_BATCH_SIZE:
                break
        self._stop_checking(agents_without_orphans, live_boot_ids)
        return suspects

    def _stop_checking(self, agents: set[str], live_boot_ids: Mapping[str, str]) -> None:
        """Remove these agents from the agents to check, and remember the live ones among them as healthy."""
        self._healthy_boot_ids |= {agent: live_boot_ids[agent] for agent in agents if agent in live_boot_ids}
        self._agents_to_check = [agent for agent in self._agents_to_check if agent not in agents]

    def _retry_deferred_requeues(self, live_boot_ids: Mapping[str, str]) -> None:
        """Try to requeue the next batch of tasks that wait for their lost agent's return (`onAgentLost: wait`).

        The store refuses while a task may still wait. Such a task goes to the end of the list.
        """
        batch = list(islice(self._deferred_requeues.values(), SCRIPT_BATCH_SIZE))
        ended_ids = self._requeue(self._confirm_lost(batch))
        for task in batch:
            del self._deferred_requeues[task.task_id]
            is_still_waiting = task.task_id not in ended_ids and task.boot != live_boot_ids.get(task.agent)
            if is_still_waiting:
                self._deferred_requeues[task.task_id] = task
        # After a full batch, more tasks may be due, so there is no pause.
        pause = WAITING_RETRY_INTERVAL if len(batch) < SCRIPT_BATCH_SIZE else 0
        self._next_retry_at = self._clock.monotonic() + pause

    def _list_known_agents(self) -> list[str]:
        """Return the names of all agents that may have tasks, dead or alive.

        The store keeps a set of the agents that ever had a lease. If an agent is removed from that set while it has
        tasks, they would never be taken back. So the agents that the tasks in progress name are added. That search
        reads all those tasks, so its result is reused for a while.
        """
        now = self._clock.monotonic()
        if now >= self._next_search_at:
            self._agents_with_tasks = self._store.agents_with_tasks()
            self._next_search_at = now + UNLISTED_AGENTS_SEARCH_INTERVAL
        return sorted({*self._store.agents(), *self._agents_with_tasks})

    def _confirm_lost(self, suspects: Sequence[Task]) -> list[Task]:
        """Return the tasks whose boot has neither a lease in Redis nor an entry in the registry."""
        leases = self._store.leases(task.agent for task in suspects)
        unleased = [task for task in suspects if task.boot != leases[task.agent].get("boot")]
        if not unleased:
            return []
        # Read the registry without a cache, and only now, because reading many members takes time.
        registered = self._registry.members(AGENT_GROUP)
        lost = [task for task in unleased if task.boot != _registered_boot_id(registered, task.agent)]
        if not lost:
            return []
        return self._without_pending_results(lost)

    def _requeue(self, tasks: Sequence[Task]) -> set[str]:
        """Requeue the tasks. Returns the ids of the tasks whose attempts are over now, whoever ended them."""
        outcomes = self._store.requeue(tasks, Reason.AGENT_LOST, self._term.leader, self._term.epoch)
        self._term.check(answer for answer, _ in outcomes)  # steps down if a newer leader exists
        for task, (answer, new_status) in zip(tasks, outcomes, strict=True):
            if answer is Answer.OK:
                log.warning(
                    "taken back, because agent %s is lost: now %s",
                    task.agent,
                    new_status,
                    extra=task_fields([(task.task_id, task.attempt)], epoch=self._term.epoch),
                )
        # The store gives this outcome for a task that may still wait for its agent's return.
        still_running = (Answer.STALE_STATE, Status.RUNNING)
        return {task.task_id for task, outcome in zip(tasks, outcomes, strict=True) if outcome != still_running}


def _registered_boot_id(registered: Mapping[str, MemberInfo], agent: str) -> str:
    return str(registered.get(agent, {}).get("boot", ""))
