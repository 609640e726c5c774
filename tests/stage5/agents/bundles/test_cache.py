"""Downloads and the cache, with damaged files, a full disk, and an archive that is away."""

import gzip
import os
import shutil
import threading
from pathlib import Path

import pytest

from common.domain.result import Reason
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from dts_tools.lab.until import until
from stage5_ops.agents.bundles.cache import BundleCache
from tests.common.executors.conftest import context, process_groups  # noqa: F401
from tests.stage5.agents.bundles.agents import FilesAgent, bundle
from tests.support.small_disk import PAGE, small_disk

pytestmark = pytest.mark.long
FILES = {"运行 它.sh": "#!/bin/sh\ncat '数据/月 报.txt'", "数据/月 报.txt": "你好", "empty": ""}
RUN = "'./运行 它.sh'"


@pytest.fixture
def agent(context: ExecutorContext, tmp_path: Path) -> FilesAgent:  # noqa: F811
    return FilesAgent({"SHELL": ShellExecutor(context)}, context.work_dir, tmp_path / "cache")


def test_each_attempt_gets_its_own_copy_from_one_download(agent: FilesAgent) -> None:
    assert agent.output(FILES, f"{RUN}; echo x | tee new > 数据/月*; chmod 0 数据") == "你好"
    assert agent.output(FILES, f'test ! -e new -a ! -x empty -a "$PWD" = "$TASK_FILES" && {RUN}') == "你好"
    assert agent.output(FILES, 'pwd; cat "$TASK_FILES"/数据/*', cwd="/usr") == "/usr\n你好"
    assert agent.downloads == 1
    until(lambda: not agent.copies(), within=60)


def test_one_thread_deletes_the_copies_of_all_attempts(agent: FilesAgent) -> None:
    for _ in range(3):
        agent.output(FILES, RUN)
        until(lambda: not agent.copies(), within=60)
    assert [thread.name for thread in threading.enumerate()].count("remove-files") == 1


def test_a_copy_is_deleted_at_once_if_no_thread_can_start(agent: FilesAgent, monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse() -> None:
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr("stage5_ops.agents.bundles.copies._start_remover", refuse)
    assert agent.output(FILES, RUN) == "你好"
    assert agent.copies() == []


def test_the_copy_of_a_failed_attempt_is_deleted_before_its_result(agent: FilesAgent) -> None:
    assert agent.start(FILES, "touch $(seq 500); false").result().reason
    assert agent.copies() == []


def test_the_error_for_a_missing_script_names_the_field(agent: FilesAgent) -> None:
    assert "add ./other.sh to the task's `files`" in agent.start(FILES, "./other.sh").result().error
    assert "$TASK_FILES" in agent.start(FILES, "./empty", cwd="/usr").result().error
    assert "`files`" not in agent.start({"a.sh": "exit 2"}, "sh a.sh").result().error


@pytest.mark.parametrize("damage", ["cut", "changed", "other", "pipe", "folder", "deleted"])
def test_a_damaged_cache_is_repaired(agent: FilesAgent, damage: str) -> None:
    agent.output(FILES, RUN)
    (file,) = agent.cache.folder.iterdir()
    packed = file.read_bytes()
    file.unlink()
    changed = gzip.compress(gzip.decompress(packed).replace("你好".encode(), "再见".encode()))
    if damage == "pipe":
        os.mkfifo(file)
    elif damage == "folder":
        file.mkdir()
    elif damage == "deleted":
        shutil.rmtree(file.parent)
    else:
        file.write_bytes({"cut": packed[:-20], "changed": changed, "other": bundle({"a": ""})[1]}[damage])
    assert [agent.output(FILES, RUN) for _ in range(2)] == ["你好", "你好"]
    assert agent.downloads == 2
    until(lambda: not agent.copies(), within=60)


@pytest.mark.parametrize(("extra", "error"), [(0, "missing in the archive"), (10**7, "contains more data")])
def test_no_task_starts_with_a_wrong_bundle(agent: FilesAgent, extra: int, error: str) -> None:
    name, packed = bundle(FILES)
    agent.archive[name] = packed + gzip.compress(bytes(extra)) if extra else b""
    attempt = agent.start(FILES, RUN)
    assert error in attempt.result().error
    assert (attempt.log, agent.copies(), list(agent.cache.folder.iterdir())) == ("", [], [])


def test_the_least_recently_used_bundle_makes_room(agent: FilesAgent) -> None:
    agent.cache = BundleCache(agent.cache.folder, len(bundle({"a": ""})[1]) * 5 // 2)
    downloads = []
    for name in "abacab":
        agent.output({name: ""}, "true")
        downloads.append(agent.downloads)
    assert downloads == [1, 2, 2, 3, 3, 4]
    agent.output({"larger than the cache": os.urandom(1000).hex()}, "test -s larger*")
    assert len(list(agent.cache.folder.iterdir())) == 2


@pytest.mark.parametrize("full", ["cache", "work"])
def test_a_full_disk_starts_nothing_and_leaves_nothing(agent: FilesAgent, tmp_path: Path, full: str) -> None:
    files = {"a": "first", "b": os.urandom(4 * PAGE).hex()}
    with small_disk(tmp_path / full) as disk:
        agent.output(FILES, RUN)
        until(lambda: not agent.copies(), within=60)
        disk.fill(room=2 * PAGE)
        result = (attempt := agent.start(files, "cat a")).result()
        assert result.reason is Reason.AGENT_ERROR
        assert "No space left on device" in result.error
        assert (attempt.log, agent.copies(), list(agent.cache.folder.glob("*.*"))) == ("", [], [])
        disk.free()
        assert agent.output(files, "cat a") == "first"
        until(lambda: not agent.copies(), within=60)


def test_without_the_archive_cached_bundles_work_and_other_tasks_wait(agent: FilesAgent) -> None:
    agent.output(FILES, RUN)
    agent.away = True
    attempts = []
    for _ in range(4):
        attempts.append(agent.start({"a": "new"}, "cat a", timeout=3600))
        attempts[-1].printed("waiting for the task's files")
    assert agent.output(FILES, RUN) == "你好"
    for cancelled in (attempts.pop(), attempts.pop(0)):
        cancelled.cancel()
        assert "while it waited for its files" in cancelled.result().error
    agent.away = False
    assert [(attempt.result().reason, attempt.log.splitlines()[1:]) for attempt in attempts] == [(None, ["new"])] * 2
    assert agent.downloads == 2


def test_a_wait_does_not_change_the_output_that_later_tasks_read(agent: FilesAgent) -> None:
    agent.away = True
    attempt = agent.start(FILES, RUN, workflow="w1", timeout=3600)
    until(lambda: agent.refusals)
    agent.away = False
    assert ([warning.kind for warning in attempt.result().warnings], attempt.log) == (["files-delayed"], "你好")


def test_attempts_without_their_files_go_back_before_their_agent_would_be_evicted(agent: FilesAgent) -> None:
    agent.away = True
    patient = agent.start(FILES, RUN, timeout=3600)
    until(lambda: agent.refusals)
    behind_it = agent.start(FILES, RUN, timeout=5).result()
    alone = agent.start({"a": "new"}, "cat a", timeout=5).result()
    for result in (behind_it, alone):
        assert result.reason is Reason.AGENT_ERROR
        assert "it did not get its files within 30 s" in result.error
    agent.away = False
    assert patient.result().reason is None
