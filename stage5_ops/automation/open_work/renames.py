"""Moves the work of a renamed job to the job that names it in `formerly`.

1. The script that stores the new job removes the old one, and moves its pauses (jobs/scripts/formerly.lua). It links
   their hashes `work:<id>` with `renamedTo` and `renamedFrom`. From then on, the gate lets no run of either start.
2. The next update of the new job calls `take_over`. Anybody can continue it if a process dies.
3. That update goes on with the rule and the marks of the old job, as after any other change, and opens the gate.

`renamedTo` stays, so that a run of the old job finds the rule and the records of the new one. `formerIds` is the
link in the other direction, by which the new job finds those runs.
"""

from typing import Any

from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.rules.rename_store import move_work
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import RuleStore, StoredRule


def take_over(store: TaskStore, new: StoredRule) -> None:
    """Move the records, the rule and the marks of `new.renamed_from`. Raises RuleChanged and Unavailable."""
    old = RuleStore(store).get(new.renamed_from)
    # The new job has a rule of its own if `formerly` was added later.
    rule = old.rule if old.rule.is_dated or not new.is_stored else new.rule
    marks = _earliest_marks([each for each in (old, new) if each.rule.unit == rule.unit])
    move_work(store, new, _renamed(rule, new.rule), marks, old.rule.sources)


def _renamed(rule: Rule, new: Rule) -> Rule:
    """Return a rule with the id of the new job, which is also the id of its own schedule."""
    schedules = tuple(
        schedule.model_copy(update={"schedule_id": new.job_id}) if schedule.schedule_id == rule.job_id else schedule
        for schedule in rule.schedules
    )
    return rule.model_copy(update={"job_id": new.job_id, "schedules": schedules, "sources": new.sources})


def _earliest_marks(rules: list[StoredRule]) -> dict[str, Any]:
    marks = [(series, mark) for stored in rules for series, mark in stored.marks.items()]
    return dict(sorted(marks, key=lambda pair: pair[1].get("period", ""), reverse=True))
