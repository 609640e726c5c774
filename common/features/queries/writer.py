"""TaskWriter: the base of the features' operations on the store."""

from common.features.queries.reader import TaskReader
from common.store.submit import SubmitOperations


class TaskWriter(SubmitOperations, TaskReader):
    """A TaskReader that can also submit, cancel and retry tasks. Thread-safe."""

    @property
    def notify_secrets(self) -> tuple[str, ...]:
        """The names of the secrets in DTS_NOTIFY_URL."""
        return self._limits.notify_secrets

    @property
    def signs_webhooks(self) -> bool:
        """Whether DTS_NOTIFY_SECRET is set."""
        return self._limits.signs_webhooks
