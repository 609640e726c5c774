"""Clients and commands upload `files`, and send the bundle's id."""

import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, redirect_stderr
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from click.testing import CliRunner, Result

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.service.store_service import StoreService
from dts_client import Client, Rejected, submittable
from dts_client.bundle_files import select
from dts_client.bundles import PIECE, FilesWarning, send_pieces
from dts_client.errors import InvalidTask, Unanswered, Unready
from dts_client.selections import with_bundle_ids
from dts_tools.cli.connection import Connection
from dts_tools.cli.root import root
from dts_tools.cli.uploads import upload
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.client.backend import ApiBackend
from tests.stage2.conftest import StoppedClock
from tests.tools.cli.test_console import Terminal

pytestmark = pytest.mark.long

Command = Callable[[str], Result]


@pytest.fixture(autouse=True)
def _in_a_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    Path("jobs").mkdir()
    for name in ("a", "b", "c", "d", "e", "jobs/报 表"):
        Path(name).write_text(name)


@pytest.fixture
def backend(local_archive: Archive) -> Iterator[ApiBackend]:
    with ExitStack() as cleanup:
        backend = ApiBackend(cleanup, partial(ArchivedStore, archive=local_archive))
        backend.allow_jobs()
        yield backend


@pytest.fixture(params=["api", "store"])
def command(request: pytest.FixtureRequest, backend: ApiBackend, client: Any) -> Command:
    clock = SystemClock()
    direct = Connection(StoreService(backend.store, IdGenerator(clock)), clock)
    place = Connection(client, clock, client.http) if request.param == "api" else direct
    return lambda line: CliRunner().invoke(root, line, obj=place)


def test_selections_are_replaced_at_each_level_and_nowhere_else() -> None:
    def job(files: object) -> dict[str, Any]:
        steps = {"files": {"files": files, "kwargs": {"files": ["a"]}}, "pinned": {"files": "sha256:0"}}
        return {"files": files, "params": {"files": {}}, "workflow": {"files": files, "tasks": steps}}

    written = job(["a"])
    assert with_bundle_ids(written, lambda *_: "id") == job("id")
    assert written == job(["a"])


def test_each_call_uploads_its_files(dts: Any) -> None:
    task = {"content": "true"}
    (submitted,) = dts.submit_all([{**task, "files": [Path("b")]}])
    workflow = dts.workflow(dts.submit_workflow({"step": task}, files=["c"]))
    bundles = {
        "a": dts.submit("true", files=["a"]).spec.files,
        "b": dts.task(submitted).spec.files,
        "c": dts.task(workflow["tasks"][0]["taskId"]).spec.files,
        "d": dts.apply_schedule("s", every="1h", task={**task, "files": ["d"]})["task"]["files"],
        "e": dts.put_job("j", task=task, files=["e"])["files"],
        "jobs/报 表": submittable(client=dts, files=["jobs"])(os.getcwd).submit().spec.files,
    }
    for name, bundle in bundles.items():
        assert [file["path"] for file in dts.bundles.get(bundle)["files"]] == [name]
        assert dts.bundles.read(bundle, name) == name.encode()
    assert dts.put_job("j", task=task, files=["e"])["revision"] == 1
    with pytest.raises(InvalidTask, match=r"tasks\.step\.files: 'none' matches no file"):
        dts.submit_workflow({"step": {**task, "files": ["none"]}})
    Path(".env").touch()
    with pytest.warns(FilesWarning, match="sent because it is named"):
        dts.submit("true", files=[".env"])


def test_an_interrupted_upload_continues_and_a_stored_bundle_is_not_sent(client: Any) -> None:
    def interrupt(done: int, _total: int) -> None:
        if done:
            raise InterruptedError

    Path("a").write_bytes(os.urandom(2 * PIECE))
    with pytest.raises(InterruptedError):
        client.bundles.upload(["a"], interrupt)
    steps: list[int] = []
    for _ in range(2):
        bundle = client.bundles.upload(["a"], lambda done, _: steps.append(done))
    assert steps == [PIECE, 2 * PIECE, len(select(["a"]).pack())]
    assert client.bundles.read(bundle, "a") == Path("a").read_bytes()


