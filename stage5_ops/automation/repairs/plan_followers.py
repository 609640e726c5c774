"""Finds out which followers the work of a plan will start."""

from collections.abc import Callable, Collection, Iterable, Iterator

from common.text.phrases import phrase
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.owed.followers import follower_piece
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.repairs.store import Item

RuleOf = Callable[[str], Rule]


def followers_of(chains: Chains, item: Item) -> list[str]:
    """Return the jobs that will follow. A retried run does not get the followers that were added later."""
    followers: list[str] = []
    for job_id in item.followers:
        job = chains.job(job_id)
        leaders = chains.direct_leaders(job_id)
        is_newer = job and not item.as_new_run and job.created_at > item.failed_at
        is_started = not set(leaders).isdisjoint(followers) or (item.job_id in leaders and not is_newer)
        if is_started and job_id not in followers:
            followers.append(job_id)
    return followers


def fed_pieces(rule_of: RuleOf, piece: Piece, followers: Collection[str]) -> list[Piece]:
    """Return the work of these jobs that follows from a piece, directly or through each other."""
    found = {(piece.job_id, piece.work_id): piece}
    to_visit = [piece]
    for of_leader in to_visit:
        for rule in map(rule_of, followers):
            fed = follower_piece(rule, of_leader) if of_leader.job_id in rule.leaders else None
            if fed and (fed.job_id, fed.work_id) not in found:
                found[fed.job_id, fed.work_id] = fed
                to_visit.append(fed)
    return to_visit[1:]


def notes_on_days(rule_of: RuleOf, fed: Iterable[Piece]) -> Iterator[str]:
    """A follower without inputs counts its own `today` from the repair, and not from the day that is repaired."""
    for rule in (rule_of(each.job_id) for each in fed):
        passed = rule.leader.params if rule.leader else {}
        for name in rule.days if not rule.inputs else ():
            if name not in passed:
                english = "Its follower {} takes {} from the clock, and not from this run. Check that this is right."
                yield phrase("repairs.other-day", english, rule.job_id, name)
