"""Compares the plan for the ticked work with what its page has shown."""

from collections.abc import Collection, Iterable, Iterator
from hashlib import blake2b

from stage5_ops.automation.repairs.documents import PlannedWork, RepairPlan
from stage5_ops.automation.repairs.plan_list import choice_of, doubts_of
from stage5_ops.automation.repairs.store import NO_FOLLOWERS


def promises(runs: Iterable[PlannedWork]) -> Iterator[str]:
    """Yield a digest of each fact that a person agrees to: which failure runs how, its followers, and its doubts."""
    for work in runs:
        for fact in (work["key"].removesuffix(f"/{NO_FOLLOWERS}"), *work["followers"], *doubts_of(work)):
            yield blake2b(ascii((choice_of(work), fact)).encode(), digest_size=6).hexdigest()


def differences(plan: RepairPlan, ticked: Collection[str], promised: Collection[str]) -> dict[str, list[str]]:
    """Return the `choice` of the ticked work that would not run as promised, by what has happened to it."""
    refused = list(map(choice_of, plan["leftOut"]))
    changed = [choice_of(work) for work in plan["runs"] if not all(fact in promised for fact in promises([work]))]
    still_open = {*refused, *map(choice_of, plan["runs"])}
    settled = [choice for choice in ticked if choice not in still_open]
    found = {"refused": refused, "changed": changed, "settled": settled}
    return {kind: choices for kind, choices in found.items() if choices}
