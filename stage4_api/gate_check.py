"""GateCheck: finds out whether an agent can ask a task-manager for permission to start tasks."""

from collections.abc import Collection

from common.domain.errors import Unavailable
from common.rpc.client import RpcClient
from common.rpc.providers import TASK_MANAGER, provider_addresses, provider_group
from common.startup.resources import Resources
from common.text.phrases import phrase

SESSION_EXPIRY_MARGIN = 2.0
"""Seconds that a dead task-manager may stay registered beyond its session."""


class GateCheck:
    """A check for Readiness. It fails if task-managers run, but this agent can't connect to any of them.

    The usual causes are another DTS_RPC_SECRET, a wrong certificate and a firewall. If no task-manager runs, that is
    not the fault of this agent, and the check passes.
    """

    def __init__(self, managers: RpcClient, resources: Resources) -> None:
        self._managers = managers
        self._registry = resources.registry
        self._clock = resources.clock
        self._grace_period = resources.settings.session + SESSION_EXPIRY_MARGIN
        self._connected_at = float("-inf")

    def __call__(self) -> str | None:
        """Try to connect to a task-manager, and return the outcome in the form that all readiness checks use.

        An error text means that the agent is not ready, '' that it is, and None that the check must be repeated soon.
        """
        tried = self._managers.addresses()
        try:
            self._managers.connect()
        except Unavailable as error:
            return self._judge_failure(error, tried)
        self._connected_at = self._clock.monotonic()
        return ""

    def _judge_failure(self, error: Unavailable, tried: Collection[str]) -> str | None:
        """Decide whether a failure to connect to the task-managers at the addresses `tried` is this agent's problem.

        Returns the error text if it is, '' if it is not, and None if that is not known yet.
        """
        was_connected_recently = self._clock.monotonic() - self._connected_at <= self._grace_period
        if tried and was_connected_recently:
            # This agent could connect a moment ago, so the task-managers have probably died. They stay registered until
            # their sessions expire, and the grace period covers that time.
            return ""
        registered = self._registered_addresses()
        # Without any task-manager, no agent can connect, so this one is not at fault.
        if not registered:
            return ""
        untried = registered.difference(tried)
        if untried:
            # A task-manager has just started. The client learns its address in a moment.
            return None
        # Task-managers are registered, and this agent has tried all of them.
        return phrase("no-manager", "can't connect to a task-manager: {}", str(error))

    def _registered_addresses(self) -> set[str]:
        try:
            providers = self._registry.members(provider_group(TASK_MANAGER))
            return set(provider_addresses(providers))
        except Unavailable:
            return set()
