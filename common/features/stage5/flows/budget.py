"""The errors for a run with too many tasks."""

from common.domain.errors import InvalidWorkflow
from common.domain.status import Answer
from common.text.phrases import id_of, phrase

CLEAN_UP_RESERVE = 10_000
"""As in stage5_ops/automation/jobs/flows/scripts/budget.lua."""


def with_reserve(budget: int) -> int:
    """Return the limit for steps with `when: always`, and for the steps inside them."""
    return budget + min(budget, CLEAN_UP_RESERVE)


def check_budget(count: int, budget: int) -> None:
    """Raise InvalidWorkflow if a run that is known to have `count` tasks exceeds the budget."""
    if count > budget:
        english = (
            "the run would have at least {:,} tasks with its items, shards and child runs, and the limit is {:,}. "
            "Put more work into each task, or ask an admin to raise DTS_RUN_BUDGET"
        )
        raise InvalidWorkflow(phrase("budget-known", english, count, budget))


def is_about_budget(error: str) -> bool:
    """Return whether this is one of the two errors. They contain only numbers, so everybody may read them."""
    return id_of(error) in ("budget-known", "budget-spent")


def within_budget(answer: str, budget: int) -> Answer:
    """Return the answer of a script that adds tasks to a run. Raises InvalidWorkflow if it is OVER_BUDGET."""
    if answer == "OVER_BUDGET":
        english = (
            "with the tasks of this step, the outermost run would have more than {:,} tasks. "
            "Put more work into each task, or ask an admin to raise DTS_RUN_BUDGET and then retry the run"
        )
        raise InvalidWorkflow(phrase("budget-spent", english, budget))
    return Answer(answer)
