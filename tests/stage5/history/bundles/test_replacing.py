"""Stored tasks get new files: which ones, and who may ask for it."""

from typing import Any

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import InvalidTask
from common.domain.task import Submission
from dts_tools.doctor.history.records import entries_of
from stage5_ops.history.bundles.operations import Bundles
from tests.stage5.access.trust.test_ways import server
from tests.stage5.access.trust.ways_site import ADMIN, OPERATOR, Refused, Site
from tests.stage5.console.conftest import BOOT
from tests.stage5.history.bundles.conftest import NEW, OLD
from tests.stage5.projects import member
from tests.tools.doctor.history.test_team_features import in_store

__all__ = ["server"]

TASK = {"content": "sh run.sh", "files": OLD.id}


@pytest.fixture(autouse=True)
def _uploaded(server: Site) -> None:
    for bundle in (OLD, NEW):
        bundle.upload(server.backend.service)


def replace(server: Site, task_id: str, who: str = OPERATOR) -> Any:
    return server.do(who, "PUT", f"tasks/{task_id}/files", bundleId=NEW.id)


def files_of_run(server: Site, task_id: str) -> str | None:
    return task.spec.files if (task := server.run(task_id)) else None


@pytest.mark.long
def test_a_delayed_task_keeps_all_but_its_files_and_a_repeat_changes_nothing(server: Site) -> None:
    server.do(OPERATOR, "POST", "tasks", **TASK, taskId="a", delay=3600)
    before = server.do(OPERATOR, "GET", "tasks/a")

    assert [replace(server, "a")["changed"] for _ in range(2)] == [["a"], []]

    assert server.do(OPERATOR, "GET", "tasks/a") == before | {"files": NEW.id}
    assert server.do(OPERATOR, "POST", "tasks", **TASK, taskId="a", delay=3600)["taskId"] == "a"
    assert [entry.get("oldFiles") for entry in server.store.history("a")] == [None, OLD.id]
    assert len(entries_of(server.redis.lrange("task:a:history", 0, -1))) == 1
    assert [entry["ids"] for entry in server.do(ADMIN, "GET", "audit?verb=task.files")["entries"]] == [["a"]]


@pytest.mark.long
@pytest.mark.parametrize("author", [ADMIN, OPERATOR])
@pytest.mark.parametrize("caller", [ADMIN, OPERATOR])
def test_a_task_is_trusted_only_if_admins_gave_both_its_fields_and_its_files(
    server: Site, author: str, caller: str
) -> None:
    server.do(author, "POST", "tasks", **TASK, taskId="a")
    replace(server, "a", caller)
    assert (task := server.run("a"))
    assert (task.spec.files, task.trusted) == (NEW.id, author == caller == ADMIN)


@pytest.mark.long
def test_an_archived_workflow_continues_with_the_new_files(server: Site) -> None:
    other = server.upload(OPERATOR, b"other")
    steps = {
        "each": TASK | {"forEach": [1, 2]},
        "sum": TASK | {"needs": ["each"]},
        "clean": TASK | {"needs": ["each"], "when": "always"},
        "other": TASK | {"needs": ["each"], "files": other},
    }
    server.do(OPERATOR, "POST", "workflows", workflowId="w", tasks=steps)
    for task_id in ("w.each.0", "w.each.1", "w.clean"):
        server.lead()
        assert server.run(task_id, fails=task_id == "w.each.1")
    server.mover.settle()
    assert not server.redis.exists("task:w.sum")

    assert sorted(replace(server, "w.each.1")["changed"]) == ["w.clean", "w.each", "w.each.1", "w.sum"]

    # The command may die here, and the tasks return to the archive.
    server.mover.settle()
    server.do(OPERATOR, "POST", "tasks/w.each.1/retry")
    for task_id, files in {"w.each.1": NEW.id, "w.sum": NEW.id, "w.clean": NEW.id, "w.other": other}.items():
        server.lead()
        assert files_of_run(server, task_id) == files


def test_a_refused_task_keeps_its_files(server: Site) -> None:
    server.do(ADMIN, "PUT", "secrets/key", value="the-value-of-the-key", anyTask=True)
    server.do(OPERATOR, "POST", "tasks", **TASK, taskId="secret", secrets={"KEY": "key"})
    server.do(ADMIN, "PUT", "secrets/key", jobs=["ship"], anyTask=False)
    server.do(OPERATOR, "PUT", "jobs/ship", task=TASK)
    server.do(OPERATOR, "POST", "workflows", workflowId="mixed", tasks={"a": TASK, "b": {"job": "ship"}})
    server.do(ADMIN, "POST", "workflows", workflowId="trusted", tasks={"a": TASK})
    server.do(ADMIN, "POST", "tasks", **TASK, taskId="notifies", notify={"url": "https://hooks.invalid/a"})
    server.do(OPERATOR, "POST", "tasks", content="true", taskId="plain")
    server.do(OPERATOR, "POST", "tasks", **TASK, taskId="done")
    assert server.run("done")
    for task_id, why in {
        server.do(OPERATOR, "POST", "jobs/ship/runs", params={})["taskId"]: "run of a job",
        "mixed.a": "run of a job",
        "trusted.a": "403 .*only an admin",
        "notifies": "403 .*sends notifications",
        "secret": "key",
        "plain": "has no files",
        "done": "succeeded",
    }.items():
        with pytest.raises(Refused, match=why):
            replace(server, task_id)
        assert server.backend.task(task_id).spec.files != NEW.id


