"""Moves the records of a renamed job in Redis. renames.py describes the steps."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.status import Answer
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import SCRIPTS, RuleChanged, StoredRule

MORE = "MORE"


def move_work(store: TaskStore, new: StoredRule, rule: Rule, marks: Mapping[str, Any], sources: Sequence[str]) -> None:
    """Call scripts/take_over_work.lua until it has moved all. Raises RuleChanged and Unavailable."""
    scripts = Scripts(store.redis, store.keys, SCRIPTS)
    args = [rule.model_dump_json(exclude_defaults=True), json.dumps(marks), json.dumps(sources)]
    answer = MORE
    while answer == MORE:
        answer = scripts.call("take_over_work", "", [], [new.rule.job_id, new.changes, *args])
    if answer == Answer.STALE_STATE:
        raise RuleChanged
