"""`dts token` without an API. It is apart from places.py, because only this needs a Redis client."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from common.clock import SystemClock
from common.domain.errors import Rejected
from common.domain.ids import IdGenerator
from common.redis_client.connect import connect
from common.service.store_service import StoreService
from common.service.tasks import TaskService
from common.startup.limits import limits_of
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.access.tokens import operations
from stage5_ops.access.tokens.documents import PublicToken, WantedRights
from stage5_ops.access.tokens.places import STORE_COLUMNS, Row


class RedisTokens:
    """The store itself."""

    title = "the store"
    columns = STORE_COLUMNS

    def __init__(self, service: TaskService) -> None:
        self._service = service

    def create(self, name: str, rights: WantedRights, days: int | None) -> PublicToken:
        return operations.issue(
            self._service,
            name,
            rights["role"],
            days,
            "cli",
            jobs=rights["jobs"],
            projects=rights["projects"],
            all_projects=rights.get("allProjects", False),
        )

    def warning(self) -> str:
        return ""

    def read(self) -> tuple[list[PublicToken], list[str]]:
        return operations.StoreTokens.on(self._service).list_tokens(), []

    def revoke(self, name: str) -> bool:
        return operations.revoke(self._service, name, "cli")

    def link(self, name: str, console: str) -> Row | None:
        if not console:
            raise Rejected("the address of the console is unknown; add it like this: --url https://dts.example.com")
        link = operations.issue_link(self._service, name, "cli")
        if not link:
            return None
        return {**link, "url": console + link["path"]}


@contextmanager
def service_of_directory(data: Path) -> Iterator[StoreService]:
    """Yield the operations on the store of a server's data directory. Raises BadSetting and Unavailable."""
    # Imported here, because it needs Linux.
    from stage5_ops.base.data_directory import DataDirectory

    with DataDirectory(data).store() as settings, closing(connect(settings.redis_url)) as redis:
        store = TaskStore(redis, Keys(settings.namespace), limits_of(settings))
        yield StoreService(store, IdGenerator(SystemClock()))
