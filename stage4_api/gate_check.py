"""GateCheck: finds out whether an agent can ask a task-manager for permission to start tasks. Internal."""

from common.domain.errors import Unavailable
from common.rpc.client import RpcClient
from common.rpc.providers import TASK_MANAGER, provider_addresses, provider_group
from common.startup.resources import Resources
from common.text.phrases import phrase

MARGIN = 2.0
"""Seconds that a dead task-manager may stay registered beyond its session."""


class GateCheck:
    """A check for Readiness. It fails if task-managers run, but this agent can't connect to any of them.

    The usual causes are another DTS_RPC_SECRET, a wrong certificate and a firewall. If no task-manager runs, that is
    not the fault of this agent, and the check passes.
    """

    def __init__(self, managers: RpcClient, resources: Resources) -> None:
        self._managers, self._registry, self._clock = managers, resources.registry, resources.clock
        self._grace_period = resources.settings.session + MARGIN
        self._connected_at = float("-inf")

    def __call__(self) -> str | None:
        tried = self._managers.addresses()
        try:
            self._managers.connect()
        except Unavailable as error:
            # The task-managers may just have died.
            lasting = self._clock.monotonic() - self._connected_at > self._grace_period
            registered = self._registered() if lasting or not tried else set()
            if registered.difference(tried):
                # A task-manager has just started. The client learns its address in a moment.
                return None
            return phrase("no-manager", "can't connect to a task-manager: {}", str(error)) if registered else ""
        self._connected_at = self._clock.monotonic()
        return ""

    def _registered(self) -> set[str]:
        try:
            return set(provider_addresses(self._registry.members(provider_group(TASK_MANAGER))))
        except Unavailable:
            return set()
