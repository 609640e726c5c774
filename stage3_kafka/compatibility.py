"""Classes of version 0.1.0 that have no successor with the same arguments. dts itself doesn't use them."""

import ssl
from collections.abc import Callable, Sequence

from redis import Redis

from common.contracts import Report
from common.features.queries.reader import TaskReader
from common.process.service import Service
from common.process.settings import Settings
from stage2_zk.agent.inbox import AssignedInbox
from stage2_zk.compatibility import MemberBoot, Told
from stage3_kafka.agent.store_check import StoreCheck


class HeardInbox(AssignedInbox):
    """Reads a task in the store before it starts. Use AssignedInbox with StoreCheck instead."""

    def __init__(self, told: Told, store: TaskReader, report: Report, agent: str, boot: str) -> None:
        check = StoreCheck(store._redis, store.keys)  # noqa: SLF001  version 0.1.0 gets no client here
        super().__init__(told.assigned_to(agent, boot), check.start, report)


class ManagerBoot(MemberBoot):
    """One boot of a task-manager. Use Member instead."""

    def __init__(self, settings: Settings, client: Callable[..., Redis]) -> None:
        super().__init__(settings, client, settings.manager)
        self.bus = self.resources.bus

    @property
    def rpc_tls(self) -> ssl.SSLContext | None:
        """The certificate for RPC, or None. Raises BadSetting."""
        files = self.resources.settings.tls("rpc")
        return files.server() if files else None

    def serve(self, services: Sequence[Service]) -> None:
        """Set the services."""
        self.run("manager", services, "stores what agents report")
