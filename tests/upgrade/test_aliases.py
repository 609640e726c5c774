"""Released methods, attributes and keyword arguments work by their old names."""

import inspect
import re
from dataclasses import replace
from importlib import import_module
from operator import attrgetter
from typing import Any

from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.moved.arguments import RENAMED_ARGUMENTS
from common.moved.members import RENAMED_MEMBERS
from common.store.assign import Assignment
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore


def test_each_old_member_leads_to_a_member_that_exists() -> None:
    """If this fails: you have renamed a member again. Give its old name the newest one in common/moved/members.py."""
    missing = []
    for module, classes in RENAMED_MEMBERS.items():
        for name, members in classes.items():
            cls = getattr(import_module(module), name)
            source = inspect.getsource(cls)
            defined = {*dir(cls), *cls.__annotations__, *re.findall(r"self\.(\w+)", source)}
            missing += [f"{name}.{new}" for new in members.values() if new not in defined]
            # An alias would hide a new member with the old name.
            missing += [f"{name}.{old}" for old in members if re.search(rf"(def |self\.){old}\b", source)]
    assert missing == []


def test_each_old_keyword_leads_to_a_parameter_that_exists() -> None:
    """If this fails: you have renamed a parameter again. Correct common/moved/arguments.py."""
    wrong = []
    for module, functions in RENAMED_ARGUMENTS.items():
        for name, keywords in functions.items():
            parameters = inspect.signature(attrgetter(name)(import_module(module))).parameters
            wrong += [f"{name}: {old}" for old, new in keywords.items() if new not in parameters or old in parameters]
    assert wrong == []


def test_an_old_program_takes_a_task_from_its_submission_to_its_start(redis: Redis) -> None:
    old_store: Any = TaskStore
    store = old_store(redis, witness=lambda *_: None)
    leases: Any = Leases(redis, Keys())
    assert leases.take("agent-1", boot="b", seconds=60, info={})
    store.submit([Submission.of(content="true")], by="ann", ids=IdGenerator(SystemClock()))
    assert redis.llen(store.keys.bell) == 1
    (task,) = store.ready()
    old_assignment: Any = Assignment
    assignment = old_assignment(task.task_id, "agent-1", boot="b", limit=1)
    assert (assignment.boot, replace(assignment, limit=2).limit) == ("b", 2)
    assert store.assign([assignment], by="leader", epoch=1) == [(Answer.OK, 1)]
    assert store.held(["agent-1"]) == [1]
    assert store.with_agent("agent-1", but={task.task_id}) == []


def test_an_old_name_of_an_attribute_can_be_written() -> None:
    keys: Any = Keys()
    keys.bell = "other"
    assert keys.pending_wakeup == "other"


def test_a_subclass_overrides_a_method_by_either_name(redis: Redis) -> None:
    class OldStore(TaskStore):
        def ready(self, *args: Any) -> list[Any]:
            return ["old", *super().ready(*args)]

    class NewStore(TaskStore):
        def ready_tasks(self, *args: Any) -> list[Any]:
            return ["new", *super().ready_tasks(*args)]

    assert OldStore(redis).ready_tasks() == ["old"]
    assert NewStore(redis).ready() == ["new"]
