"""The check of hooks for `dts doctor`. Internal."""

from collections.abc import Iterator
from contextlib import suppress

from common.domain.batches import batches
from common.domain.errors import InvalidJob
from common.domain.versions import HOOK
from common.process.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, ok, warn
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.webhooks.hook_secret import why_unusable

SECTION = "webhooks"
BATCH = 200


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield a warning for each hook that can't use its secret; nothing without hooks. Raises Unavailable."""
    usable = 0
    for job_id, secret in _hooks(store) if HOOK in store.used_features() else ():
        if why := why_unusable(store, job_id, secret):
            yield warn(f"hook of {job_id}", "all deliveries are refused", why)
        else:
            usable += 1
    if usable:
        yield ok("hooks", f"hooks that may use their secrets: {usable:,}")


def _hooks(store: TaskStore) -> Iterator[tuple[str, str]]:
    jobs = JobStore(store)
    ids = jobs.ids()
    for batch in batches(ids, BATCH):
        for stored in jobs.read(batch):
            with suppress(InvalidJob):
                if stored and '"hook"' in stored.spec_json and (hook := stored.job.hook):
                    yield stored.job_id, hook.secret