@pytest.mark.long
def test_a_team_can_give_only_its_own_bundles_to_its_own_tasks(server: Site) -> None:
    server.do(ADMIN, "POST", "projects", projectId="shop")
    server.do(OPERATOR, "POST", "tasks", **TASK, taskId="foreign")
    shop: Any = member(server.backend.service, shop="operator")
    shop.submit_all([Submission.of(content="true", task_id="shop-a", files=OLD.upload(shop))], "test")
    with pytest.raises(InvalidTask, match="has no bundle"):
        Bundles.on(shop).replace_files("shop-a", NEW.id, "test")
    assert shop.replace_files("shop-a", NEW.upload(shop), "test")["changed"] == ["shop-a"]
    assert shop.replace_files("foreign", NEW.id, "test") is None


@pytest.mark.long
@pytest.mark.parametrize("assigned", [False, True])
def test_only_attempts_that_start_after_an_operators_files_are_untrusted(server: Any, assigned: bool) -> None:
    server.do(ADMIN, "POST", "tasks", **TASK, taskId="a")
    assert server.run("a", fails=True)
    server.redis.hset(server.keys.agent("agent-1"), "untrusted", "refuse")
    if not assigned:
        replace(server, "a")
    server.do(ADMIN, "POST", "tasks/a/retry")
    server.backend.ready()
    assert server.backend.assign("a").done
    replace(server, "a")
    assert in_store(server) == []

    # An agent chooses the sandbox, or refuses, by the task that it gets here. This one ignores that.
    ((_, task),) = server.store.start([attempt := Attempt("a", 2, "agent-1", BOOT)], "agent-1", BOOT)
    assert (task.spec.files, task.trusted) == (NEW.id, False)
    server.backend.ends(attempt, None)
    assert in_store(server) == ["I30 attempt 2 ran on agent-1, which refuses untrusted tasks"]


@pytest.mark.long
def test_a_failed_task_stays_trusted_after_a_trusted_one_has_used_it(server: Site) -> None:
    server.do(ADMIN, "POST", "tasks", **TASK, taskId="a")
    assert server.run("a", fails=True)
    server.do(ADMIN, "POST", "tasks", **TASK, taskId="b", needs=["a"], when="always")
    assert server.run("b")
    for _ in ("in Redis", "in the archive"):
        with pytest.raises(Refused, match="only an admin"):
            replace(server, "a")
        server.mover.settle()


@pytest.mark.long
def test_a_copy_of_an_archived_run_has_the_newest_files_in_all_steps_that_shared_them(server: Site) -> None:
    other, newest = (server.upload(OPERATOR, content) for content in (b"other", b"newest"))
    steps = {"a": {"content": "x"}, "b": {"content": "x"}, "c": TASK | {"files": other}}
    server.do(OPERATOR, "POST", "workflows", workflowId="w", files=OLD.id, tasks=steps)
    for name in steps:
        assert server.run(f"w.{name}", fails=name == "b")
    for bundle in (NEW.id, newest):
        server.do(OPERATOR, "PUT", "tasks/w.b/files", bundleId=bundle)
        server.mover.settle()

    server.do(OPERATOR, "POST", "workflows/w/retry", all=True)

    assert [files_of_run(server, f"w-2.{name}") for name in steps] == [newest, newest, other]


@pytest.mark.long
@pytest.mark.parametrize("rolled_back", [False, True])
def test_a_step_that_succeeded_gets_the_new_files_when_it_runs_again(server: Any, rolled_back: bool) -> None:
    server.backend.agent("late")
    server.store.drain("late", "root")
    steps: dict[str, Any] = {"go": TASK | {"onEach": True}, "check": TASK | {"needs": ["go"]}}
    if rolled_back:
        steps["undo"] = TASK | {"onEach": {"reached": "go"}, "undoes": "go", "needs": ["check"], "when": "failure"}
    server.do(OPERATOR, "POST", "workflows", workflowId="w", tasks=steps)
    for name in ("go.0", "check", "undo.0")[: len(steps)]:
        server.lead()
        assert server.run(f"w.{name}", fails=name == "check")
    replace(server, "w.check")
    assert server.backend.task("w.go.0").spec.files == OLD.id

    server.do(OPERATOR, "POST", "workflows/w/retry")
    if not rolled_back:
        server.lead()
        assert server.run("w.check")
        server.redis.srem(server.keys.drained, "late")
        server.do(OPERATOR, "POST", "workflows/w/machines", machine="late")

    assert server.backend.task("w.go.0" if rolled_back else "w.go.1").spec.files == NEW.id
