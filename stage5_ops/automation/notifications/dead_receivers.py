"""DeadReceivers: refuses the receivers that can get no message, when somebody writes them.

A job's receiver gets its messages instead of the team's chat, so a dead one would hide the job's failures.
"""

from collections.abc import Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from functools import lru_cache
from urllib.parse import urlsplit

from common.clock import Clock
from common.domain.errors import BadSetting, Rejected
from common.features.notifications.receivers import MAIL, NotifyValue, list_receivers, secret_of
from common.settings import Settings
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.store import SecretError, SecretStore
from stage5_ops.access.secrets.vault import Vault
from stage5_ops.automation.notifications.delivery.secret_receivers import parse_receiver
from stage5_ops.automation.notifications.delivery.sender import NotificationSender, default_receivers
from stage5_ops.base.settings.record import SettingsRecord
from stage5_ops.base.settings.store import SharedSettings
from stage5_ops.base.stored_errors import with_phrase_id

LOOK_UP_WITHIN = 1.0
"""How many seconds a request waits for the name server. A name that it does not know in time is accepted."""
KNOWN_FOR = 60.0
"""For how many seconds the result for a host is used again."""
_LOOK_UPS_AT_ONCE = 4
_HOSTS_KEPT = 1000


class DeadReceivers:
    """A DeadReceiverCheck with the settings of a task-manager. Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, settings: Settings, clock: Clock) -> None:
        """Raises BadSetting if DTS_NOTIFY_URL has such a receiver."""
        self._store = store
        self._clock = clock
        self._sender = NotificationSender(settings, clock)
        defaults = default_receivers(settings)
        self._process = f"manager {settings.manager}"
        self._record = SettingsRecord.of_manager(settings, defaults)
        self._threads = ThreadPoolExecutor(_LOOK_UPS_AT_ONCE, "receiver-look-up")
        self._look_up = lru_cache(_HOSTS_KEPT)(self._begin_look_up)
        # Names are not looked up here, because a fault of the name server must not keep a server from starting.
        for number, receiver in enumerate(defaults, 1):
            if not secret_of(receiver.url) and (why := self._sender.refusal(receiver.url)):
                raise BadSetting(f"DTS_NOTIFY_URL: receiver {number} can get no messages: {why}")

    def refuse(self, notify: Iterable[NotifyValue | None], error: type[Rejected]) -> None:
        urls = {receiver["url"] for field in notify for receiver in list_receivers(field)}
        names = {name for url in urls if (name := secret_of(url))}
        stored = SecretStore(self._store).read(sorted(names)) if names else {}
        for name, secret in stored.items():
            try:
                value = Vault(self._store).decrypt(secret)
            except SecretError:
                # That is a problem of the server, which `dts status` reports.
                continue
            self.refuse_secret(name, value, error)
        self._refuse_urls(sorted(url for url in urls if not secret_of(url)), error)

    def refuse_secret(self, name: str, value: str, error: type[Rejected]) -> None:
        try:
            receiver = parse_receiver(value)
        except ValueError as wrong:
            raise error(f"notifications are sent to the secret {name}, but it is no receiver: {wrong}") from None
        self._refuse_urls([receiver.url], error)

    def _refuse_urls(self, urls: Sequence[str], error: type[Rejected]) -> None:
        why = next(filter(None, self._reasons(urls)), "")
        if why and not SharedSettings(self._store, self._process, self._record).has_better_sender():
            english = "notify: this receiver can get no messages: {}"
            raise error(phrase("receiver-refused", english, with_phrase_id(why)))

    def _reasons(self, urls: Sequence[str]) -> Iterator[str]:
        """Yield the result of each check: a reason, or ''."""
        for url in urls:
            yield self._sender.refusal(url)
        period = self._clock.monotonic() // KNOWN_FOR
        origins = {_origin(url) for url in urls if urlsplit(url).scheme != MAIL}
        finished, _ = wait([self._look_up(origin, period) for origin in origins], LOOK_UP_WITHIN)
        for look_up in finished:
            yield look_up.result()

    def _begin_look_up(self, origin: str, _period: float) -> Future[str]:
        return self._threads.submit(self._sender.private_address, origin)


def _origin(url: str) -> str:
    """Return a URL with only the scheme and the host. A chat's name before the scheme is left out."""
    parts = urlsplit(url)
    return f"{parts.scheme.rpartition('+')[2]}://{parts.netloc}"
