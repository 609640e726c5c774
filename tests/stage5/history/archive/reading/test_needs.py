"""A task that needs an archived one gets its whole result from Redis, like agents of all versions read it."""

from pathlib import Path

import pytest

from common.domain.status import Answer
from common.executors.needs import NeedsWriter
from common.features.outputs.needed import NeededResults
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.needs import NeedsRestorer
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.stage5.history.archive.reading.history import NOISE, History

pytestmark = pytest.mark.long

NEEDS = ["large", "cut", "value", "twice", "binary", "cancelled"]


class NotCancelled:
    def is_set(self) -> bool:
        return False


def _input_of(history: History, task_id: str, folder: Path) -> dict[str, object]:
    """Return what an agent writes to $TASK_NEEDS, and its warnings."""
    task = history.store.get(task_id)
    assert task
    folder.mkdir()
    writer = NeedsWriter(folder, NotCancelled())  # type: ignore[arg-type]
    warnings = writer.write(lambda: NeededResults(history.redis, history.keys).of(task))
    files = {str(path.relative_to(folder)): path.read_bytes() for path in folder.glob("*/*") if path.is_file()}
    return files | {"warnings": [entry.why for entry in warnings]}


def _is_ready(history: History, task_id: str) -> bool:
    history.store.promote("leader")
    return history.redis.zscore(history.keys.pending, task_id) is not None


def _restore(history: History, store: ArchivedStore) -> None:
    """Do what the service of a task-manager does."""
    restorer = NeedsRestorer(store, store.archive)
    for _ in range(3):
        history.store.promote("leader")
        history.moves.archive()
        restorer.step()


@pytest.mark.parametrize("step", ["drop_output", "evict"])
def test_needs_come_back_before_a_task_is_ready_and_stay_until_it_has_ended(
    history: History, local_archive: Archive, step: str, tmp_path: Path
) -> None:
    wanted = _input_of(history, history.submit("first", needs=NEEDS, when="always"), tmp_path / "first")
    assert wanted["large/output"] == NOISE
    history.finish("first")
    store = history.use(local_archive)
    getattr(history.moves, step)()
    assert not _is_ready(history, history.submit("second", needs=NEEDS, when="always"))
    _restore(history, store)
    assert _is_ready(history, "second")
    history.redis.zadd("archive:output", dict.fromkeys(NEEDS, 0))
    history.moves.drop_stubs()
    assert _input_of(history, "second", tmp_path / "second") == wanted
    history.finish("second")
    history.redis.zadd("archive:output", dict.fromkeys(NEEDS, 0))
    history.moves.drop_output()
    assert not history.redis.exists("task:large:log:1", "archive:wanted", *history.redis.keys("archive:returning:*"))
    assert history.service.read_log("large", 1, 0, 10**6).data == NOISE


def test_a_retried_workflow_gets_the_output_of_its_tasks_that_succeeded(
    history: History, archive: Archive, tmp_path: Path
) -> None:
    history.workflow("etl", {"a": {"content": "true"}, "b": {"content": "true", "needs": ["a"]}})
    history.finish("etl.a", NOISE)
    history.service.cancel(["etl.b"], "ada")
    store = history.use(archive)
    history.moves.drop_stubs()
    assert history.service.retry_workflow("etl", "ada") is Answer.OK
    assert not _is_ready(history, "etl.b")
    _restore(history, store)
    assert _is_ready(history, "etl.b")
    history.moves.drop_stubs()
    assert _input_of(history, "etl.b", tmp_path / "needs")["a/output"] == NOISE


def test_a_task_whose_input_is_missing_waits_and_says_why(history: History, local_archive: Archive) -> None:
    store = history.use(local_archive)
    history.moves.evict()
    (output,) = local_archive.tables.newest(["large"])["large"].outputs
    saved = local_archive.objects.get(output.key)
    local_archive.objects.delete([output.key])
    history.submit("next", needs=["large"])
    # One that is skipped needs no input.
    history.submit("skipped", needs=["large"], when="failure")
    _restore(history, store)
    assert not _is_ready(history, "next")
    assert "the archive has no file" in (history.service.explain("next") or {})["because"]
    assert (history.service.document("skipped") or {})["reason"] == "SKIPPED"
    local_archive.objects.put(output.key, saved)
    _restore(history, store)
    assert _is_ready(history, "next")
