"""The background services of this plug-in, which every task-manager runs. Internal."""

from collections.abc import Callable, Mapping, Sequence

from common.features.stage5.flows.steps import FOR_EACH, JOB
from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from common.store.wakeup import WakeupSignal
from stage5_ops.automation.jobs.flows.children import ChildRuns
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.flows.items import ForEach
from stage5_ops.automation.jobs.flows.keys import BELL
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.steps import Kind

KINDS: Mapping[str, Callable[[TaskStore, str], Kind]] = {FOR_EACH: ForEach, JOB: ChildRuns}


def create_kinds(store: TaskStore, by: str) -> dict[str, Kind]:
    """Return the kinds of server steps by their names."""
    return {name: kind(store, by) for name, kind in KINDS.items()}


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the services of this plug-in."""
    bell = WakeupSignal(resources.redis(blocking=True), store.keys, store.keys.namespace + BELL)
    kinds = create_kinds(store, resources.member)
    resolver = StepResolver(store, resources.member, kinds, bell, resources.used_features)
    followers = Followers(store, resources.member, resources.used_features)
    resources.feature_wakeups.extend([resolver.wakeup, followers.wakeup])
    return [resolver, followers]
