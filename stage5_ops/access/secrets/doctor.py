"""For `dts doctor`: the stored secrets that are too short to be masked."""

from collections.abc import Iterator

from common.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, warn
from stage5_ops.access.secrets.forms import SHORTEST_MASKED
from stage5_ops.access.secrets.key_file import size_of_value
from stage5_ops.access.secrets.store import SecretStore

SECTION = "secrets"


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield a warning for each of them. It decrypts none. Raises Unavailable."""
    for secret in SecretStore(store).all():
        if 0 < size_of_value(secret.record.sealed) < SHORTEST_MASKED:
            seen = f"it has fewer than {SHORTEST_MASKED} bytes, so it is not masked in output or found in artifacts"
            yield warn(f"secret {secret.name}", seen, f"store a longer value: dts secret set {secret.name}")
