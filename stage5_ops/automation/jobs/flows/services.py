"""The background services of this plug-in, which every task-manager runs."""

from collections.abc import Callable, Mapping, Sequence

from common.features.stage5.flows.steps import FOR_EACH, JOB, REUSE
from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from common.store.wakeup import WakeupSignal
from stage5_ops.automation.jobs.flows.children import ChildRuns
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.flows.items import ForEach
from stage5_ops.automation.jobs.flows.keys import WAKEUP
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.reuse import Reuse
from stage5_ops.automation.jobs.flows.steps import Kind
from stage5_ops.base.job_keys import JobKeys

KINDS: Mapping[str, Callable[[TaskStore, str], Kind]] = {FOR_EACH: ForEach, JOB: ChildRuns, REUSE: Reuse}


def create_kinds(store: TaskStore, by: str) -> dict[str, Kind]:
    """Return the kinds of server steps by their names."""
    return {name: kind(store, by) for name, kind in KINDS.items()}


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    wakeup_signal = WakeupSignal(resources.redis(blocking=True), store.keys, store.keys.namespace + WAKEUP)
    kinds = create_kinds(store, resources.member)
    # Tasks wake it before their steps are due. But the regular look at an open step must not wake all scans of tasks.
    resolver = resources.waker.tasks.subscribe(StepResolver(store, resources.member, kinds, wakeup_signal), 0)
    return [
        resources.waker.work(store.keys.namespace + WAKEUP).subscribe(resolver, 0),
        resources.waker.work(JobKeys(store.keys).after_due).subscribe(Followers(store, resources.member)),
    ]