def test_a_command_shows_the_progress_of_an_upload(client: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TERM", "xterm")
    Path("a").write_bytes(os.urandom(2**20 // 10))
    with redirect_stderr(Terminal()) as screen:
        upload(Connection(client, SystemClock(), client.http), select(["a"]))
    assert "Uploading the files: 0.1 of 0.1 MiB" in screen.getvalue()


def test_an_upload_that_gets_nowhere_ends_and_never_suggests_that_a_task_exists() -> None:
    def unanswered(*_: object) -> Any:
        raise Unanswered("no answer")

    with pytest.raises(Unready, match="keeps losing"):
        send_pieces(select(["a"]), lambda *_: {"done": False, "offset": 0}, None)
    with pytest.raises(Unready, match="try again to continue"):
        send_pieces(select(["a"]), unanswered, None)


def test_without_an_archive_files_are_refused_with_the_reason() -> None:
    with ExitStack() as cleanup, Client(ApiBackend(cleanup).url) as dts, pytest.raises(Rejected, match="archive"):
        dts.submit("true", files=["a"])


def test_include_sends_files_from_the_current_directory(command: Command, client: Any) -> None:
    Path(".hidden").touch()
    Path("requirements.txt").touch()
    done = command("submit --task-id t --include a --include .hidden --include '*.txt' --dependencies project true")
    assert "warning: .hidden: sent because it is named" in done.stderr
    assert client.task("t").spec.type == "SHELL"
    assert client.bundles.read(client.task("t").spec.files, "a") == b"a"
    command("schedule add s --every 1h --include b true")
    assert client.bundles.read(client.schedule("s")["task"]["files"], "b") == b"b"
    for options, advice in (("--include a b", "one path"), ("--dependencies project", "--include .")):
        assert advice in command(f"submit {options} true").stderr


@pytest.mark.parametrize(
    ("words", "text"),
    [
        ("workflow submit", "tasks: {a: {content: x, files: null}}"),
        ("schedule apply", "scheduleId: s\nevery: 1h\ntask: {content: x}"),
    ],
)
def test_a_definition_sends_the_files_beside_it(command: Command, client: Any, words: str, text: str) -> None:
    file, bundle = Path("jobs/x.yaml"), select(["报 表"], Path("jobs")).bundle_id
    for wrong, message in (("files: [a]", "files: 'a' matches no file"), ("files: [报 表]\nwrong: 1", "line 2")):
        file.write_text(f"{wrong}\n{text}")
        refused = command(f"{words} {file}")
        assert refused.exit_code == 2
        assert str(file) in refused.stderr
        assert message in refused.stderr
    file.write_text(f"files: [报 表]\n{text}")
    assert command(f"{words} {file} --dry-run").exit_code == 0
    assert client.bundles.get(bundle) is None
    assert command(f"{words} {file}").exit_code == 0
    assert client.bundles.get(bundle)
    if client.schedule("s"):
        client.run_schedule("s")
    assert [task.spec.files for task in client.tasks()] == [bundle]


def test_submit_offers_files_again_only_if_they_are_changed_lost_or_unconfirmed_for_a_second(
    backend: ApiBackend, requests_sent: list[str]
) -> None:
    clock = StoppedClock()
    with Client(backend.url, clock=clock) as client:

        def submit() -> str:
            requests_sent.clear()
            task = client.submit("true", files=["a"])
            sent = " ".join(requests_sent)
            assert client.bundles.read(task.spec.files, "a") == Path("a").read_bytes()
            return sent

        assert [submit(), submit()] == ["pieces pieces tasks:batch", "tasks:batch"]
        clock.ahead += 1
        assert submit() == "pieces tasks:batch"
        Path("a").write_text("changed")
        assert submit() == "pieces pieces tasks:batch"
        backend.redis.delete(*backend.redis.keys("bundles*"))
        assert submit() == "tasks:batch pieces pieces tasks:batch"
        assert len(list(client.tasks())) == 5
